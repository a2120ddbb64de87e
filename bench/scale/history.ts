// scale-compaction: put throughput during a large compaction.

import {
  encodeCompactionRequest,
  encodePutRequest,
} from "../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { revisionAfterPut } from "../interference/preparation.ts";
import type { Caller } from "../load/caller.ts";
import { putOf } from "../load/manyKeys.ts";
import type { Target } from "../targets/target.ts";
import { callAll, Puts, pause, putPath, putRate } from "./callers.ts";
import type { ScaleOptions } from "./scaleOptions.ts";

const keySpace = 10_000;

/** `count` revisions of ten thousand keys, all but the newest compacted at once. */
export async function compaction(
  callers: readonly Caller[],
  { scope }: Target,
  { count, clients, ms }: ScaleOptions,
): Promise<readonly string[]> {
  const [caller] = callers;
  if (caller === undefined) throw new Error("a connection is needed");
  if (!scope.mayCompact)
    throw new Error(
      "scale-compaction removes the history of all keys; add --compact to allow that on an existing cluster",
    );
  const writer = new Writer();
  const messageOf = (i: number): Uint8Array =>
    encodePutRequest(writer, putOf(i % keySpace, scope.prefix));
  await callAll(callers, { path: putPath, count, messageOf });
  let last = 0;
  const load = { clients, ms, put: () => messageOf(last++) };
  const before = await putRate(caller, load);
  const revision = await revisionAfterPut(caller, scope.prefix);
  const puts = new Puts(caller, { clients, put: load.put });
  await pause(ms / 4);
  const [doneBefore, startMs] = [puts.done, performance.now()];
  const request = encodeCompactionRequest(writer, { revision, physical: true });
  await callAll([caller], {
    path: "/etcdserverpb.KV/Compact",
    count: 1,
    messageOf: () => request,
  });
  const seconds = (performance.now() - startMs) / 1000;
  const during = (puts.done - doneBefore) / seconds;
  const { p99Ms } = puts.end();
  const after = await putRate(caller, load);
  const change = (100 * during) / ((before + after) / 2) - 100;
  return [
    `${count} revisions compacted in ${seconds.toFixed(2)} s, including removal from disk`,
    `concurrent puts, ${clients} clients: ${Math.round(before)} per second before, ${Math.round(during)} during, ` +
      `${Math.round(after)} after: ${change.toFixed(1)} %; p99 ${p99Ms.toFixed(1)} ms`,
  ];
}
