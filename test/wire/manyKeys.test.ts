// A real member with enough keys for its index to be saved, and for a deletion to be long.
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { GrpcConnection } from "../../bench/load/grpcConnection.ts";
import { putOf } from "../../bench/load/manyKeys.ts";
import { callAll } from "../../bench/scale/callers.ts";
import { fillKeys } from "../../bench/scale/fill.ts";
import { savedKeysMin } from "../../src/host/keysFile.ts";
import { encodeMessage } from "../support/messages.ts";
import { Server } from "../support/server.ts";
import { WatchClient } from "../support/watchClient.ts";

test("a stop saves the index, the start takes it, and a watcher gets a long deletion whole", async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), "quorlet-many-keys-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const isSaved = (): boolean =>
    readdirSync(dataDir, { recursive: true }).join().includes("keys.cache");
  {
    await using first = await Server.start({ members: 1, dataDir });
    const filler = await GrpcConnection.open(first.endpoints[0] ?? "");
    await fillKeys([filler], { puts: savedKeysMin, keys: savedKeysMin });
    // A physical compaction is answered when the store has everything, however slow the disk is.
    const messageOf = () => encodeMessage("CompactionRequest", { revision: 2, physical: true });
    await callAll([filler], { path: "/etcdserverpb.KV/Compact", count: 1, messageOf });
    filler.close();
    await first.stop();
  }
  assert.ok(isSaved());
  await using server = await Server.start({ members: 1, dataDir });
  assert.ok(!isSaved());
  const [endpoint = ""] = server.endpoints;
  const doomed = Array.from({ length: 5_000 }, (_, i) => putOf(i));
  const range = { key: putOf(0).key, range_end: putOf(doomed.length).key };
  const stream = new WatchClient(endpoint, { hasleader: "true" });
  stream.create({ ...range, prev_kv: true });
  await stream.until("created", () => stream.answers.length === 1);
  const caller = await GrpcConnection.open(endpoint);
  const messageOf = () => encodeMessage("DeleteRangeRequest", range);
  await callAll([caller], { path: "/etcdserverpb.KV/DeleteRange", count: 1, messageOf });
  await stream.until("the events", () => stream.answers.length === 2);
  for (const each of [caller, stream]) each.close();
  assert.deepEqual(
    stream.answers[1]?.events?.map(({ kv, prev_kv }) => [kv?.key, prev_kv?.value]),
    doomed.map(({ key, value }) => [key, value]),
  );
});
