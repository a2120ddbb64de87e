// One member's disk is torn, damaged or full, in a cluster of three processes: it says so or
// repairs itself, the others serve, and nothing that was acknowledged is lost.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { stateDirectory } from "../../../../src/storage/directory/dataDir.ts";
import { engines, onEachEngine } from "../../../storage/lmdb/storeFixture.ts";
import { AckedLoad } from "../../../support/ackedLoad.ts";
import { KvClient } from "../../../support/clients/kvClient.ts";
import { onEngines } from "../../../support/servers/onEngines.ts";

const sectorBytes = 512;
const segmentHeadBytes = 4096;
/** Of the store. */
const pageBytes = 4096;
/** What the victim of the full disk still finds: soon used up. */
const freeBytes = 256 * 1024;
/** The member whose disk suffers; the others keep the quorum. */
const victim = "m3";
const others = ["m1", "m2"];

/**
 * One cluster and one load, over all tests but the last: each leaves the members whole, and all
 * serving.
 */
const kept: { cluster?: ProcessCluster } = {};
const keptLoad = new AckedLoad();
before(async () => {
  kept.cluster = await ProcessCluster.start({ member: onEngines(engines.toReversed()) });
});
after(() => kept.cluster?.[Symbol.asyncDispose]());

function running(): { readonly cluster: ProcessCluster; readonly load: AckedLoad } {
  assert.ok(kept.cluster);
  return { cluster: kept.cluster, load: keptLoad };
}

/** The segments of the victim's log, the newest last. */
function logFilesOf(cluster: ProcessCluster): readonly string[] {
  const dataDir = cluster.member(victim).dataDir;
  const root = stateDirectory(dataDir);
  const member = readdirSync(root).find((name) => name.startsWith("member-")) ?? "";
  const folder = join(root, member, "log");
  const segments = readdirSync(folder).filter((name) => name.endsWith(".wal"));
  return segments.sort().map((name) => join(folder, name));
}

const logFileOf = (cluster: ProcessCluster): string =>
  logFilesOf(cluster).at(-1) ?? assert.fail("there is a log");

function endpointsOf(cluster: ProcessCluster, names: readonly string[]): readonly string[] {
  return names.map((name) => cluster.member(name).endpoint);
}

/** Writes through `names` until `count` are acknowledged. */
async function writeThrough(
  load: AckedLoad,
  { cluster, names, count }: { cluster: ProcessCluster; names: readonly string[]; count: number },
): Promise<void> {
  const before = load.ackedCount;
  await load.write(endpointsOf(cluster, names), (acked) => acked < count);
  assert.ok(load.ackedCount - before >= count, `the writers failed\n${cluster.output}`);
}

function patch(file: string, offset: number, bytes: Uint8Array): void {
  const fd = openSync(file, "r+");
  writeSync(fd, bytes, 0, bytes.length, offset);
  closeSync(fd);
}

test("a damaged store is set aside and rebuilt from the log", async () => {
  const { cluster, load } = running();
  await writeThrough(load, { cluster, names: cluster.names, count: 150 });

  await cluster.member(victim).child.kill9();
  const member = dirname(dirname(logFileOf(cluster)));
  const file = join(member, "store", "data.mdb");
  patch(file, 2 * pageBytes, Buffer.alloc(readFileSync(file).length - 2 * pageBytes, 0x5a));
  await writeThrough(load, { cluster, names: others, count: 150 });

  const { child } = await cluster.member(victim).run();
  // Lines of the log come a moment after `ready`.
  const isDamaged = /the store \S+data\.mdb is damaged at page \d+, offset \d+: /;
  await child.line({ pattern: isDamaged, timeoutMs: logTimeoutMs });
  assert.deepEqual(readdirSync(member).sort(), [
    "births.json",
    "identity.json",
    "log",
    "store",
    "store.damaged-1",
  ]);
  await load.verify(cluster.endpoints);

  // It never stopped voting: the log, which vouches for its promises, was whole.
  await cluster.member("m1").child.kill9();
  await writeThrough(load, { cluster, names: ["m2", victim], count: 150 });
  await load.verify(endpointsOf(cluster, ["m2", victim]));
  await cluster.member("m1").run();
});

test("a write torn by a crash is truncated, and all earlier writes survive", async () => {
  const { cluster, load } = running();
  await writeThrough(load, { cluster, names: cluster.names, count: 150 });

  await cluster.member(victim).child.kill9();
  const file = logFileOf(cluster);
  const { bytes, sector } = lastSector(file);
  // The first sector of a batch that was on its way, with a bit that did not make it.
  const torn = Buffer.from(bytes.subarray(sector, sector + sectorBytes));
  torn[20] = (torn[20] ?? 0) ^ 1;
  patch(file, sector + sectorBytes, torn);

  await cluster.member(victim).run();
  await load.verify(cluster.endpoints);
});

