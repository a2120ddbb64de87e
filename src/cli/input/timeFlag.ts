// Flags that select a revision by its time.

import { badArguments } from "../../admin/failure.ts";
import { errorMessage } from "../../base/builtins.ts";
import { formatPointInTime, parsePointInTime } from "../../base/time/pointInTime.ts";
import { revisionAt } from "../../client/kv/times.ts";
import type { Call } from "../command.ts";

export const timeForms =
  "RFC 3339, a local time such as 09:41, or an age such as 1h; rounded down to a full second";

export function parseTimeFlag(flag: string, text: string, nowMs = Date.now()): number {
  try {
    return parsePointInTime(text, nowMs);
  } catch (error) {
    throw badArguments(`--${flag}: ${errorMessage(error)}`);
  }
}

interface ResolvedTime {
  readonly revision: number;
  /** A line that tells the user how the time was understood. */
  readonly summary: string;
}

export const resolveTimeFlag = async (
  call: Pick<Call, "cluster">,
  flag: string,
  text: string,
): Promise<ResolvedTime> => await resolveTime(call, parseTimeFlag(flag, text));

export async function resolveTime(
  call: Pick<Call, "cluster">,
  timeMs: number,
): Promise<ResolvedTime> {
  const cluster = await call.cluster();
  const { revision, time } = await revisionAt(cluster.call.bind(cluster), timeMs);
  const asked = formatPointInTime(timeMs);
  const written = formatPointInTime(time.getTime());
  return { revision, summary: `${asked}: revision ${revision}, written ${written}` };
}
