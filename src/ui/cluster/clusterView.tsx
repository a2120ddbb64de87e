// The running cluster: now, or at a moment of the last minutes.

import { useState } from "preact/hooks";
import type { KeyChange } from "../../protocol/inspect/protocol.ts";
import type { Id } from "../../protocol/inspect/scene.ts";
import { deriveClusterEvents } from "../drawing/clusterEvents.ts";
import { Events } from "../drawing/events.tsx";
import { Logs } from "../drawing/logs.tsx";
import { Ring } from "../drawing/ring.tsx";
import { collectLeaderTerms, positionAt } from "../drawing/story.ts";
import { Timeline } from "../drawing/timeline.tsx";
import { DetachedActions } from "../kit/detachedActions.tsx";
import { Card, Empty, KeyLink, LiveList } from "../kit/parts.tsx";
import { useKeptState } from "../kit/route.ts";
import type { LiveScene } from "../live/history.ts";
import type { ViewProps } from "../live/session.ts";
import { Banners } from "../status.tsx";
import { clockText, numberText } from "../text/numbers.ts";
import { FaultButtons } from "./faultButtons.tsx";
import { LinkMatrix } from "./linkMatrix.tsx";
import { Plots } from "./plots.tsx";
import { SampleLoadButton } from "./sampleLoadButton.tsx";
import { SlowedClients } from "./slowedClients.tsx";
import { Storage } from "./storage.tsx";

const spanMsMin = 20_000;
const transportNames = { port: "MessagePorts", ws: "WebSockets" } as const;

/** A copy of the history, which stays fixed while the user looks at the past. */
interface FrozenHistory {
  readonly scenes: readonly LiveScene[];
  readonly position: number;
}

export function ClusterView({ session }: ViewProps) {
  const [past, setPast] = useState<FrozenHistory>();
  const [chosenId, choose] = useKeptState<Id>("member", "");

  const scenes = past?.scenes ?? session.history.scenes.value;
  const position = past?.position ?? scenes.length - 1;
  const first = scenes[0];
  const scene = scenes[position];
  const last = scenes.at(-1);
  if (first === undefined || scene === undefined || last === undefined) return null;

  const goTo = (to: number): void =>
    setPast({ scenes, position: Math.max(0, Math.min(to, scenes.length - 1)) });
  const span = { fromMs: Math.min(first.atMs, last.atMs - spanMsMin), toMs: last.atMs };
  const hasFaults = session.hello.value?.hasFaults === true;
  const mayInjectFaults = session.isDevelopment && session.isRoot.value;
  const chosen = scene.members.find(({ id }) => id === chosenId) ?? scene.members[0];
  const upCount = scene.members.filter(({ health }) => health === "up").length;
  const transport = session.hello.value?.transport;

  const summary = (
    <>
      {transport && (
        <span class="tag" title="Transport between the members">
          {transportNames[transport]}
        </span>
      )}
      <span>{`${upCount} of ${scene.members.length} up`}</span>
    </>
  );
  const clock = (
    <>
      {clockText(scene.atMs)}
      <button
        type="button"
        class={past && "primary"}
        onClick={() => (past ? setPast(undefined) : goTo(position))}
      >
        {past ? "Go live" : "Freeze"}
      </button>
    </>
  );

  return (
    <div class="stage live">
      <Card title="Members" class="members" aside={summary}>
        <Ring
          scene={scene}
          isMoving={!past}
          choice={mayInjectFaults ? { id: chosen?.id, choose } : undefined}
        />
        {mayInjectFaults && chosen && (
          <FaultButtons
            session={session}
            scene={scene}
            member={chosen}
            isPast={past !== undefined}
          />
        )}
        {hasFaults && !session.isDevelopment && (
          <p class="faults muted">
            Start with <code>--ui write</code> to kill, pause and partition members here.
          </p>
        )}
      </Card>
      <div class="overview">
        <Logs scene={scene} />
        <Card title="Recent activity" class="activity" aside={clock}>
          {session.isDevelopment && <SampleLoadButton session={session} />}
          <Timeline
            span={span}
            leaderTerms={collectLeaderTerms(scenes)}
            atMs={scene.atMs}
            atText={past ? clockText(scene.atMs) : "now"}
            onSeek={(atMs) => goTo(positionAt(scenes, atMs))}
            onStep={(by) => goTo(position + by)}
          />
          <Plots scenes={scenes} span={span} atMs={scene.atMs} />
        </Card>
        <div class="banners">
          <Banners session={session} />
          <DetachedActions />
        </div>
      </div>
      <Events events={deriveClusterEvents(scenes)} timeText={clockText} onSeek={goTo} />
      <Changes changes={scene.changes} />
      <SlowedClients session={session} />
      <Storage scene={scene} historyId={session.historyId.value} />
      <LinkMatrix scene={scene} />
    </div>
  );
}

interface ChangesProps {
  readonly changes: readonly KeyChange[];
}

function Changes({ changes }: ChangesProps) {
  return (
    <Card title="Changed keys" class="feed" aside="sampled">
      <LiveList label="List of changed keys" items={changes}>
        {(shown) => <ChangeList changes={shown} />}
      </LiveList>
    </Card>
  );
}

function ChangeList({ changes }: ChangesProps) {
  if (changes.length === 0) return <Empty>Keys appear here as they are written.</Empty>;
  return (
    <ol>
      {changes.map(({ key, revision, isDeleted }) => (
        <li key={`${revision} ${key}`}>
          <KeyLink name={key} />
          {isDeleted && <span class="tag">deleted</span>}
          <span class="muted">revision {numberText(revision)}</span>
        </li>
      ))}
    </ol>
  );
}
