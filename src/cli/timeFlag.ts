// Flags that select a revision by its time.
import { errorMessage } from "../base/builtins.ts";
import { formatPointInTime } from "../base/pointInTime.ts";
import { revisionAt, timeMsOf } from "../client/times.ts";
import type { Call } from "./command.ts";
import { badArguments } from "./failure.ts";

export const timeForms = "RFC 3339, a local time such as 09:41, or an age such as 1h";

/** @returns the revision, and a line that tells the user how the time was understood. */
export async function resolveTimeFlag(
  call: Pick<Call, "cluster">,
  flag: string,
  text: string,
): Promise<{ readonly revision: number; readonly summary: string }> {
  let timeMs: number;
  try {
    timeMs = timeMsOf(text);
  } catch (error) {
    throw badArguments(`--${flag}: ${errorMessage(error)}`);
  }
  const cluster = await call.cluster();
  const { revision, time } = await revisionAt(cluster.call.bind(cluster), timeMs);
  const [asked, written] = [timeMs, time.getTime()].map((ms) => formatPointInTime(ms));
  return { revision, summary: `${asked}: revision ${revision}, written ${written}` };
}
