// scale-emptied: what memory a cluster keeps whose keys are all deleted and compacted, once nobody asks for anything.
import {
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
} from "../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { revisionAfterPut } from "../beside/preparation.ts";
import type { Caller } from "../load/caller.ts";
import { allKeys } from "../load/manyKeys.ts";
import { anonMiB } from "../measure/usage.ts";
import { serverUsage, type Target } from "../targets/target.ts";
import { callAll, pause } from "./callers.ts";
import { fillKeys } from "./fill.ts";
import type { ScaleOptions } from "./scaleOptions.ts";

/** Times `--ms`: a minute, if nothing else is said. */
const idleTimes = 12;

export async function emptied(
  callers: readonly Caller[],
  target: Target,
  { count, ms }: ScaleOptions,
): Promise<readonly string[]> {
  const [caller] = callers;
  if (caller === undefined) throw new Error("a connection is needed");
  const residentText = (): string => {
    const anonymous = target.pids.reduce((sum, pid) => sum + anonMiB(pid), 0);
    return `${(serverUsage(target)?.rssMiB ?? 0).toFixed(0)} MiB (${anonymous.toFixed(0)} anonymous)`;
  };
  const before = residentText();
  await fillKeys(callers, { puts: count, keys: count });
  const filled = residentText();
  const writer = new Writer();
  const once = (path: string, message: Uint8Array) =>
    callAll([caller], { path, count: 1, messageOf: () => message });
  const all = { key: allKeys.key, rangeEnd: allKeys.rangeEnd, prevKv: false };
  await once("/etcdserverpb.KV/DeleteRange", encodeDeleteRangeRequest(writer, all));
  const revision = await revisionAfterPut(caller);
  const compaction = encodeCompactionRequest(writer, { revision, physical: true });
  await once("/etcdserverpb.KV/Compact", compaction);
  const empty = residentText();
  await pause(idleTimes * ms);
  return [
    `resident: ${before} at first, ${filled} with ${count} keys, ${empty} when they were deleted and compacted, ` +
      `${residentText()} after ${(idleTimes * ms) / 1_000} s without a call`,
  ];
}
