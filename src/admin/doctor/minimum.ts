// Reports that the history which retention-min keeps has filled a limit and stopped writes.

import { limitTexts, spaceLimitNames } from "../../member/space/spaceLimits.ts";
import type { SpaceAdvice } from "../../protocol/usage/advice.ts";
import type { MetricValues } from "../metrics/metricValues.ts";
import type { CommandText } from "../text/commandText.ts";
import type { Problem } from "./comparison.ts";
import type { Members, MinimumStopState } from "./memberState.ts";
import { see } from "./runbooks.ts";

const stopSeries = /^quorlet_retention_min_writes_per_second\{limit="(\w+)",lower="([\w ]+)"\}$/;

export function parseMinimumStop(values: MetricValues): MinimumStopState | undefined {
  for (const [series, writesPerSec] of values) {
    const [, label, lowerMinimum] = stopSeries.exec(series) ?? [];
    if (lowerMinimum === undefined) continue;

    const limit = spaceLimitNames.find((name) => name === label) ?? "prefix";
    return { limit, writesPerSec, lowerMinimum };
  }
  return undefined;
}

/** @param space what fills the fullest store. It has the sizes that a member only estimates. */
export function* minimumProblems(
  members: Members,
  commandText: CommandText,
  space: SpaceAdvice | undefined,
): Generator<Problem> {
  const [stop] = members
    .flatMap(({ name, status }) => (status?.minimumStop ? { name, ...status.minimumStop } : []))
    .filter(({ limit }) => space?.step !== "delete" || limit === "index" || limit === "prefix")
    .sort((a, b) => a.writesPerSec - b.writesPerSec);
  if (stop === undefined) return;

  const { name, limit, writesPerSec, lowerMinimum } = stop;
  const cause =
    limit === "prefix"
      ? "a prefix has reached its quota"
      : `${name} has reached ${limitTexts[limit]}`;
  const sentences = [
    `Writes have stopped, because retention-min keeps too much history: ${cause}.`,
  ];
  if (writesPerSec > 0) {
    sentences.push(`With this minimum, about ${writesPerSec} such writes per second fit.`);
  }

  const argument = lowerMinimum.includes(" ") ? `'${lowerMinimum}'` : lowerMinimum;
  const command = commandText("config set", "retention-min", argument);
  yield {
    problem: sentences.join(" "),
    remedy: `Keep less history with ${command}, or raise that limit. ${see("freeSpace")}`,
  };
}
