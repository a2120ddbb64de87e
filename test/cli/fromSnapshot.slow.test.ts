// export --from-snapshot and dev --seed with snapshots of Quorlet and etcd.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { gzipSync } from "node:zlib";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { failedExportLine } from "../../src/admin/import/formatNames.ts";
import { startDevCluster } from "../../src/launch/dev/devCluster.ts";
import { type Client, Cluster, connect } from "../../src/quorlet.ts";
import { Etcd, findEtcd, noEtcdReason } from "../support/servers/etcd.ts";
import { ownCtl } from "./testEnvironment.ts";

const folder = tempDir();
const quorlet = (...args: string[]) => ownCtl({ tool: "quorlet", args });

/**
 * Writes keys that are replaced, deleted, recreated, leased, binary, empty and larger than a page.
 */
async function fill(client: Client): Promise<void> {
  await Promise.all(Array.from({ length: 1_500 }, (_, i) => client.put(`k/${i % 900}`, `${i}`)));
  await client.delete({ prefix: "k/1" });
  await client.put("k/10", "recreated");
  await client.put("k", "");
  await client.put(new Uint8Array([0x6b, 0x2f, 0xff]), new Uint8Array([0, 0xfe]));
  await client.put("large", "é".repeat(100_000));
  await client.put("leased", "x", { lease: (await client.lease({ ttl: 600 })).id });
}

async function checkExports(endpoints: string, file: string): Promise<void> {
  const where = [`--endpoints=${endpoints}`, "--command-timeout=60s"];
  assert.equal((await quorlet("snapshot", "save", file, ...where)).code, 0);
  for (const flags of [[], ["--prefix=k/1"], ["--prefix=l", "--skip-leased"]]) {
    const live = await quorlet("export", ...flags, ...where);
    assert.notEqual(live.stdout, "");
    assert.deepEqual(await quorlet("export", "--from-snapshot", file, ...flags), live);
  }
}

const cluster = await Cluster.start({ members: 1 });
after(() => cluster.close());
const saved = join(folder, "quorlet.db");

test("an export from Quorlet's snapshot equals the live export", async () => {
  const endpoints = String(cluster.endpoints);
  await cluster.client().put("only", "a bucket this small is stored inside its parent page");
  await quorlet("snapshot", "save", saved, `--endpoints=${endpoints}`);
  assert.match((await quorlet("export", "--from-snapshot", saved)).stdout, /^{"key":"only",.*}\n$/);

  await fill(cluster.client());
  await checkExports(endpoints, saved);
});

const binary = findEtcd();
test("an export from etcd's snapshot equals the live export", {
  skip: binary === undefined && noEtcdReason,
}, async (t) => {
  assert.ok(binary);
  const etcd = await Etcd.start({ binary });
  t.after(() => etcd.stop());
  await using client = connect(etcd.endpoints);
  const file = join(folder, "etcd.db");

  await client.put("only", "a bucket this small is stored inside its parent page");
  await quorlet("snapshot", "save", file, `--endpoints=${etcd.endpoints}`);
  assert.match((await quorlet("export", "--from-snapshot", file)).stdout, /^{"key":"only",.*}\n$/);

  await fill(client);
  await checkExports(String(etcd.endpoints), file);
});

test("a damaged, truncated, missing or foreign file exports nothing", async () => {
  const bytes = readFileSync(saved);
  const flipped = Buffer.from(bytes);
  flipped.write("x", bytes.indexOf("recreated"));
  const file = join(folder, "bad.db");
  const check = async (path: string, message: RegExp): Promise<void> => {
    const { code, stdout, stderr } = await quorlet("export", `--from-snapshot=${path}`);
    assert.deepEqual({ code, stdout }, { code: 3, stdout: `${failedExportLine}\n` });
    assert.match(stderr, message);
  };

  await check(file, /bad\.db: no such file or directory \(ENOENT\)/);
  await check("", /ENOENT/);
  for (const path of [folder, "-"]) await check(path, /must be a regular file/);

  for (const [content, message] of [
    [flipped, /bad\.db: expected sha256/],
    [bytes.subarray(0, 16_384), /truncated/],
    [gzipSync(bytes), /compressed with gzip; decompress it with gunzip/],
    ["PK\x03\x04", /extract it with unzip/],
    ["age-encryption.org/v1\n", /encrypted; decrypt it with age/],
    ["a: 1\n", /from snapshot save/],
  ] as const) {
    writeFileSync(file, content);
    await check(file, message);
  }
});

test("import of a snapshot names the command that reads it", async () => {
  const { code, stderr } = await quorlet("import", saved, `--endpoints=${cluster.endpoints}`);
  assert.equal(code, 3);
  assert.match(stderr, /it is a snapshot; .*quorlet export --from-snapshot/);
});

test("import of a compressed file names the command that decompresses it", async () => {
  const file = join(folder, "quorlet.db.gz");
  writeFileSync(file, gzipSync(readFileSync(saved)));
  const { code, stderr } = await quorlet("import", file, `--endpoints=${cluster.endpoints}`);
  assert.equal(code, 3);
  assert.match(stderr, /decompress it with gunzip/);
});

test("dev --seed creates the keys of a snapshot, except those with a lease", async (t) => {
  const lines: string[] = [];
  const seeded = await startDevCluster(
    { members: 1, signal: new AbortController().signal },
    { seedFiles: [saved], rttMs: 0, proxies: [], chaosSeed: undefined, command: [] },
    (line) => lines.push(line),
  );
  t.after(() => seeded.close());

  assert.match(
    lines.join("\n"),
    /lease are left out: 1\nSeeded from .*: 794 written, 1 skipped \(1 with/,
  );
  assert.deepEqual(
    await quorlet("export", `--endpoints=${seeded.endpoints}`),
    await quorlet("export", "--skip-leased", "--from-snapshot", saved),
  );
});
