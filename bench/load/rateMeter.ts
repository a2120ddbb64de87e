// Measures the rate of one generator without its wait for the last responses. An operation counts
// only together with the time until its response, so a backlog still lowers the rate.
import { latencyMs, newLatencies, recordMs } from "./histogram.ts";

/** All times are in milliseconds since the first operation was due. */
interface Schedule {
  /** A rate of 0 is a closed loop. */
  readonly ratePerSec: number;
  readonly total: number;
  readonly durationMs: number;
}

/** If fewer operations have completed, the others are a backlog and not a few slow responses. */
const completedShareMin = 0.95;
/** This first part of an open loop shows the latency before a backlog can have grown. */
const earlyShare = 0.1;

export class RateMeter {
  readonly #isOpenLoop: boolean;
  readonly #intervalMs: number;
  /** It is infinite for a closed loop with a total. */
  readonly #plannedMs: number;

  readonly #earlyLatencies = newLatencies();
  /** The first `#finalCount` entries are the times of the completions since the last send. */
  readonly #finalTimesMs: number[] = [];
  #finalCount = 0;
  #count = 0;
  #lastSendMs = 0;
  #fastestMs = Infinity;
  #hasUsedAllClients = false;

  constructor({ ratePerSec, total, durationMs }: Schedule) {
    this.#isOpenLoop = ratePerSec > 0;
    this.#intervalMs = this.#isOpenLoop ? 1000 / ratePerSec : 0;
    this.#plannedMs = this.#isOpenLoop ? total * this.#intervalMs : durationMs;
  }

  onSend(atMs: number, idleClients: number): void {
    this.#lastSendMs = atMs;
    this.#finalCount = 0;
    this.#hasUsedAllClients ||= idleClients === 0;
  }

  onCompletion(atMs: number, tookMs: number): void {
    this.#count++;
    this.#finalTimesMs[this.#finalCount] = atMs;
    this.#finalCount++;
    if (!this.#isOpenLoop) return;

    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    if (atMs - tookMs <= earlyShare * this.#plannedMs) recordMs(this.#earlyLatencies, tookMs);
  }

  /** @returns the operations per second. */
  end(): number {
    if (this.#count === 0) return 0;

    const finalTimesMs = this.#finalTimesMs.slice(0, this.#finalCount).sort((a, b) => a - b);
    return 1000 * Math.max(this.#rateOnSchedule(finalTimesMs), this.#highestAverage(finalTimesMs));
  }

  /** The rate of an open loop whose last responses took no longer than its first, or else 0. */
  #rateOnSchedule(finalTimesMs: readonly number[]): number {
    if (!this.#isOpenLoop) return 0;

    const endMs = this.#plannedMs + latencyMs(this.#earlyLatencies).p90;
    const completed = this.#count - finalTimesMs.filter((atMs) => atMs > endMs).length;
    const hasBacklog = this.#lastSendMs > endMs || completed < completedShareMin * this.#count;
    return hasBacklog ? 0 : completed / this.#plannedMs;
  }

  /** The last responses count for as long as they raise the average since the start. */
  #highestAverage(finalTimesMs: readonly number[]): number {
    const isTimed = this.#plannedMs < Infinity;
    const periodMsMin = isTimed ? this.#plannedMs : 0;
    // A burst sends everything at once, so its responses are all that it measures.
    const completedMin = isTimed ? 0 : completedShareMin * this.#count;
    // The responses of an open loop begin one latency late. Without idle clients, it is closed.
    const isDelayed = this.#isOpenLoop && !this.#hasUsedAllClients;
    const delayMs = isDelayed ? this.#fastestMs - this.#intervalMs : 0;

    let highest = 0;
    let completed = this.#count - finalTimesMs.length;
    for (const atMs of [this.#lastSendMs, ...finalTimesMs]) {
      const periodMs = Math.max(periodMsMin, Math.max(atMs, this.#lastSendMs) - delayMs);
      if (completed >= completedMin && periodMs > 0) {
        highest = Math.max(highest, completed / periodMs);
      }
      completed++;
    }
    return highest;
  }
}
