// What top shows: more of Quorlet than of etcd, and members that cannot read.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemberStatus } from "../../../src/admin/top/member.ts";
import { parseSamples, Trend } from "../../../src/admin/top/samples.ts";
import { loadLines } from "../../../src/cli/top/loadScreen.ts";
import { type Row, screenLines } from "../../../src/cli/top/screen.ts";
import { mergeLoad, noLoad } from "../../../src/protocol/inspect/loadReport.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { retryTransient } from "../../support/turns.ts";
import { ownCtl } from "../testEnvironment.ts";

test("top shows a learner, and a member without a quorum", async () => {
  await using cluster = await Cluster.start({ members: 2 });
  await cluster.addMember({ learner: true });
  const args = ["top", "--count=1", "--command-timeout=1s", `--endpoints=${cluster.endpoints[0]}`];
  const shows = (text: RegExp): Promise<void> =>
    retryTransient(
      async () => assert.match((await ownCtl({ tool: "quorlet", args })).stdout, text),
      `${text}`,
    );

  await shows(/ learner .*\nENDPOINT .* BATCH +WAITING +LOOP/s);
  await shows(/ leader +0\.\d+\.\d+ /);

  await cluster.members[1]?.kill();
  await shows(new RegExp(`${cluster.endpoints[0]} +\\w+ +(leader|follower) .*cannot read: `, "s"));
});

test("top computes rates and means between two samples", () => {
  const before = parseSamples('a{b="1"} 5\na{b="} 2"} 5\nh_sum 1\nh_count 1\nback 9\n', 1_000);
  const now = parseSamples(
    '# a 7\na{b="1"} 1e+01\na{b="} 2"} 20\nh_sum 13\nh_count 4\nback 1\n',
    3_000,
  );

  const trend = new Trend({ now, before });

  assert.equal(trend.perSec("a"), 10);
  assert.equal(trend.value('a{b="1"}'), 10);
  assert.equal(trend.mean("h"), 4);
  assert.equal(trend.perSec("back"), Number.NaN);
  assert.equal(trend.value("none"), Number.NaN);
});

test("top escapes terminal control characters in keys", () => {
  const prefixes = [{ prefix: "a\x1b[2J\n/", perSec: 1 }];
  assert.equal(
    screenLines({ rows: [], alarms: [], prefixes }, "").at(-1),
    "     1.0  a\\x1b[2J\\n/",
  );
});

const idleStatus = {
  id: 1n,
  role: "follower",
  version: "",
  term: 1,
  index: 1,
  applied: 1,
  revision: 1,
  sizeBytes: 0,
  usedBytes: 0,
  readMs: 0,
  errors: [] as readonly string[],
  slowedClients: [] as MemberStatus["slowedClients"],
};

test("top names the members whose load is missing", () => {
  const samples = parseSamples("", 0);
  const rowOf = (endpoint: string, load: object | undefined): Row => ({
    endpoint,
    status: { ...idleStatus, endpoint, samples, load } as MemberStatus,
    trend: new Trend({ now: samples, before: undefined }),
  });
  const load = mergeLoad([]);
  const rows = [rowOf("new:1", load), rowOf("old:1", undefined)];

  const lines = screenLines({ rows, alarms: [], load, prefixes: undefined }, "");

  assert.deepEqual(
    lines.filter((line) => line.includes("include")),
    ["The load below does not include old:1."],
  );
});

test("the load tables fit the terminal, and escape the names of keys and users", () => {
  const name = `\x1b[2J${"n".repeat(200)}`;
  const keys = { from: name, to: undefined };
  const many = <Row>(row: Row): readonly Row[] => Array.from({ length: 20 }, () => row);
  const slow = { method: "KV/Put", durationMs: 1, bytes: 1, ageMs: 1, error: name };
  const load = {
    clients: many({ ...noLoad, client: name }),
    prefixes: many({ ...noLoad, prefix: name }),
    slowest: many({ ...slow, member: "1", client: "a:1", keys }),
    lagging: [{ member: "1", client: name, keys, revisionsBehind: 1, isBlocked: true }],
    isRoot: true,
    hasAllLeases: true,
  };

  const lines = loadLines(load, { width: 80, height: 20 });

  assert.equal(lines.length, 20);
  assert.ok(lines.every((line) => line.length <= 80 && !line.includes("\x1b")));
});
