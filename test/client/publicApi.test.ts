// The reference covers every public method, and the names of release 0.2.0 still work.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { clusterOptions } from "../../src/cluster/clusterOptions.ts";
import {
  CompactedError,
  type ConnectionEvent,
  KeyValue,
  type MemberNotice,
  op,
  Pair,
} from "../../src/quorlet.ts";
import { testCluster } from "../../src/testing.ts";
import { projectRoot } from "../support/paths.ts";

const read = (path: string): string => readFileSync(join(projectRoot, "src", path), "utf8");

/** Each public type with its source file. The reference calls an instance by the lowercase name. */
const types: readonly [type: string, file: string, instance?: string][] = [
  ["Client", "client/client"],
  ["KeyClient", "client/keyClient", "client"],
  ["CoordinationClient", "client/coordinationClient", "client"],
  ["KeyValue", "client/kv/results", "pair"],
  ["Txn", "client/kv/txn"],
  ["Transaction", "client/transaction/transaction", "tx"],
  ["Watch", "client/watch/watch"],
  ["Maintenance", "client/maintenance"],
  ["Lease", "client/concurrency/lease"],
  ["Lock", "client/concurrency/lock"],
  ["Election", "client/concurrency/election"],
  ["Leadership", "client/concurrency/election"],
  ["Registration", "client/helpers/registration"],
  ["LeaderLoop", "client/helpers/leaderLoop", "loop"],
  ["LiveView", "client/helpers/liveView", "view"],
  ["Cluster", "cluster/cluster"],
  ["MemberHandle", "cluster/clusterOptions", "member"],
  ["Faults", "cluster/faults/faults"],
  ["ClientProxy", "cluster/faults/clientProxy", "proxy"],
  ["ClusterClock", "cluster/clusterClock", "clock"],
  ["KeySpace", "cluster/testing/keySpace", "space"],
  ["TestCluster", "cluster/testing/testCluster", "run"],
  ["Fault", "cluster/testing/namedFaults"],
];

const method = /(\/\*\*(?:(?!\*\/).)*\*\/)?\n {2}(?:private |static |async |\*)*(get )?(\w+)[(<]/gs;

test("every public method is in the reference, and those of Client and Cluster have examples", async () => {
  const reference = ["client-api", "admin-api", "cluster-api"]
    .map((page) => read(`docs/reference/${page}.md`))
    .join("");
  const optionsSource = read("cluster/clusterOptions.ts");
  const publicOptions = Object.keys(clusterOptions).filter(
    (name) => !optionsSource.includes(`@internal */\n  readonly ${name}?`),
  );
  const testingNames = Object.keys(await import("../../src/testing.ts"));
  const expected = [
    ...Object.keys(op).map((name) => `op.${name}`),
    ...[...publicOptions, ...testingNames].map((name) => `[\` .]${name}`),
  ];

  for (const [type, file, instance = type] of types) {
    const body = new RegExp(`^export (class|abstract class|interface) ${type}[ <].*?^}`, "ms").exec(
      read(`${file}.ts`),
    );
    const methods = [...(body?.[0] ?? "").matchAll(method)];
    assert.ok(methods.length > 0, type);
    for (const [, comment = "", getter, name] of methods) {
      if (name === "constructor" || /@internal|@deprecated/.test(comment)) continue;
      // Editors do not show the implementation that follows the overloads of a method.
      if (comment === "" && expected.includes(`${instance}.${name}`)) continue;
      expected.push(`${instance}.${name}`);
      if (!getter && /Client$|^Cluster$/.test(type)) assert.match(comment, /@example/, name);
    }
  }

  assert.deepEqual(
    expected.filter((name) => !new RegExp(`${name.replace(".", "\\.")}\\b`, "i").test(reference)),
    [],
  );
});

test("the names of release 0.2.0 are aliases of the current ones", async (t) => {
  assert.equal(Pair, KeyValue);
  const { floor, compactRevision } = new CompactedError(7);
  assert.deepEqual({ floor, compactRevision }, { floor: 7, compactRevision: 7 });

  const notices: MemberNotice[] = [];
  const run = await testCluster(t, { onMember: (notice) => notices.push(notice) });
  const client = run.client();
  const { value: batch } = await client.follow("k").next();
  assert.equal(batch?.isWhole, true);
  assert.equal(batch?.isSnapshot, true);

  const { faults } = run.cluster;
  const lease = await client.lease({ ttl: 60 });
  const spies = [
    t.mock.method(faults, "partition", () => {}),
    t.mock.method(faults, "heal"),
    t.mock.method(lease, "stopKeepAlive"),
  ];

  faults.cut("m1", "m2", "oneWay");
  faults.mend();
  lease.letGo();

  assert.deepEqual(
    spies.map(({ mock }) => mock.calls[0]?.arguments),
    [["m1", "m2", "oneWay"], [], []],
  );

  const events: ConnectionEvent[] = [];
  client.on("connection", (event) => events.push(event));
  await (await run.harm("allDie")).mend();

  assert.equal(typeof events[0]?.reason, "string");
  assert.equal(events[0]?.why, events[0]?.reason);
  assert.ok(notices[0]?.reason);
  assert.equal(notices[0].why, notices[0].reason);
});
