// During a NOSPACE alarm or a shortage of disk space: its effect, what fills the store, and how to free space.

import { sizeText } from "../../base/text/sizeText.ts";
import { requestUsage } from "../../client/kv/usage.ts";
import {
  adviceRequest,
  findFullest,
  type SpaceAdvice,
  spaceAdvice,
} from "../../protocol/usage/advice.ts";
import { Problem } from "../kit/parts.tsx";
import { formatHref } from "../kit/route.ts";
import { useLoaded } from "../kit/tasks.ts";
import { nowMs } from "../live/history.ts";
import type { Session } from "../live/session.ts";
import { describeRaisers } from "../text/alarmText.ts";
import { shownKey } from "../text/byteText.ts";
import { counted } from "../text/numbers.ts";

/** Each count reads the whole store. */
const recountMs = 60_000;

const nextSteps: Readonly<Record<SpaceAdvice["step"], string>> = {
  defragment: "Run quorlet defrag --cluster.",
  compact: "Run quorlet doctor for the commands.",
  delete: "Deleted keys become history, so compact afterwards.",
  unknown: "",
};

export function NoSpaceAlarm({ session }: { readonly session: Session }) {
  const members = session.history.scenes.value.at(-1)?.members ?? [];
  const raisers = session.noSpaceRaisers.value;
  const lacksMemory = members.some(({ storage }) => storage?.isOutOfMemory);

  const sentences = [
    "The alarm NOSPACE is active: writes that need space are rejected, but reads and deletions work.",
    describeRaisers(raisers, members),
    lacksMemory
      ? "The index of keys has no memory left; run quorlet doctor for the remedy."
      : "Free space, or raise the quota: the setting storage-quota, or --quota-backend-bytes on a member with that flag.",
  ];
  return <Problem text={sentences.join(" ")} />;
}

export function NoSpaceAdvice({ session }: { readonly session: Session }) {
  const members = session.history.scenes.value.at(-1)?.members ?? [];
  const fullest = findFullest(
    members.map(({ storage }) => {
      const { usedBytes = 0, quotaBytes = Infinity, diskLimitBytes = Infinity } = storage ?? {};
      // Only doctor knows whether such a disk has space for a defragmentation.
      const isOnDisk = diskLimitBytes < quotaBytes;
      return { usedBytes, quotaBytes: Math.min(quotaBytes, diskLimitBytes), isOnDisk };
    }),
  );
  const isFull = fullest !== undefined;

  async function count(signal: AbortSignal) {
    if (!isFull) return undefined;
    const atMs = nowMs();
    const report = await requestUsage(session.links, adviceRequest, { signal });
    return report && { report, atMs };
  }

  const { value, problem, reload } = useLoaded(count, [session, isFull], recountMs);
  if (value === undefined || fullest === undefined) return null;

  // Each scene renders this again.
  const { report, atMs } = value;
  const ageSec = Math.floor((nowMs() - atMs) / 1000);
  const { text, step, largest } = spaceAdvice(report, fullest, { size: sizeText, name: shownKey });
  return (
    <p class="note">
      {text} {fullest.isOnDisk ? "" : nextSteps[step]}{" "}
      <a href={formatHref("usage", largest?.isPrefix ? largest.name : "")}>Show usage</a>
      <br />
      Counted {counted(ageSec, "second")} ago. {problem && `A later count failed: ${problem}. `}
      <button type="button" class="link" onClick={reload}>
        Count again
      </button>
    </p>
  );
}