function lastSector(file: string): { readonly bytes: Buffer; readonly sector: number } {
  const bytes = readFileSync(file);
  const last = bytes.findLastIndex((byte) => byte !== 0);
  const sector = last - (last % sectorBytes);
  assert.ok(sector > segmentHeadBytes, "the log holds batches");
  return { bytes, sector };
}

test("a bit flip in the middle of the log is reported with its position and repaired from peers", async () => {
  const { cluster, load } = running();
  await writeThrough(load, { cluster, names: cluster.names, count: 150 });

  const needle = "value of the needle";
  // In the middle, and in bytes that count: behind the records of a batch there is only padding.
  const client = new KvClient(cluster.member(victim).endpoint);
  await client.put("needle", needle);
  client.close();
  await writeThrough(load, { cluster, names: cluster.names, count: 150 });

  await cluster.member(victim).child.kill9();
  const file = logFilesOf(cluster).find((each) => readFileSync(each).includes(needle));
  assert.ok(file, "the needle is in the log");
  const bytes = readFileSync(file);
  const at = bytes.indexOf(needle);
  bytes[at] = (bytes[at] ?? 0) ^ 0x10;
  patch(file, at, bytes.subarray(at, at + 1));

  await writeThrough(load, { cluster, names: others, count: 150 });
  const { child } = await cluster.member(victim).run();
  const isDamaged = /log file (\S+) is damaged at offset (\d+)/;
  const [, name = "", offset = ""] = await child.line({
    pattern: isDamaged,
    timeoutMs: logTimeoutMs,
  });
  assert.ok(name !== "" && file.endsWith(name), child.output);
  assert.ok(Number(offset) <= at && Number(offset) > at - 4096, `${offset}, flipped at ${at}`);
  await load.verify(cluster.endpoints);

  // Whole again: its vote makes a majority with one other.
  await cluster.member("m1").child.kill9();
  await writeThrough(load, { cluster, names: ["m2", victim], count: 150 });
  await load.verify(endpointsOf(cluster, ["m2", victim]));
  await cluster.member("m1").run();
});

test("a last log record that the disk lost is restored from peers", async () => {
  const { cluster, load } = running();
  await writeThrough(load, { cluster, names: cluster.names, count: 150 });

  await cluster.member(victim).child.kill9();
  const file = logFileOf(cluster);
  patch(file, lastSector(file).sector, Buffer.alloc(sectorBytes));
  // A store that is ahead of the log would reveal the loss, and the member would not start.
  rmSync(join(dirname(dirname(file)), "store"), { recursive: true });

  await writeThrough(load, { cluster, names: others, count: 150 });
  await cluster.member(victim).run();
  await load.verify(cluster.endpoints);
});

onEachEngine(
  "members on a full disk serve reads, and reject writes until space is freed",
  async (engine, t) => {
    await using cluster = await ProcessCluster.unstarted({ member: onEngines([engine]) });
    if (!mountSmallDisk(cluster.folder, t)) return;
    try {
      const load = new AckedLoad();
      await cluster.restart();
      await writeThrough(load, { cluster, names: cluster.names, count: 200 });

      const filler = join(cluster.folder, "filler");
      const { bavail, bsize } = statfsSync(cluster.folder);
      writeFileSync(filler, Buffer.alloc(Math.max(0, bavail * bsize - freeBytes)));
      const clients = cluster.endpoints.map((endpoint) => new KvClient(endpoint));
      for (const client of clients) await writeUntilRejected(client);
      for (const client of clients) {
        await assert.rejects(client.put("full", "1"), noSpace, "at any time");
        assert.equal((await client.get("full"))?.value, undefined, "a read needs no disk");
      }

      rmSync(filler);
      const sinceMs = performance.now();
      for (const client of clients) {
        while (
          !(await client.put("full", "2").then(
            () => true,
            () => false,
          ))
        ) {
          await sleep(50);
        }
      }
      t.diagnostic(`written again after ${Math.round(performance.now() - sinceMs)} ms`);
      for (const client of clients) client.close();

      assert.deepEqual(
        cluster.names.map((name) => cluster.member(name).child.ending),
        [undefined, undefined, undefined],
        "nobody stopped",
      );
      await writeThrough(load, { cluster, names: cluster.names, count: 200 });
      await load.verify(cluster.endpoints);
    } finally {
      execFileSync("umount", ["-l", cluster.folder]);
    }
  },
);

const logTimeoutMs = 10_000;
const noSpace = /database space exceeded/;

/** Large ones use up what is left. */
async function writeUntilRejected(client: KvClient): Promise<void> {
  for (let i = 0; ; i++) {
    const error = await client.put(`bulk${i % 20}`, `${i}`.padEnd(50_000, ".")).then(
      () => undefined,
      (thrown: unknown) => String(thrown),
    );
    if (error !== undefined && noSpace.test(error)) return;
  }
}

function mountSmallDisk(folder: string, t: TestContext): boolean {
  try {
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=200m", "tmpfs", folder], { stdio: "ignore" });
    return true;
  } catch {
    t.skip("may not mount a tmpfs");
    return false;
  }
}
