// Records the stages of requests and the activities that may delay them. It observes the member
// only while a recording is open.

import { PerformanceObserver } from "node:perf_hooks";
import type { CallMetadata } from "../../api/call.ts";
import type {
  CallObservers,
  CallTrace,
  CallTracer,
  EndedRequest,
} from "../../api/observers/callObservers.ts";
import type { Clock } from "../../base/ports.ts";
import type { Member } from "../../member/member.ts";
import { isFiniteMethod } from "../../protocol/methods.ts";
import {
  type Activity,
  type MemberStage,
  markHeader,
  type StageSample,
} from "../../protocol/stages.ts";
import { BatchTimes } from "./batchTimes.ts";
import { replaceMethod } from "./replaceMethod.ts";
import { computePhases, RequestProgress, type Steps } from "./requestProgress.ts";

/** A recording drops what exceeds these between two reports. A report then has less than 2 MB. */
export const pendingSamplesMax = 5_000;
export const pendingActivitiesMax = 1_000;

export class Recording {
  readonly name: string;
  samplesPerMillion = 0;
  samples: StageSample[] = [];
  activities: Activity[] = [];

  constructor(name: string) {
    this.name = name;
  }

  get isFull(): boolean {
    return this.samples.length >= pendingSamplesMax;
  }
}

export interface RecorderParts {
  readonly member: Member;
  readonly incarnation: number;
  readonly observers: CallObservers;
}

export class StageRecorder implements CallTracer {
  readonly #parts: RecorderParts;
  readonly #recordings = new Set<Recording>();
  #observation: { readonly batches: BatchTimes; readonly stop: () => void } | undefined;

  constructor(parts: RecorderParts) {
    this.#parts = parts;
  }

  add(recording: Recording): void {
    this.#recordings.add(recording);
    this.#observation ??= this.#observe();
  }

  remove(recording: Recording): void {
    this.#recordings.delete(recording);
    if (this.#recordings.size > 0) return;
    this.#observation?.stop();
    this.#observation = undefined;
  }

  begin(call: CallMetadata): CallTrace | undefined {
    const batches = this.#observation?.batches;
    if (batches === undefined) return undefined;

    const mark = call.metadata(markHeader);
    for (const recording of this.#recordings) {
      const id = recording.isFull ? undefined : chooseSampleId(mark, recording);
      if (id !== undefined) {
        return new RecordedRequest(this.#parts.observers.clock, batches, recording, id);
      }
    }
    return undefined;
  }

  #observe(): { batches: BatchTimes; stop: () => void } {
    const { member, incarnation, observers } = this.#parts;
    const { internals } = member;
    const batches = new BatchTimes(observers.clock, { id: member.id, incarnation });

    const collections = new PerformanceObserver((list) => {
      for (const { startTime, duration } of list.getEntries()) {
        this.#onActivity("collection", duration, performance.now() - startTime);
      }
    });
    collections.observe({ entryTypes: ["gc"] });

    const { storeFlushSec } = internals.numbers().counters;
    const stops = [
      batches.timeSaves(internals.raftLog),
      internals.observe(batches),
      observers.trace(this),
      replaceMethod(storeFlushSec, "observe", (observe) => (seconds, times = 1) => {
        observe(seconds, times);
        this.#onActivity("store commit", 1000 * seconds, 1000 * seconds);
      }),
      () => collections.disconnect(),
    ];

    return {
      batches,
      stop: () => {
        for (const stop of stops) stop();
      },
    };
  }

  #onActivity(kind: Activity["kind"], durationMs: number, ageMs: number): void {
    const startMs = this.#parts.observers.clock.nowMs() - ageMs;
    for (const { activities } of this.#recordings) {
      if (activities.length < pendingActivitiesMax) {
        activities.push({ kind, startMs: rounded(startMs), durationMs: rounded(durationMs) });
      }
    }
  }
}

/** @returns undefined if the request is not for this recording. */
function chooseSampleId(mark: string | undefined, recording: Recording): number | undefined {
  const { name, samplesPerMillion } = recording;
  if (mark === undefined) {
    const draw = samplesPerMillion > 0 ? Math.floor(Math.random() * 1e6) : 0;
    return draw < samplesPerMillion ? draw : undefined;
  }

  if (!mark.startsWith(`${name}.`)) return undefined;
  const id = Number(mark.slice(name.length + 1));
  return Number.isSafeInteger(id) ? id : undefined;
}

class RecordedRequest extends RequestProgress {
  readonly #recording: Recording;
  readonly #id: number;

  constructor(clock: Clock, batches: BatchTimes, recording: Recording, id: number) {
    super(clock, batches);
    this.#recording = recording;
    this.#id = id;
  }

  onRequest(request: EndedRequest): void {
    const { startMs, endMs, error, isLoad } = request;
    if (error !== undefined || !isLoad || this.#recording.isFull) return;

    const stages: Partial<Record<MemberStage, number>> = {};
    for (const { name, fromMs, toMs } of computePhases(this.#listSteps(request), request)) {
      stages[name] = rounded(toMs - fromMs);
    }
    const durationMs = rounded(endMs - startMs);
    this.#recording.samples.push({ id: this.#id, startMs: rounded(startMs), durationMs, stages });
  }

  #listSteps(request: EndedRequest): Steps<MemberStage> {
    if (!isFiniteMethod(request.path)) return [["lock wait", undefined]];
    if (request.summary()?.kind === "read") {
      return [
        ["quorum", this.readMs ?? request.startMs],
        ["read", undefined],
      ];
    }

    const batch = this.batch();
    if (batch?.applyMs === undefined) return [];
    const { closedMs, saveMs, syncedMs, applyMs, appliedMs } = batch;
    return [
      ["write window", this.admittedMs ?? request.startMs],
      ["batching", closedMs],
      ["forwarding", saveMs ?? applyMs],
      // The other members may form a majority before this member's sync has ended.
      ["log sync", Math.min(syncedMs ?? applyMs, applyMs)],
      ["quorum", applyMs],
      ["apply", appliedMs],
      ["response", undefined],
    ];
  }
}

/** Rounds to microseconds, which halves the size of a report. */
const rounded = (ms: number): number => Math.round(1000 * ms) / 1000;
