// Collects what one member records during a run, through Inspect.Stages.
import { setTimeout as delay } from "node:timers/promises";
import type { WriteObstacle } from "../../src/base/writeObstacle.ts";
import {
  type Activity,
  type StageSample,
  type StagesReport,
  type StagesRequest,
  stagesPath,
} from "../../src/protocol/stages.ts";
import type { MessageStream } from "../load/caller.ts";
import { type Access, GrpcConnection } from "../load/grpcConnection.ts";
import { sampledOperationsMax } from "../load/operationSampler.ts";
import { monotonicMs } from "./clock.ts";
import type { MemberEvidence } from "./explanation.ts";

const reportEveryMs = 200;
/** A member that takes longer is left out, so that a hung one does not keep the result back. */
const reportMsMax = 10_000;
/** The number of extra reports at the start, which measure the round trip and the clock offset. */
const clockProbes = 4;
/** Beyond this number, the shorter half is dropped. */
const activitiesMax = 20_000;

/** All times are those of `monotonicMs`. */
export interface RecordedMember {
  readonly id: string;
  readonly evidence: MemberEvidence;
  readonly samples: readonly StageSample[];
  /** The part of the unmarked requests that `samples` contains. */
  readonly samplesPerMillion: number;
  readonly activities: readonly Activity[];
}

export class MemberRecording {
  /** Why the recording ended early. */
  failure: string | undefined;

  readonly #connection: GrpcConnection;
  readonly #stream: MessageStream;
  #request: StagesRequest;
  #onReport: ((report: StagesReport | undefined) => void) | undefined;

  #first: StagesReport | undefined;
  #last: StagesReport | undefined;
  #samples: StageSample[] = [];
  #activities: Activity[] = [];
  #clock = { roundTripMs: Infinity, offsetMs: 0 };

  #peerRoundTripMs: number | undefined;
  readonly #peerRoundTripsMs = new Map<string, number>();
  readonly #disconnectedFrom = new Set<string>();
  #syncMsMin: number | undefined;
  #writeObstacle: WriteObstacle | undefined;
  #responses = { count: 0, sumMs: 0, maxMs: 0 };
  #hasLostLeadership = false;

  readonly #stopping = new AbortController();
  #polling: Promise<void> | undefined;
  /** One request is in progress at a time. */
  #queue = Promise.resolve();

