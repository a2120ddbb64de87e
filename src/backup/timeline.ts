// The time that a backup records. It follows the wall clock, but continues evenly when that clock
// steps, so recorded times never decrease. Each step starts a span with a new offset.
//
// A new writer continues the timeline. In the same scope (`WriterRecord`), it measures the
// downtime. Otherwise only its wall clock shows the downtime, which then becomes `unmeasuredMs` and
// is not included in ages. A clock that is behind the last recorded time counts as a step, and so
// does one that is ahead of a manifest which a standby saw appear.

import { maxOf } from "../base/collections/extremes.ts";
import { type Clocks, sharesScope } from "./clocks.ts";
import { type ClockSpan, endTimeOf, type Manifest, spansOf, writerOf } from "./format.ts";

/** A smaller difference between the two clocks is not a step. */
const stepMsMin = 500;
/** The oldest spans are merged beyond this number. */
export const spansMax = 256;

export class Timeline {
  readonly clocks: Clocks;
  #spans: readonly ClockSpan[];
  #nowMs: number;
  /** The uptime directly before and after the last reading of the wall clock. */
  #readBetween: readonly [number, number];
  /** The sizes of the steps since the last call of `takeSteps`. */
  #steps: number[] = [];

  /**
   * @param manifest the manifest whose times are continued.
   * @param ageMsMax the longest time that can have passed since it was written, if that is known.
   */
  constructor(clocks: Clocks, manifest?: Manifest, ageMsMax = Number.POSITIVE_INFINITY) {
    this.clocks = clocks;
    this.#spans = spansOf(manifest);
    const beforeMs = clocks.uptimeMs();
    const readMs = clocks.wallMs() - this.#offsetMs;
    this.#readBetween = [beforeMs, clocks.uptimeMs()];
    this.#nowMs = readMs;
    if (manifest === undefined) return;

    const writer = writerOf(manifest);
    const isMeasured = writer && sharesScope(clocks, writer) && writer.uptimeMs <= beforeMs;
    const downtimeMs = isMeasured ? beforeMs - writer.uptimeMs : 0;
    const writtenMs = writer ? writer.timeMs + downtimeMs : 0;
    const earliestMs = Math.round(Math.max(writtenMs, lastRecordedMs(manifest)));
    const aheadMs = readMs - earliestMs;
    this.#nowMs = Math.max(readMs, earliestMs);

    if (aheadMs < -stepMsMin) {
      // Releases without a timeline recorded the wrong times themselves.
      this.#step(earliestMs, aheadMs, writer ? 0 : -aheadMs);
    } else if (aheadMs > stepMsMin + (isMeasured ? 0 : ageMsMax)) {
      this.#step(earliestMs, aheadMs, 0);
    } else if (aheadMs > stepMsMin) {
      this.#add({ startMs: readMs, offsetMs: this.#offsetMs, unmeasuredMs: aheadMs });
    }
  }

  /** Returns the same array until a span is added or removed, so callers can compare identities. */
  get spans(): readonly ClockSpan[] {
    return this.#spans;
  }

  get #offsetMs(): number {
    return this.#spans.at(-1)?.offsetMs ?? 0;
  }

  nowMs(): number {
    // The process can be suspended between two readings.
    const beforeMs = this.clocks.uptimeMs();
    const readMs = this.clocks.wallMs() - this.#offsetMs;
    const afterMs = this.clocks.uptimeMs();

    const earliestMs = Math.round(this.#nowMs + beforeMs - this.#readBetween[1]);
    const latestMs = this.#nowMs + afterMs - this.#readBetween[0];
    this.#readBetween = [beforeMs, afterMs];

    if (readMs < earliestMs - stepMsMin || readMs > latestMs + stepMsMin) {
      this.#step(earliestMs, readMs - earliestMs, 0);
    } else {
      this.#nowMs = Math.max(this.#nowMs, readMs);
    }
    return this.#nowMs;
  }

  /** How much time has certainly passed since a recorded time. */
  measuredAgeMs(timeMs: number): number {
    let ageMs = this.nowMs() - timeMs;
    for (const { startMs, unmeasuredMs } of this.#spans) {
      ageMs -= Math.max(0, Math.min(unmeasuredMs, startMs - timeMs));
    }
    return Math.max(0, ageMs);
  }

  takeSteps(): readonly number[] {
    return this.#steps.splice(0);
  }

  /** Removes the spans that ended before the oldest recorded time. */
  forgetBefore(timeMs: number): void {
    const first = this.#spans.findLastIndex(({ startMs }) => startMs <= timeMs);
    if (first > 0) this.#spans = this.#spans.slice(first);
  }

  #step(startMs: number, stepMs: number, unmeasuredMs: number): void {
    const exactMs = this.#offsetMs + stepMs;
    // A clock that was corrected returns to an earlier offset.
    const earlier = this.#spans.find(({ offsetMs }) => Math.abs(offsetMs - exactMs) <= stepMsMin);
    this.#add({ startMs, offsetMs: earlier?.offsetMs ?? exactMs, unmeasuredMs });
    this.#nowMs = startMs;
    this.#steps = [...this.#steps, stepMs].slice(-spansMax);
  }

  #add(span: ClockSpan): void {
    const spans = [...this.#spans, span];
    const [, second, third] = spans;
    if (spans.length > spansMax && second && third) {
      // The first span then ends as before, and the times of the second count as unmeasured.
      const unmeasuredMs = third.startMs - second.startMs + second.unmeasuredMs;
      spans.splice(1, 2, { ...third, unmeasuredMs });
    }
    this.#spans = spans;
  }
}

const lastRecordedMs = ({ periods }: Manifest): number =>
  maxOf([0, ...periods.map((period) => Math.max(period.end.receivedMs, endTimeOf(period)))]);
