// --leader-priority and --read-replica in real processes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Child } from "../../../../bench/harness/child.ts";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { ownCtl } from "../../../cli/testEnvironment.ts";
import { serverEntry } from "../../../support/paths.ts";
import { retryTransient } from "../../../support/turns.ts";

test("a read replica serves clients as a learner, and leads by priority once promoted", async () => {
  await using cluster = await ProcessCluster.start({
    members: 1,
    flags: ["--promote-learners", "--heartbeat-interval=50", "--election-timeout=500"],
    env: (at) => (at === 1 ? { ETCD_READ_REPLICA: "true", ETCD_LEADER_PRIORITY: "1" } : {}),
  });
  const ctl = async (at: number, line: string): Promise<string> => {
    const { stdout, stderr } = await ownCtl({
      tool: "quorlet",
      args: [`--endpoints=${cluster.endpoints[at]}`, ...line.split(" ")],
    });
    return stdout + stderr;
  };

  const replica = await cluster.plan();
  const id = /Member +(\w+) added/.exec(
    await ctl(0, `member add ${replica.name} --learner --peer-urls=${replica.peerUrl}`),
  )?.[1];
  await replica.run();

  assert.equal(await ctl(1, "put a 1"), "OK\n");
  assert.equal(await ctl(0, "put a 2"), "OK\n");
  assert.equal(await ctl(1, "get a"), "a\n2\n");
  assert.equal(await ctl(1, "lock l echo held"), "held\n");

  const lease = (await ctl(1, "lease grant 60")).split(" ")[1];
  assert.match(await ctl(1, `lease keep-alive --once ${lease}`), /TTL\(60\)/);

  const args = [serverEntry, "watch", "a", "--rev=3", `--endpoints=${cluster.endpoints[1]}`];
  const watch = new Child({ command: process.execPath, args });
  await watch.line({ pattern: /^2$/, timeoutMs: 30_000 }).finally(() => watch.kill9());

  assert.equal((await fetch(`http://${cluster.endpoints[1]}/readyz/non_learner`)).status, 200);
  assert.match(await ctl(1, "member list"), /m2, .*true/);

  await retryTransient(
    async () => assert.match(await ctl(0, `member promote ${id}`), /promoted/),
    "promotion",
  );
  await retryTransient(async () => assert.match(await ctl(1, "doctor"), /m2 +leader/), "transfer");
});
