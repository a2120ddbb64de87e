// During a NOSPACE alarm: what fills the store, and how to free space.

import { sizeText } from "../../base/text/sizeText.ts";
import { requestUsage } from "../../client/kv/usage.ts";
import {
  adviceRequest,
  nearlyFullShare,
  type SpaceAdvice,
  spaceAdvice,
} from "../../protocol/usage/advice.ts";
import { formatHref } from "../kit/route.ts";
import { useLoaded } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";
import { shownKey } from "../text/byteText.ts";

/** Each count reads the whole store. */
const recountMs = 60_000;

const nextSteps: Readonly<Record<SpaceAdvice["step"], string>> = {
  defragment: "Run quorlet defrag --cluster.",
  compact: "Run quorlet doctor for the commands.",
  delete: "Deleted keys become history, so compact afterwards.",
  unknown: "",
};

export function NoSpaceAdvice({ session }: { readonly session: Session }) {
  const [fullest] = (session.history.scenes.value.at(-1)?.members ?? [])
    .flatMap(({ storage }) => {
      const { usedBytes = 0, quotaBytes = Infinity } = storage ?? {};
      return usedBytes > nearlyFullShare * quotaBytes ? [{ usedBytes, quotaBytes }] : [];
    })
    .sort((a, b) => b.usedBytes / b.quotaBytes - a.usedBytes / a.quotaBytes);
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
      {text} {nextSteps[step]}{" "}
      <a href={formatHref("usage", largest?.isPrefix ? largest.name : "")}>Show usage</a>
    </p>
  );
}
