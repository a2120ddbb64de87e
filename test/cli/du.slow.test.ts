// The command du and client.usage against Quorlet, etcd and snapshots, and doctor's advice on
// space.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { usageLines } from "../../src/cli/usage/usageText.ts";
import { usageRequest } from "../../src/client/kv/usage.ts";
import { spaceAdvice } from "../../src/protocol/usage/advice.ts";
import { emptyKeyCounts, UsageSummary } from "../../src/protocol/usage/summary.ts";
import { type Client, Cluster, connect, type UsageResult } from "../../src/quorlet.ts";
import { Etcd, findEtcd, noEtcdReason } from "../support/servers/etcd.ts";
import { retryTransient } from "../support/turns.ts";
import { ownCtl } from "./testEnvironment.ts";

const folder = tempDir();
const quorlet = (...args: string[]) =>
  ownCtl({ tool: "quorlet", args: [...args, "--command-timeout=60s"] });

async function du(...args: string[]): Promise<UsageResult> {
  const { stdout, stderr, code } = await quorlet("du", "-w", "json", ...args);
  assert.equal(code, 0, stderr);
  return JSON.parse(stdout);
}

async function fill(client: Client): Promise<void> {
  await Promise.all(Array.from({ length: 1_500 }, (_, i) => client.put(`a/${i % 7}/${i}`, `${i}`)));
  for (let i = 0; i < 20; i++) await client.put("b/hot", "x".repeat(100));
  await client.put("/registry/pods/p", "x".repeat(50_000));
  await client.delete({ prefix: "a/1/" });
  await client.put("a/1/1", "recreated");
  await client.put("loose", "");
}

/** Counts by replaying the whole history with a watch. */
async function countByWatch(client: Client, prefix: string): Promise<UsageResult["total"]> {
  const { header } = await client.put("~end", "");
  const live = new Map<string, number>();
  let allBytes = 0;
  let revisions = 0;

  for await (const { kind, pair } of client.watch({ all: true }, { from: 1 })) {
    if (pair.keyText().startsWith(prefix)) {
      const size = pair.key.length + pair.value.length;
      allBytes += size;
      revisions++;
      if (kind === "put") live.set(pair.keyText(), size);
      else live.delete(pair.keyText());
    }
    if (pair.modRevision === header.revision) break;
  }

  const liveBytes = [...live.values()].reduce((sum, size) => sum + size, 0);
  return { keys: live.size, liveBytes, historyBytes: allBytes - liveBytes, revisions };
}

async function checkCounts(client: Client, report: UsageResult): Promise<void> {
  assert.deepEqual(
    report.prefixes.slice(0, 3).map(({ name }) => name),
    ["/registry/", "/registry/pods/", "a/"],
  );
  for (const { name, depth: _, ...counts } of report.prefixes) {
    assert.deepEqual(counts, await countByWatch(client, name), name);
  }

  assert.equal(report.largestKeys[0]?.name, "/registry/pods/p");
  assert.equal(report.mostRewrittenKeys[0]?.name, "b/hot");
  assert.equal(report.mostRewrittenKeys[0]?.revisions, 20);
}

const cluster = await Cluster.start({ members: 1 });
after(() => cluster.close());
const client = cluster.client();
const where = `--endpoints=${cluster.endpoints}`;

test("du agrees with a count of all events, and with the client and a snapshot", async () => {
  await fill(client);
  await checkCounts(client, await du(where, "--depth=2"));

  const total = await countByWatch(client, "");
  const file = join(folder, "quorlet.db");
  for (const isCompacted of [false, true]) {
    const report = await du(where, "--depth=2");
    if (isCompacted) assert.equal(report.total.historyBytes, 0);
    else assert.deepEqual(report.total, total);
    assert.deepEqual(await client.usage("", { depth: 2 }), report);

    await quorlet("snapshot", "save", file, where);
    assert.deepEqual(await du("--from-snapshot", file, "--depth=2"), report);
    assert.deepEqual(await du("a/", "--from-snapshot", file), await du("a/", where));

    const { header } = await client.delete({ prefix: isCompacted ? "a/3/" : "a/2/" });
    await client.compact(header.revision);
  }
});

const binary = findEtcd();
test("du counts the live keys of etcd, and the history in its snapshot", {
  skip: binary === undefined && noEtcdReason,
}, async (t) => {
  assert.ok(binary);
  const etcd = await Etcd.start({ binary });
  t.after(() => etcd.stop());
  await using other = connect(etcd.endpoints);
  await fill(other);

  const file = join(folder, "etcd.db");
  const at = `--endpoints=${etcd.endpoints}`;
  await quorlet("snapshot", "save", file, at);
  const saved = await du("--from-snapshot", file, "--depth=2");
  const live = await du(at);

  assert.deepEqual(live.total, { keys: saved.total.keys, liveBytes: saved.total.liveBytes });
  assert.equal(live.revision, saved.revision);
  assert.equal(live.mostRewrittenKeys[0]?.version, 20);
  assert.deepEqual(await other.usage(), live);

  assert.match((await quorlet("du", at)).stderr, /reads all values and shows no history/);
  await checkCounts(other, saved);
});

