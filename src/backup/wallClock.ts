// Converts between the times that a backup records (timeline.ts) and those that users know.
import { formatPointInTime } from "../base/time/pointInTime.ts";
import { type ClockSpan, endTimeOf, type Manifest, spansOf } from "./format.ts";

/** A clock that ran for this long without a correction counts as right. */
const trustedAfterMs = 86_400_000;

export const timeText = (timeMs: number): string => formatPointInTime(timeMs, { exact: true });

export const stepText = (stepMs: number): string =>
  `${stepMs < 0 ? "back" : "forward"} by ${Math.round(Math.abs(stepMs) / 100) / 10} s`;

export interface ClockStep {
  /** What the clock showed before and after the step. */
  readonly fromMs: number;
  readonly toMs: number;
}

interface Span extends ClockSpan {
  readonly endMs: number;
  /** Differs from `offsetMs` if the clock later returned to its earlier offset. */
  readonly correctedOffsetMs: number;
}

export class WallClock {
  readonly #spans: readonly Span[];
  /** The offset that is right beyond reasonable doubt. */
  readonly #trustedOffsetMs: number | undefined;

  constructor(manifest?: Manifest) {
    const spans = spansOf(manifest);
    const periods = manifest?.periods ?? [];
    const firstMs = periods[0]?.snapshots[0]?.timeMs ?? 0;
    const lastMs = periods.reduce((ms, period) => Math.max(ms, endTimeOf(period)), 0);
    const latestOffsetMs = spans.at(-1)?.offsetMs ?? 0;
    const firstAgreeing = spans.findIndex(({ offsetMs }) => offsetMs === latestOffsetMs);

    this.#spans = spans.map((span, at) => {
      const next = spans[at + 1];
      const isCorrected = at > firstAgreeing;
      return {
        ...span,
        startMs: at === 0 ? Math.max(span.startMs, firstMs) : span.startMs,
        endMs: next ? next.startMs - next.unmeasuredMs : lastMs,
        correctedOffsetMs: isCorrected ? latestOffsetMs : span.offsetMs,
      };
    });

    let agreeingMs = 0;
    let otherMs = 0;
    for (const { startMs, endMs, offsetMs } of this.#spans) {
      const durationMs = Math.max(0, endMs - Math.max(startMs, firstMs));
      if (offsetMs === latestOffsetMs) agreeingMs += durationMs;
      else otherMs += durationMs;
    }
    const isTrusted = agreeingMs >= (firstAgreeing === 0 ? otherMs : trustedAfterMs);
    this.#trustedOffsetMs = isTrusted ? latestOffsetMs : undefined;
  }

  get steps(): ClockStep[] {
    return this.#spans.flatMap(({ startMs, offsetMs }, at) => {
      const earlierMs = this.#spans[at - 1]?.offsetMs ?? offsetMs;
      if (earlierMs === offsetMs) return [];
      return [{ fromMs: startMs + earlierMs, toMs: startMs + offsetMs }];
    });
  }

  toWall(recordedMs: number): number {
    return recordedMs + (this.#spanAt(recordedMs)?.correctedOffsetMs ?? 0);
  }

  /** Returns the recorded times that a wall-clock time can mean, the most likely one first. */
  fromWall(wallMs: number): number[] {
    const recordedIn = (span: Span): number => wallMs - span.correctedOffsetMs;
    const started = this.#spans.filter((span) => span.startMs <= recordedIn(span));
    const containing = started.filter((span) => recordedIn(span) <= span.endMs);
    if (containing.length > 0) return containing.map(recordedIn).reverse();

    // The clock skipped this time, or no process was running.
    const before = started.at(-1) ?? this.#spans[0];
    const after = before && this.#spans[this.#spans.indexOf(before) + 1];
    return [after, before].filter((span) => span !== undefined).map(recordedIn);
  }

  /** @returns a warning if `recordedMs` may not be the moment that the user means. */
  doubtAbout(wallMs: number, recordedMs: number): string | undefined {
    const offsets = [wallMs - recordedMs, this.#spanAt(recordedMs)?.offsetMs];
    if (offsets.every((offsetMs) => offsetMs === this.#trustedOffsetMs)) return undefined;

    const distanceMs = ({ fromMs, toMs }: ClockStep): number =>
      Math.min(Math.abs(fromMs - wallMs), Math.abs(toMs - wallMs));
    const [nearest] = this.steps.sort((a, b) => distanceMs(a) - distanceMs(b));
    if (nearest === undefined) return undefined;
    return `the backup's clock stepped from ${timeText(nearest.fromMs)} to ${timeText(nearest.toMs)}, so this may not be the state of ${timeText(wallMs)}. Check the result, or use --to-revision.`;
  }

  #spanAt(recordedMs: number): Span | undefined {
    return this.#spans.findLast(({ startMs }) => startMs <= recordedMs) ?? this.#spans[0];
  }
}
