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

test("del with two keys reports the range, and prints a revert that finds its keys", async () => {
  for (const key of ["my app/a", "my app/b", "my app/c"]) await client.put(key, "1");

  const args = ["del", "my app/a", "my app/c", ...where];
  const { stdout, stderr } = await ownCtl({ tool: "quorlet", args });

  assert.equal(stdout, "2\n");
  assert.match(stderr, /deleted all keys from "my app\/a" to "my app\/c"/);
  assert.match(await runPrinted(/quorlet revert.*/.exec(stderr)?.[0]), /^2 put back, 0 deleted/m);
  assert.equal((await quorlet("del --range my my~")).stderr, "");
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
