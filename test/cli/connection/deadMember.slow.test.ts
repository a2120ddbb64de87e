// With a login, the commands that visit each endpoint continue after one that is down.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { ownCtl } from "../testEnvironment.ts";

const cluster = await Cluster.start({ members: 1, auth: { bcryptCost: 4 } });
after(() => cluster.close());
const healthy = cluster.member(0).endpoint;
const dead = `127.0.0.1:${await freePorts(1)}`;

for (const line of ["user add root:secret", "user grant-role root root", "auth enable"]) {
  const args = [...line.split(" "), `--endpoints=${healthy}`, "--command-timeout=60s"];
  assert.equal((await ownCtl({ args })).code, 0);
}

function run(line: string, endpoints = [dead, healthy], login = "root:secret") {
  const args = [...line.split(" "), `--endpoints=${endpoints.join()}`, "--user", login];
  return ownCtl({ tool: "quorlet", args });
}

// Each command waits for the dead endpoint until its default timeout.
test("a dead endpoint", { concurrency: true }, async (t) => {
  const tests = ["endpoint status", "endpoint hashkv", "endpoint health", "defrag"].map((line) =>
    t.test(`${line} reports it and the healthy one, and fails`, async () => {
      const { code, stdout, stderr } = await run(line);

      assert.equal(code, 1, stderr);
      assert.ok(stdout.includes(healthy), stdout);
      assert.ok(stderr.includes(dead), stderr);
    }),
  );

  tests.push(
    t.test("move-leader finds the leader behind it", async () => {
      const { stdout, stderr } = await run(`move-leader ${cluster.member(0).id.toString(16)}`);
      assert.match(stdout, /^Leadership transferred/, stderr);
    }),
    t.test("top lists it if it is all that is left", async () => {
      const { stdout, stderr } = await run("top --count=1 --command-timeout=100ms", [dead]);
      assert.ok(stdout.includes(dead), stdout);
      assert.match(stderr, /no member is reachable/);
    }),
    t.test("as the only endpoint, it has the exit code of a failed connection", async () => {
      assert.equal((await run("endpoint status", [dead])).code, 2);
    }),
  );
  await Promise.all(tests);
});

test("a wrong password ends the command with one error", async () => {
  const { code, stderr } = await run("defrag", [healthy, dead], "root:wrong");

  assert.equal(code, 2);
  assert.match(stderr, /^Error: etcdserver: authentication failed[^\n]*\n$/);
});
