// The state of the cluster in a few words, and the banners for its problems.
import { runbookText } from "../protocol/agreementText.ts";
import { conflictRemedy } from "../protocol/historyConflict.ts";
import type { SceneMember } from "../protocol/inspect/scene.ts";
import { describeAbsentMembers, explainWriteObstacles } from "./drawing/quorum.ts";
import { findSceneLeader, leaderTermOf } from "./drawing/story.ts";
import { Problem } from "./kit/parts.tsx";
import type { Session } from "./live/session.ts";
import { describeCorruption } from "./text/alarmText.ts";
import { describeDiskShortage } from "./usage/diskShortage.ts";
import { NoSpaceAdvice, NoSpaceAlarm } from "./usage/noSpace.tsx";

const reloadTexts = {
  newMember: "This page cannot connect to a member that was added after it was loaded.",
  otherCluster: "Another cluster now responds at a member's address.",
} as const;

function describeMissingLeader(members: readonly SceneMember[]): string {
  if (!members.some(({ health }) => health === "up")) return "Cluster unreachable";
  // The unreachable members may have a leader.
  return members.some(({ health }) => health === "silent") ? "No leader reachable" : "No leader";
}

/** Describes each problem of the members, other than the alarm NOSPACE. */
function listProblems(session: Session): readonly string[] {
  const scene = session.history.scenes.value.at(-1);
  const conflict = session.conflict.value;
  const differences = session.differences.value;
  const members = scene?.members ?? [];
  const alarms = session.alarms.value.filter((name) => name !== "NOSPACE");
  const describeAlarm = (name: string): string =>
    name === "CORRUPT"
      ? describeCorruption(session.corruptMembers.value, members)
      : `The cluster has raised an alarm: ${name}`;
  const obstacles = scene ? [...describeAbsentMembers(scene), ...explainWriteObstacles(scene)] : [];

  const texts = [
    conflict && `${conflict} ${conflictRemedy}.`,
    differences && `${differences} See ${runbookText}.`,
    obstacles.join(" "),
    describeDiskShortage(members),
    ...alarms.map(describeAlarm),
  ];
  return texts.filter((text) => text !== "");
}

export function Status({ session }: { readonly session: Session }) {
  const scene = session.history.scenes.value.at(-1);
  const leader = scene && findSceneLeader(scene);
  const noLeaderText = describeMissingLeader(scene?.members ?? []);
  const hasProblem = listProblems(session).length > 0 || session.alarms.value.length > 0;
  const toneWithLeader = hasProblem ? "warn" : "good";

  return (
    <>
      {session.writable.isEmpty && <span class="tag">read only</span>}
      {session.sampleLoad.isRunning.value && <span class="tag">sample load</span>}
      <span role="status" aria-label="Cluster" class={`status ${leader ? toneWithLeader : "bad"}`}>
        {leader ? `${leader.name} is leader in term ${leaderTermOf(leader)}` : noLeaderText}
      </span>
    </>
  );
}

export function Banners({ session }: { readonly session: Session }) {
  const isFull = session.alarms.value.includes("NOSPACE");
  const reloadReason = session.reloadReason.value;
  const runningAt = session.runningAt.value;
  const members = session.history.scenes.value.at(-1)?.members ?? [];
  const isDiskShort = members.some(
    ({ health, storage }) => health === "up" && storage?.isDiskShort,
  );
  const isUnreachable = members.length > 0 && members.every(({ health }) => health !== "up");

  return (
    <>
      <Problem text={isUnreachable ? session.connectionError.value : ""} />
      {listProblems(session).map((text, i) => (
        <Problem key={i} text={text} />
      ))}
      {isFull && <NoSpaceAlarm session={session} />}
      {(isFull || isDiskShort) && <NoSpaceAdvice session={session} />}
      {runningAt && (
        <p class="note">
          The member that served this page does not respond, so a reload would fail.{" "}
          <a href={runningAt + location.hash}>Open the dashboard of a running member</a>.
        </p>
      )}
      {reloadReason && !runningAt && (
        <p class="note">
          {reloadTexts[reloadReason]} <a href={location.pathname}>Reload the dashboard</a>.
        </p>
      )}
    </>
  );
}
