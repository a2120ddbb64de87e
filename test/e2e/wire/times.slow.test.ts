// Reads and reverts at a time, through the typed client and the command line.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { failedExportLine } from "../../../src/admin/import/formatNames.ts";
import type { Client } from "../../../src/client/client.ts";
import { connect } from "../../../src/client/connect.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { enableTestUsers } from "../../../src/cluster/testing/users.ts";
import { timedRevisionsMax } from "../../../src/protocol/proto/timeCodec.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";

/** Waits until the wall clock is past the next full second, and returns that second. */
async function nextSecond(): Promise<Date> {
  const timeMs = (Math.floor(Date.now() / 1_000) + 1) * 1_000;
  while (Date.now() <= timeMs) await sleep(timeMs + 1 - Date.now());
  return new Date(timeMs);
}

const commandLine = (endpoints: readonly string[]) => (line: string) =>
  ownCtl({ tool: "quorlet", args: [...line.split(" "), `--endpoints=${endpoints.join(",")}`] });

async function valuesOf(pairs: ReturnType<Client["scan"]>): Promise<string> {
  const values: string[] = [];
  for await (const pair of pairs) values.push(pair.text());
  return values.join();
}

test("keys are read and reverted at a time", async (t) => {
  await using cluster = await Cluster.start({ members: 1, auth: { bcryptCost: 4 } });
  using client = connect(cluster.endpoints);
  const quorlet = commandLine(cluster.endpoints);
  const range = { prefix: "app/" };

  const start = new Date(Date.now() - 1_000);
  await client.put("app/a", "good");
  const { revision } = (await client.put("app/b", "good")).header;
  const at = await nextSecond();
  await client.put("app/a", "bad");
  const { header } = await client.delete("app/b");
  const end = await nextSecond();
  const summary = new RegExp(`^\\d{4}-\\S+: revision ${revision}, written \\d{4}-\\S+\\n$`);

  await t.test("the typed client, its status and doctor show one history ID", async () => {
    const historyId = await client.historyId();
    assert.match(historyId ?? "", /^[0-9a-f]{16}$/);
    assert.equal((await client.status()).historyId, historyId);
    assert.ok((await quorlet("doctor")).stdout.includes(`History ID: ${historyId}`));
  });

  await t.test("the typed client reads at a time", async () => {
    assert.equal((await client.revisionAt(at)).revision, revision);
    assert.equal((await client.revisionAt("0s")).revision, header.revision);
    assert.equal((await client.get("app/a", { at, timeoutMs: 60_000 }))?.text(), "good");
    assert.equal((await client.namespace("app/").get("b", { at: at.toJSON() }))?.text(), "good");
    assert.equal(await valuesOf(client.scan(range, { at })), "good,good");

    const pages: string[] = [];
    for await (const { pairs } of client.pages(range, { at, size: 1 })) {
      pages.push(`${pairs[0]?.text()}`);
    }
    assert.deepEqual(pages, ["good", "good"]);

    const counts = await client.revert(range, { at, dryRun: true });
    assert.deepEqual(counts, { put: 2, deleted: 0, kept: 0, skipped: 0 });
  });

  await t.test("a time selects no write of its own second, which may be later", async () => {
    const { time } = await client.revisionAt(end);
    for (const fractionMs of [0, time.getTime() % 1_000, 999]) {
      const found = await client.revisionAt(new Date(at.getTime() + fractionMs));
      assert.equal(found.revision, revision);
    }
  });

  await t.test("the earliest time that an error names is accepted", async () => {
    const { stderr } = await quorlet("get app/a --at=1h");
    const [, earliest] = /earliest available time is (\S+Z)/.exec(stderr) ?? [];
    assert.equal((await quorlet(`get app/a --print-value-only --at ${earliest}`)).stdout, "good\n");
  });

  await t.test("the time of a change in the history selects the value before it", async () => {
    const [good, bad] = (await client.history("app/a")).map(({ time }) => time);
    assert.ok(good && bad && start <= good && good < at && at <= bad && bad <= end);

    const lines = (await quorlet("history app/a")).stdout.trimEnd().split("\n");
    assert.equal(lines.length, 2);
    const time = lines[1]?.split(" ").at(-1);
    assert.equal((await quorlet(`get app/a --print-value-only --at ${time}`)).stdout, "good\n");
  });

  await t.test("unclear times and combinations are rejected", async () => {
    await assert.rejects(client.get("app/a", { at, revision }), TypeError);
    await assert.rejects(client.revert(range, { at: 5 as never }), /must be a Date or a string/);
    await assert.rejects(client.revisionAt(new Date(Number.NaN)), /must be a valid Date/);

    for (const [line, reason] of [
      ["revert --prefix=app/ --to-time=1h", /no write was recorded before that time; the earliest/],
      ["revert --prefix=app/ --to-time=2999-01-01T00:00Z", /in the future/],
      ["revert --prefix=app/ --to-time=3", /--to-time: a time must be RFC 3339/],
      ["revert --prefix=app/ --to-time=", /--to-time: a time must be RFC 3339/],
      ["revert --prefix=app/ --to-time=0s --to-revision=2", /must not be combined/],
      ["get app/a --at=0s --rev=2", /must not be combined/],
      ["export --at=0s --from-snapshot=x.db", /must not be combined/],
    ] as const) {
      const { code, stdout, stderr } = await quorlet(line);
      assert.notEqual(code, 0, line);
      assert.equal(stdout, line.startsWith("export") ? `${failedExportLine}\n` : "", line);
      assert.match(stderr, reason);
    }
  });

  await t.test("export and revert print the resolved time and revision", async () => {
    const exported = await quorlet(`export --at ${at.toJSON()}`);
    assert.match(exported.stderr, summary);
    assert.equal(exported.stdout, (await quorlet(`export --rev ${revision}`)).stdout);
    assert.equal(exported.stdout.match(/"good"/g)?.length, 2);

    assert.match((await quorlet(`revert --prefix app/ --to-time ${at.toJSON()}`)).stderr, summary);
    assert.equal(await valuesOf(client.scan(range)), "good,good");
  });

  await t.test("a history longer than one request has all its times", async () => {
    await Promise.all(Array.from({ length: timedRevisionsMax + 1 }, () => client.put("long", "")));
    const events = await client.history("long");
    assert.equal(events.filter(({ time }) => time !== undefined).length, timedRevisionsMax + 1);
  });

  await t.test("a time before the compaction is rejected", async () => {
    await client.compact(header.revision);
    const message = /has been compacted; the earliest available time is \d{4}/;
    await assert.rejects(client.get("app/a", { at }), { reason: "compacted", message });
  });

  await t.test("a lookup requires a user, but no permission beyond the read", async () => {
    const users = { root: { password: "r" }, ann: { password: "a", read: ["app/a"] } };
    await cluster.asOwner((channel) => enableTestUsers(channel, users));

    await nextSecond();
    using ann = connect(cluster.endpoints, { user: "ann", password: "a" });
    assert.equal((await ann.get("app/a", { at: "0s" }))?.text(), "good");
    assert.ok((await ann.history("app/a")).at(-1)?.time);
    await assert.rejects(ann.get("app/b", { at: "0s" }), /permission denied/);
    await assert.rejects(client.revisionAt("0s"), /user name is empty/);
  });
});

const binary = findEtcd();
const skip = binary === undefined && noEtcdReason;

test("with etcd, a time is rejected and history has no times", { skip }, async () => {
  await using etcd = await Etcd.start({
    binary: binary ?? assert.fail(),
    flags: ["--unsafe-no-fsync"],
  });
  using client = connect(etcd.endpoints);
  const quorlet = commandLine(etcd.endpoints);
  await client.put("a", "1");

  const reason = /etcd or an earlier Quorlet.*give a revision/;
  await assert.rejects(client.get("a", { at: "0s" }), reason);
  assert.match((await quorlet("revert --prefix=a --to-time=0s")).stderr, reason);
  assert.deepEqual(await quorlet("history a"), {
    code: 0,
    stdout: '2 put "1"\n',
    stderr: "The server knows no time for 1 of 1 changes.\n",
  });
});
