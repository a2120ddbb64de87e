// Commands that delete or overwrite, when they are given the wrong time, range or cluster.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Cluster } from "../../src/quorlet.ts";
import { ownCtl, runPrinted } from "./testEnvironment.ts";

const cluster = await Cluster.start({ members: 1 });
after(() => cluster.close());
const client = cluster.client();

const where = [`--endpoints=${cluster.endpoints}`, "--command-timeout=60s"];
const quorlet = (line: string) => ownCtl({ tool: "quorlet", args: [...line.split(" "), ...where] });

test("compaction discards the history before a time, and never more", async (t) => {
  const { header: first } = await client.put("old", "1");
  const { header: second } = await client.put("old", "2");
  const hasHistory = () =>
    client.get("old", { revision: first.revision }).then(Boolean, () => false);
  const nextSecond = new Date(Math.ceil((Date.now() + 1) / 1_000) * 1_000).toISOString();

  for (const [line, message] of [
    ["5m", /to give a time, use --to-time/],
    ["--to-time 3600", /a time must be/],
    ["--to-time=", /a time must be/],
    ["--to-time 1h", /earliest available time/],
    ["--to-time 2100-01-01T00:00:00Z", /in the future/],
    ["--to-time 1h --to-time 0s", /only once/],
    [`${second.revision} --to-time 1h`, /must not be combined/],
    [`${second.revision} --dry-run`, /requires --to-time/],
  ] as const) {
    const { code, stderr } = await quorlet(`compaction ${line}`);
    assert.notEqual(code, 0, line);
    assert.match(stderr, message);
  }

  // By the cluster's clock, this age would be the present.
  const ahead = t.mock.method(Date, "now", () => Date.parse(nextSecond) + 3_600_000);
  assert.match((await quorlet("compaction --to-time 1h")).stderr, /ahead of the cluster's/);
  ahead.mock.restore();

  const atTime = `compaction --to-time ${nextSecond}`;
  assert.match((await quorlet(`${atTime} --dry-run`)).stdout, /^would compact revision 3 /);
  assert.ok(await hasHistory());

  assert.equal((await quorlet(atTime)).stdout, `compacted revision ${second.revision}\n`);
  assert.ok(!(await hasHistory()));

  const again = await quorlet(atTime);
  assert.equal(again.code, 0);
  assert.equal(again.stdout, "revision 3 is already compacted\n");
});

const unconfirmedRanges = [
  ["--prefix", ""],
  ["--from-key", ""],
  ["app/a", "app/c"],
  ["", "app/c"],
];

/** Runs `del` on its own and as the request of a transaction, each time with a key in its range. */
async function* deleteInBothWays(tool: "quorlet" | "etcdctl", words: readonly string[]) {
  const request = words.map((word) => (word.startsWith("--") ? word : JSON.stringify(word)));
  for (const { args, input } of [
    { args: ["del", ...words], input: "" },
    { args: ["txn"], input: `\ndel ${request.join(" ")}\n\n\n` },
  ]) {
    await client.put("app/b", "1");
    const { code, stderr } = await ownCtl({ tool, args: [...args, ...where], input });
    yield { code, stderr, isKept: (await client.get("app/b")) !== undefined };
  }
}

test("del refuses two keys and an empty prefix, also in a transaction", async () => {
  for (const words of unconfirmedRanges) {
    for await (const { code, stderr, isKept } of deleteInBothWays("quorlet", words)) {
      assert.equal(code, 128, stderr);
      assert.match(stderr, /all keys.*add --range/);
      assert.ok(isKept);
    }
  }
});

test("del deletes such a range with --range, or under the name etcdctl", async () => {
  for (const words of unconfirmedRanges.slice(0, 3)) {
    for await (const outcome of deleteInBothWays("quorlet", [...words, "--range"])) {
      assert.deepEqual(outcome, { code: 0, stderr: "", isKept: false });
    }
    for await (const { code, isKept } of deleteInBothWays("etcdctl", words)) {
      assert.equal(code, 0);
      assert.ok(!isKept);
    }
  }
});

test("revert refuses an empty prefix, unless it only previews or undoes one revision", async () => {
  const { revision } = (await client.put("reverted", "1")).header;
  await client.put("newer", "1");

  const { code, stderr } = await quorlet(`revert --prefix= --to-revision=${revision}`);
  assert.equal(code, 128);
  assert.match(stderr, /pass --all/);
  assert.equal((await quorlet(`revert --all --prefix=a --to-revision=${revision}`)).code, 128);
  for (const range of [{ prefix: "" }, { from: "" }]) {
    await assert.rejects(client.revert(range, { revision }), /pass \{ all: true \}/);
    assert.equal((await client.revert(range, { revision, dryRun: true })).deleted, 1);
  }

  for (const flags of [
    `--prefix= --to-revision=${revision} --dry-run`,
    `--only-revision=${revision + 1} --dry-run`,
    `--all --to-revision=${revision}`,
  ]) {
    assert.match((await quorlet(`revert ${flags}`)).stdout, /^delete "newer"\n0 put back/);
  }

  const again = await quorlet(`revert --only-revision=${revision + 1}`);
  assert.match(again.stderr, /^Nothing was restored: revision \d+ .* is already undone/);
});

test("make-mirror refuses an empty prefix", async () => {
  for (const flag of ["--prefix", "--dest-prefix"]) {
    const { stderr } = await quorlet(`make-mirror ${flag}= ${cluster.endpoints}`);
    assert.ok(stderr.startsWith(`Error: ${flag} must not be empty`), stderr);
  }
});

test("role grant-permission refuses an empty prefix, except under the name etcdctl", async () => {
  const grant = (tool: "quorlet" | "etcdctl", role: string, flag: string) =>
    ownCtl({ tool, args: ["role", "grant-permission", role, "read", "", flag, ...where] });
  await quorlet("role add explicit");
  await quorlet("role add compatible");

  const refused = await grant("quorlet", "explicit", "--prefix");
  assert.equal(refused.code, 128);
  assert.match(refused.stderr, /pass "" --from-key/);
  assert.doesNotMatch((await quorlet("role get explicit")).stdout, /open ended/);

  await grant("quorlet", "explicit", "--from-key");
  await grant("etcdctl", "compatible", "--prefix");
  for (const role of ["explicit", "compatible"]) {
    assert.match((await quorlet(`role get ${role}`)).stdout, /open ended/);
  }
});

test("check deletes only its own keys, and its advice names the same cluster", async () => {
  const watch = client.watch({ prefix: "shared/" });
  await watch.ready();

  const running = quorlet("check perf --seconds=1 --prefix shared/");
  for await (const _ of watch) break;
  await client.put("shared/setting", "1");
  await running;

  assert.equal((await quorlet("get --prefix shared/ --keys-only")).stdout, "shared/setting\n\n");
  const { stderr } = await quorlet("check perf --prefix shared/");
  assert.equal(await runPrinted(/quorlet del.*(?= first)/.exec(stderr)?.[0]), "1\n");
});

test("make-mirror refuses to copy keys into its own source", async () => {
  await client.put("web/a", "1");

  for (const flags of ["--prefix web/", "--dest-prefix copy/"]) {
    const { code, stderr } = await quorlet(`make-mirror ${flags} ${cluster.endpoints}`);
    assert.equal(code, 128);
    assert.match(stderr, /is the source cluster/);
  }

  assert.equal((await client.get("web/a"))?.version, 1);
  assert.deepEqual(await client.leases(), []);
});
