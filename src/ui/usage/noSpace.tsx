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
import type { Session } from "../live/session.ts";
import { describeRaisers } from "../text/alarmText.ts";
import { shownKey } from "../text/byteText.ts";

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

  const { value: report } = useLoaded(
    async (signal) => (isFull ? requestUsage(session.links, adviceRequest, { signal }) : undefined),
    [session, isFull],
    recountMs,
  );
  if (report === undefined || fullest === undefined) return null;

  const { text, step, largest } = spaceAdvice(report, fullest, { size: sizeText, name: shownKey });
  return (
    <p class="note">
      {text} {fullest.isOnDisk ? "" : nextSteps[step]}{" "}
      <a href={formatHref("usage", largest?.isPrefix ? largest.name : "")}>Show usage</a>
    </p>
  );
}
