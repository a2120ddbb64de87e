// Follows one request through a member, for traces and for recordings of stages.

import type { CallTrace, EndedRequest } from "../../api/observers/callObservers.ts";
import type { Clock } from "../../base/ports.ts";
import type { BatchTime, BatchTimes } from "./batchTimes.ts";

/** Each step with its end; undefined if the request did not get that far. */
export type Steps<Name> = readonly (readonly [Name, number | undefined])[];

export abstract class RequestProgress implements CallTrace {
  /** False while the request is handled within the event that delivered it. */
  protected hasWaited = false;
  /** When its read began, if that had to wait. */
  protected readMs: number | undefined;
  /** When it left the queue of the write window, if it was in it. */
  protected admittedMs: number | undefined;

  readonly #clock: Clock;
  readonly #batches: BatchTimes;
  /** The batch that was open when the request arrived. */
  readonly #sequence: number;
  #hasRead = false;

  constructor(clock: Clock, batches: BatchTimes) {
    this.#clock = clock;
    this.#batches = batches;
    this.#sequence = batches.lastSequence + 1;
    queueMicrotask(() => {
      this.hasWaited = true;
    });
  }

  abstract onRequest(request: EndedRequest): void;

  onRead(): void {
    // A read that waits for rows or takes several steps reports each attempt.
    if (this.hasWaited && !this.#hasRead) this.readMs = this.#clock.nowMs();
    this.#hasRead = true;
  }

  onAdmitted(): void {
    this.admittedMs = this.#clock.nowMs();
  }

  /** A request joins a later batch if the open one is full, or if it needs a check first. */
  protected batch(): BatchTime | undefined {
    const { answering } = this.#batches;
    return answering !== undefined && answering.sequence >= this.#sequence
      ? answering
      : this.#batches.get(this.#sequence);
  }
}

/**
 * The phases follow each other without gaps, and their times count from the start of the request.
 * The first step without an end lasts to the response.
 */
export function computePhases<Name>(
  steps: Steps<Name>,
  { startMs, endMs }: EndedRequest,
): readonly { readonly name: Name; readonly fromMs: number; readonly toMs: number }[] {
  const phases = [];
  let fromMs = 0;
  for (const [name, untilMs] of steps) {
    const toMs = Math.max(fromMs, (untilMs ?? endMs) - startMs);
    phases.push({ name, fromMs, toMs });
    if (untilMs === undefined) break;
    fromMs = toMs;
  }
  return phases;
}
