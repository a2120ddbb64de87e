// A thread that is killed while its incarnation is being recorded must not affect its successor.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import fs from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { Cluster } from "../../src/quorlet.ts";

test("a restarted thread runs with its own incarnation", { timeout: 120_000 }, async (t) => {
  const dataDir = await fs.mkdtemp(join(tmpdir(), "quorlet-boot-"));
  t.after(() => fs.rm(dataDir, { recursive: true, force: true }));
  const notices: string[] = [];
  await using cluster = await Cluster.start({
    members: 1,
    dataDir,
    onMember: ({ kind }) => notices.push(kind),
  });

  // A complete restart first, so that no write of the first start is pending.
  await cluster.member(0).kill();
  await cluster.member(0).restart();
  await cluster.member(0).kill();

  // Stall the next write of the identity file, as a busy disk would.
  const disk = new EventEmitter();
  const { rename } = fs;
  const stall = async (...paths: Parameters<typeof rename>): Promise<void> => {
    disk.emit("stalled");
    await once(disk, "resume");
    await rename(...paths);
  };
  t.mock.method(fs, "rename", stall, { times: 1 });

  const interrupted = cluster.member(0).restart();
  await once(disk, "stalled");
  await cluster.member(0).kill();
  const restarted = cluster.member(0).restart();
  while (cluster.member(0).state !== "bound") await pause(5, undefined, { signal: t.signal });
  notices.length = 0;
  disk.emit("resume");

  await Promise.all([interrupted, restarted]);
  await cluster.client().put("key", "value", { timeoutMs: 60_000 });
  assert.deepEqual(notices, ["serving"]);
});