  private constructor(connection: GrpcConnection, request: StagesRequest) {
    this.#connection = connection;
    this.#request = request;
    this.#stream = connection.stream(stagesPath, {
      onMessage: (message) => this.#onMessage(message),
      onEnd: (reason) => this.#fail(reason || "the member ended the recording"),
    });
  }

  /** @throws if the member cannot be reached or refuses. */
  static async start(
    endpoint: string,
    access: Access,
    request: StagesRequest,
  ): Promise<MemberRecording> {
    const recording = new MemberRecording(await GrpcConnection.open(endpoint, access), request);
    for (let i = 0; i <= clockProbes; i++) await recording.#fetch();
    if (recording.failure !== undefined) throw new Error(recording.failure);

    recording.#polling = recording.#poll();
    return recording;
  }

  /** The shares of the evidence count from here. */
  async resetTotals(): Promise<void> {
    await this.#fetch();
    this.#first = this.#last;
    this.#responses = { count: 0, sumMs: 0, maxMs: 0 };
  }

  async stop(): Promise<RecordedMember | undefined> {
    this.#stopping.abort();
    await this.#polling;
    await this.#fetch();

    // Closing the connection on purpose must not count as a failure.
    const { failure } = this;
    this.#fail("");
    this.failure = failure;

    const first = this.#first;
    const last = this.#last;
    if (first === undefined || last === undefined) return undefined;

    const { offsetMs, roundTripMs } = this.#clock;
    const shifted = <Timed extends { startMs: number }>(timed: Timed): Timed => ({
      ...timed,
      startMs: timed.startMs + offsetMs,
    });
    return {
      id: last.id,
      evidence: {
        ...computeEvidence(first, last),
        roundTripMs: this.#peerRoundTripMs,
        clientRoundTripMs: roundTripMs,
        syncMsMin: this.#syncMsMin,
        peerRoundTripsMs: Object.fromEntries(this.#peerRoundTripsMs),
        disconnectedFrom: [...this.#disconnectedFrom],
        responseMs: this.#responses.sumMs / Math.max(1, this.#responses.count),
        responseMsMax: this.#responses.maxMs,
        writeObstacle: this.#writeObstacle,
        isLost: failure !== undefined,
        hasLostLeadership: this.#hasLostLeadership,
      },
      samples: this.#samples.map(shifted),
      samplesPerMillion: this.#request.samplesPerMillion,
      activities: this.#activities.map(shifted),
    };
  }

  async #poll(): Promise<void> {
    const { signal } = this.#stopping;
    while (this.failure === undefined) {
      const isDue = await delay(reportEveryMs, true, { signal }).catch(() => false);
      if (!isDue) return;
      await this.#fetch();
    }
  }

  #fetch(): Promise<void> {
    this.#queue = this.#queue.then(async () => {
      if (this.failure !== undefined) return;

      const sentMs = monotonicMs();
      const timer = setTimeout(() => this.#fail("the member did not respond"), reportMsMax);
      const report = await new Promise<StagesReport | undefined>((resolve) => {
        this.#onReport = resolve;
        this.#stream.send(Buffer.from(JSON.stringify(this.#request)));
        this.#connection.flush();
      });
      clearTimeout(timer);

      if (report !== undefined) this.#add(report, sentMs, monotonicMs());
    });
    return this.#queue;
  }

  #onMessage(message: Uint8Array): void {
    try {
      const report: StagesReport = JSON.parse(Buffer.from(message).toString());
      const { samples, activities, thread, log, peers } = report;
      if (![samples, activities, peers].every(Array.isArray) || !thread || !log) {
        throw new TypeError();
      }
      this.#onReport?.(report);
    } catch {
      this.#fail("the member sent an invalid report");
    }
  }

  #fail(reason: string): void {
    this.failure ??= reason;
    this.#connection.close();
    this.#onReport?.(undefined);
  }

  /** Keeps what the totals of the whole run would not show. */
  #addInterval(previous: StagesReport, report: StagesReport): void {
    const { syncMs } = computeEvidence(previous, report);
    if (syncMs !== undefined) this.#syncMsMin = Math.min(this.#syncMsMin ?? Infinity, syncMs);
    this.#hasLostLeadership ||= previous.isLeader && !report.isLeader;
    this.#writeObstacle ??= report.writeObstacle;

    const tripsMs = this.#peerRoundTripsMs;
    for (const { name, isDirect, roundTripMs } of report.peers) {
      if (!isDirect) this.#disconnectedFrom.add(name);
      if (roundTripMs !== undefined) {
        tripsMs.set(name, Math.min(tripsMs.get(name) ?? Infinity, roundTripMs));
      }
    }
  }

  #add(report: StagesReport, sentMs: number, receivedMs: number): void {
    this.#first ??= report;
    this.#addInterval(this.#last ?? report, report);
    this.#last = report;

    const roundTripMs = receivedMs - sentMs;
    this.#responses.count++;
    this.#responses.sumMs += roundTripMs;
    this.#responses.maxMs = Math.max(this.#responses.maxMs, roundTripMs);

    // As in NTP, the fastest exchange gives the most precise offset.
    if (roundTripMs < this.#clock.roundTripMs) {
      this.#clock = { roundTripMs, offsetMs: (sentMs + receivedMs) / 2 - report.nowMs };
    }
    if (report.roundTripMs !== undefined) {
      this.#peerRoundTripMs = Math.min(this.#peerRoundTripMs ?? Infinity, report.roundTripMs);
    }

    this.#samples = this.#samples.concat(report.samples);
    // The generators limit the number of marked requests themselves.
    while (this.#request.samplesPerMillion > 1 && this.#samples.length >= sampledOperationsMax) {
      const samplesPerMillion = Math.floor(this.#request.samplesPerMillion / 2);
      this.#request = { ...this.#request, samplesPerMillion };
      this.#samples = this.#samples.filter(({ id }) => id < samplesPerMillion);
    }

    this.#activities.push(...report.activities);
    if (this.#activities.length > activitiesMax) {
      this.#activities.sort((a, b) => b.durationMs - a.durationMs);
      this.#activities.length = activitiesMax / 2;
    }
  }
}

function computeEvidence(first: StagesReport, last: StagesReport): MemberEvidence {
  const change = (name: keyof StagesReport["thread"]): number | undefined => {
    const from = first.thread[name];
    const to = last.thread[name];
    return from === undefined || to === undefined ? undefined : to - from;
  };
  const per = (amount: number | undefined, whole = last.nowMs - first.nowMs) =>
    amount === undefined || whole <= 0 ? undefined : amount / whole;

  const elapsedSec = (last.nowMs - first.nowMs) / 1000;
  const syncMs = last.log.syncMs - first.log.syncMs;
  return {
    name: last.name,
    isLeader: last.isLeader,
    activeShare: per(change("activeMs")),
    cpuShare: per(change("cpuMs")),
    runQueueShare: per(change("runQueueMs")),
    throttledShare: per(change("throttledPeriods"), change("periods") ?? 0),
    majorFaultsPerSec: per(change("majorFaults"), elapsedSec),
    diskReadBytesPerSec: per(change("diskReadBytes"), elapsedSec),
    syncMs: per(syncMs, last.log.syncs - first.log.syncs),
    logShare: per(syncMs + last.log.writeMs - first.log.writeMs),
  };
}
