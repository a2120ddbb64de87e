// A real member with enough keys for its store to be surveyed, and for a deletion to be long.

import assert from "node:assert/strict";
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { GrpcConnection } from "../../../bench/load/grpcConnection.ts";
import { buildNumberedPut } from "../../../bench/load/manyKeys.ts";
import { callOnce } from "../../../bench/load/requests.ts";
import { fillKeys } from "../../../bench/scale/fill.ts";
import { surveyedBytesMin } from "../../../src/server/host/storeSurvey.ts";
import { stateDirectory } from "../../../src/storage/directory/dataDir.ts";
import { WatchClient } from "../../support/clients/watchClient.ts";
import { encodeMessage } from "../../support/messages.ts";
import { Server } from "../../support/servers/server.ts";

const keys = 120_000;

test("a member restarts with a large store, and a watcher receives every event of a large deletion", async () => {
  const dataDir = tempDir();
  {
    await using first = await Server.start({ members: 1, dataDir });
    const filler = await GrpcConnection.open(first.endpoints[0] ?? "");
    await fillKeys([filler], { keys });
    // A physical compaction completes when the store has everything, however slow the disk is.
    const compaction = encodeMessage("CompactionRequest", { revision: 2, physical: true });
    await callOnce(filler, "/etcdserverpb.KV/Compact", compaction);
    filler.close();
    await first.stop();
  }

  const root = stateDirectory(dataDir);
  const member = readdirSync(root).find((name) => name.startsWith("member-")) ?? "";
  const store = join(root, member, "store");
  assert.ok(statSync(join(store, "data.mdb")).size >= surveyedBytesMin);
  writeFileSync(join(store, "keys.cache"), "of an earlier release");

  await using server = await Server.start({ members: 1, dataDir });
  assert.ok(!readdirSync(store).includes("keys.cache"));

  const [endpoint = ""] = server.endpoints;
  const doomed = Array.from({ length: 5_000 }, (_, i) => buildNumberedPut(i));
  const range = { key: buildNumberedPut(0).key, range_end: buildNumberedPut(doomed.length).key };
  const stream = new WatchClient(endpoint, { hasleader: "true" });
  stream.create({ ...range, prev_kv: true });
  await stream.until("created", () => stream.responses.length === 1);

  const caller = await GrpcConnection.open(endpoint);
  await callOnce(
    caller,
    "/etcdserverpb.KV/DeleteRange",
    encodeMessage("DeleteRangeRequest", range),
  );
  await stream.until("the events", () => stream.responses.length === 2);
  for (const each of [caller, stream]) each.close();

  assert.deepEqual(
    stream.responses[1]?.events?.map(({ kv, prev_kv }) => [kv?.key, prev_kv?.value]),
    doomed.map(({ key, value }) => [key, value]),
  );
});
