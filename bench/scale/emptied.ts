// scale-emptied: the memory of an idle cluster after its keys are deleted and compacted.
import {
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
} from "../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { revisionAfterPut } from "../interference/preparation.ts";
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
  const { prefix, mayCompact } = target.scope;
  await fillKeys(callers, { puts: count, keys: count, prefix });
  const filled = residentText();
  const writer = new Writer();
  const once = (path: string, message: Uint8Array) =>
    callAll([caller], { path, count: 1, messageOf: () => message });
  const all = { ...allKeys(prefix), prevKv: false };
  await once("/etcdserverpb.KV/DeleteRange", encodeDeleteRangeRequest(writer, all));
  const revision = await revisionAfterPut(caller, prefix);
  const compaction = encodeCompactionRequest(writer, { revision, physical: true });
  if (mayCompact) await once("/etcdserverpb.KV/Compact", compaction);
  const empty = residentText();
  await pause(idleTimes * ms);
  return [
    `resident: ${before} at first, ${filled} with ${count} keys, ${empty} after deletion${mayCompact ? " and compaction" : " (without --compact)"}, ` +
      `${residentText()} after ${(idleTimes * ms) / 1_000} s without requests`,
  ];
}
