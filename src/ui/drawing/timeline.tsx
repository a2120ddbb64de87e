// The leader of each term, as a band that can be dragged to seek.
import { termClass } from "./logs.tsx";
import type { LeaderTerm } from "./story.ts";

export interface TimeSpan {
  readonly fromMs: number;
  readonly toMs: number;
}

/** Where a time lies in a span, from 0 to 100. */
export const percentInSpan = ({ fromMs, toMs }: TimeSpan, atMs: number): number =>
  (100 * (atMs - fromMs)) / Math.max(1, toMs - fromMs);

interface TimelineProps {
  readonly span: TimeSpan;
  readonly leaderTerms: readonly LeaderTerm[];
  readonly atMs: number;
  /** The same time for a screen reader. */
  readonly atText: string;
  readonly onSeek: (atMs: number) => void;
  /** The arrow keys go from scene to scene. */
  readonly onStep: (by: 1 | -1) => void;
}

const stepsByKey: Readonly<Record<string, 1 | -1>> = {
  ArrowLeft: -1,
  ArrowDown: -1,
  ArrowRight: 1,
  ArrowUp: 1,
};

export function Timeline({ span, leaderTerms, atMs, atText, onSeek, onStep }: TimelineProps) {
  function onKeyDown(event: KeyboardEvent): void {
    const by = stepsByKey[event.key];
    if (by === undefined) return;
    event.preventDefault();
    onStep(by);
  }

  const timeAt = (percent: number): number =>
    span.toMs - (1 - percent / 100) * (span.toMs - span.fromMs);

  return (
    <div class="timeline">
      <div class="band" aria-hidden="true">
        {leaderTerms.map(({ name, term, fromMs, toMs }) => (
          <span
            key={fromMs}
            class={termClass(term)}
            style={{
              left: `${percentInSpan(span, fromMs)}%`,
              right: `${100 - percentInSpan(span, toMs)}%`,
            }}
          >
            {name} · term {term}
          </span>
        ))}
      </div>
      <input
        type="range"
        step="any"
        aria-label="Time"
        aria-valuetext={atText}
        value={percentInSpan(span, atMs)}
        onInput={(event) => onSeek(timeAt(event.currentTarget.valueAsNumber))}
        onKeyDown={onKeyDown}
      />
    </div>
  );
}
