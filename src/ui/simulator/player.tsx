// Plays a recording with the drawing of the live cluster. A run that failed opens at its failure.

import { useMemo } from "preact/hooks";
import type { Chapter, Recording, Step } from "../../protocol/inspect/scene.ts";
import { deriveClusterEvents } from "../drawing/clusterEvents.ts";
import { Events } from "../drawing/events.tsx";
import { Logs } from "../drawing/logs.tsx";
import { Ring } from "../drawing/ring.tsx";
import { collectLeaderTerms, positionAt } from "../drawing/story.ts";
import { Timeline } from "../drawing/timeline.tsx";
import { Choice, Select } from "../kit/inputs.tsx";
import { Card, Problem, Scroller } from "../kit/parts.tsx";
import { useKeptState } from "../kit/route.ts";
import { numberText } from "../text/numbers.ts";
import { useAddressedPlayback } from "./addressedPlayback.ts";
import type { Playback } from "./playback.ts";

const speeds = [0.01, 0.05, 0.2, 1, 3];
/**
 * Travel time of a tour message at normal speed, so that it arrives before its response is sent.
 */
const travelMs = 300;
const tracedStepsMax = 30;

const secondsText = (atMs: number): string => `${(atMs / 1000).toFixed(3)} s`;

export function Player({
  title,
  recording,
}: {
  readonly title: string;
  readonly recording: Recording;
}) {
  const { steps, chapters, failure, droppedSteps } = recording;
  const last = steps.length - 1;
  const [speed, setSpeed] = useKeptState("speed", 0.2);
  const playback = useAddressedPlayback(recording, speed);
  const { position, from, atMs, isPlaying, go } = playback;
  const [leaderTerms, events] = useMemo(
    () => [collectLeaderTerms(steps), deriveClusterEvents(steps)] as const,
    [steps],
  );
  const step = steps[position];
  if (step === undefined) return null;

  const scene = {
    ...step,
    flights: steps.slice(from, position + 1).flatMap(({ flights }) => flights),
  };
  const span = { fromMs: steps[0]?.atMs ?? 0, toMs: steps[last]?.atMs ?? 0 };
  const stepNumber = numberText(droppedSteps + position + 1);
  const stepCount = numberText(droppedSteps + steps.length);
  const place = `Step ${stepNumber} of ${stepCount} · ${secondsText(atMs)}`;

  function play(): void {
    const start = position === last ? 0 : position;
    go(start, chapters.find((chapter) => chapter.last > start)?.last ?? last);
  }

  const verdict = !failure && chapters.length === 0 && (
    <span class="tag good">all checks passed</span>
  );

  return (
    <>
      <Card title={title} aside={verdict}>
        <Problem text={failure && `Failed at ${secondsText(span.toMs)}. ${failure}`} />
        <Guide chapters={chapters} playback={playback} />
        <div class="row">
          <button
            type="button"
            class="primary play"
            onClick={() => (isPlaying ? go(position) : play())}
          >
            {isPlaying ? "Pause" : "Play"}
          </button>
          <button type="button" onClick={() => go(position - 1)}>
            Back
          </button>
          <button type="button" onClick={() => go(position + 1)}>
            Step
          </button>
          <Select
            label="Speed"
            value={speed}
            options={speeds}
            textOf={(times) => `${times}×`}
            onInput={setSpeed}
          />
          <span class="muted apart">{place}</span>
        </div>
        <Timeline
          span={span}
          leaderTerms={leaderTerms}
          atMs={atMs}
          atText={place}
          onSeek={(to) => go(to <= span.fromMs ? 0 : positionAt(steps, to))}
          onStep={(by) => go(position + by)}
        />
      </Card>
      <div class="stage">
        <Card title="Members" class="members">
          <Ring scene={scene} isMoving={isPlaying} travelMs={travelMs} />
        </Card>
        <Logs scene={scene} />
        <Events
          events={events.filter((each) => each.position <= position)}
          timeText={secondsText}
          onSeek={go}
        />
        <Trace steps={steps.slice(Math.max(0, position - tracedStepsMax), position + 1)} />
      </div>
    </>
  );
}

function Guide({
  chapters,
  playback: { position, until, go },
}: {
  readonly chapters: readonly Chapter[];
  readonly playback: Playback;
}) {
  const chapter = chapters.find(({ last }) => last >= Math.max(position, until));
  if (chapter === undefined) return null;

  return (
    <>
      <Choice
        label="Chapters"
        value={chapter}
        options={chapters}
        textOf={(each) => `${chapters.indexOf(each) + 1}. ${each.title}`}
        onInput={({ first, last }) => go(first, last)}
      />
      <p class="lesson" aria-live="polite">
        {chapter.text}
      </p>
    </>
  );
}

function Trace({ steps }: { readonly steps: readonly Step[] }) {
  return (
    <Card title="Trace" class="feed trace" aside="newest first">
      <Scroller label="Trace lines">
        {steps.toReversed().map(({ lines }, i) => (
          <pre key={i}>{lines.map((line) => line.trim()).join("\n")}</pre>
        ))}
      </Scroller>
    </Card>
  );
}