test("a namespace counts only its keys, and names that are not UTF-8 are exact", async () => {
  const team = client.namespace("team/");
  await team.put(Uint8Array.of(0xff, 0x2f, 0x61), "v");

  const { prefixes, total } = await team.usage();
  assert.equal(total.keys, 1);
  assert.equal(prefixes[0]?.name, "\ufffd/");
  assert.equal(prefixes[0]?.nameBase64, "/y8=");
  assert.match((await quorlet("du", "team/", where)).stdout, / "team\/\\xff\/"\n/);
});

test("du rejects invalid arguments", async () => {
  for (const [args, message] of [
    [["--depth=0"], /--depth must be an integer from 1 to 32, got 0/],
    [["--limit=1001"], /--limit must be an integer from 1 to 1000/],
    [["--consistency=x"], /must be l or s/],
    [["a", "b"], /at most one prefix/],
    [["--from-snapshot", join(folder, "missing")], /cannot read the snapshot/],
  ] as const) {
    const { stderr, stdout, code } = await quorlet("du", ...args, where);
    assert.match(stderr, message);
    assert.equal(stdout, "");
    assert.notEqual(code, 0);
  }
});

test("a user sees only the keys that it may read", async () => {
  for (const line of [
    "user add root:secret",
    "user grant-role root root",
    "user add ann:secret",
    "role add some",
    "role grant-permission some read --prefix a/4/",
    "role grant-permission some write --prefix b/",
    "user grant-role ann some",
    "auth enable",
  ]) {
    assert.equal((await quorlet(...line.split(" "), where)).code, 0, line);
  }

  const ann = "--user=ann:secret";
  const root = "--user=root:secret";
  const seen = await du(where, ann, "--depth=2");
  const own = await du("a/4/", where, ann);

  assert.equal(seen.isPartial, true);
  assert.equal(own.isPartial, false);
  assert.deepEqual(seen.total, (await du("a/4/", where, root)).total);
  assert.deepEqual(
    seen.prefixes.map(({ name }) => name),
    ["a/", "a/4/"],
  );
  assert.ok(seen.largestKeys.every(({ name }) => name.startsWith("a/4/")));

  assert.match((await quorlet("du", "b/", where, ann)).stderr, /permission denied/);
  assert.match((await quorlet("du", where)).stderr, /user name is empty/);
});

test("under NOSPACE, doctor names the largest prefix and a step that clears the alarm", async () => {
  await using full = await Cluster.start({ members: 1, quota: { bytes: 4 << 20 } });
  const writer = full.client();
  const at = `--endpoints=${full.endpoints}`;
  const advice = async (keyOf: (i: number) => string): Promise<string> => {
    await assert.rejects(async () => {
      for (let i = 0; i < 1_000; i++) await writer.put(keyOf(i), "x".repeat(50_000));
    }, /space exceeded/);
    const { problems } = JSON.parse((await quorlet("doctor", "-w", "json", at)).stdout);
    return problems.map(({ remedy }: { remedy: string }) => remedy).join(" ");
  };

  const rewritten = await advice((i) => `/app/state/${i % 6}`);
  assert.match(rewritten, /largest prefix is \/app\/state\/, .* Compaction will help/);

  for (const [, words = ""] of rewritten.matchAll(/"quorlet ((?:compaction|defrag) [^"]*)"/g)) {
    assert.equal((await quorlet(...words.split(" "))).code, 0);
  }
  await retryTransient(
    async () => assert.deepEqual(await writer.maintenance.alarms(), []),
    "alarm",
  );

  const appended = await advice((i) => `logs/${i}`);
  assert.match(appended, /largest prefix is logs\/, .* Compaction alone will not help.*quorlet du/);
});

function reportOf(keys: readonly string[]) {
  const summary = new UsageSummary(usageRequest(new Uint8Array(), { depth: 3 }));
  for (const name of keys) {
    const bytes = Buffer.from(name);
    const counts = emptyKeyCounts({ bytes, from: 0, to: bytes.length });
    summary.add({ ...counts, liveBytes: 1e9, revisions: 12_345_678, version: 12_345_678 });
  }
  return { revision: 1, ...summary.finish(), hasHistory: true, isPartial: false };
}

test("the advice covers keys without a prefix, sparse pages and a partial count", () => {
  const report = reportOf(["flat"]);
  const formats = { size: String, name: String };
  const store = { usedBytes: 1e11, quotaBytes: 1e11 };
  assert.match(spaceAdvice(report, store, formats).text, /largest key is flat.*Defragmentation/);
  assert.equal(spaceAdvice({ ...report, isPartial: true }, store, formats).step, "unknown");
});

test("the output fits 80 columns and escapes control characters", () => {
  const report = reportOf(["\x1b[2J/\n/\u202e", `${"n".repeat(2_000)}/a`, `z/${"n".repeat(99)}/a`]);
  for (const line of usageLines(report, 80)) assert.match(line, /^[^\p{Cc}\u202e]{0,80}$/u);

  const wide = usageLines(reportOf([`${"語".repeat(40)}/a`]), 80);
  for (const line of wide) assert.ok(line.replaceAll("語", "xx").length <= 80, line);
});
