// Planned restarts of members in separate processes: when a member may stop, and when it is ready.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { retryTransient } from "../../support/turns.ts";
import { HostCluster } from "./hostCluster.ts";
import { LoopbackLab } from "./loopbackLab.ts";

const skip = process.platform !== "linux" && "needs Linux";

async function post(endpoint: string, method: string, fields: object): Promise<void> {
  const body = JSON.stringify(fields);
  const response = await fetch(`http://${endpoint}/v3/${method}`, { method: "POST", body });
  assert.ok(response.ok, await response.text());
}

test("a member that is asked to stop relays until the others are linked, or stop too", {
  skip,
}, async () => {
  await using lab = await LoopbackLab.start(3);
  await using cluster = new HostCluster(lab, { tickMs: 100, electionMs: 1_000 });
  const logs = (host: number, pattern: RegExp): Promise<void> =>
    retryTransient(async () => assert.match(cluster.host(host).output, pattern), `${pattern}`);
  const put = (host: number): Promise<void> =>
    retryTransient(() => post(lab.endpoint(host), "kv/put", { key: btoa("k") }), "a put");

  /** Resolves when the relay has begun to wait. */
  const stopRelay = async (relay: number, a: number, b: number) => {
    const id = (await cluster.members()).find(({ host }) => host === b)?.id.toString(16);
    await Promise.all([lab.cut(a, b), lab.cut(b, a)]);
    await retryTransient(async () => {
      const metrics = await (await fetch(`http://${lab.endpoint(a)}/metrics`)).text();
      assert.ok(metrics.includes(`{peer="${id}",state="relayed"} 1`));
    }, "the link is relayed");
    const stopped = cluster.host(relay).stop();
    await logs(relay, /delaying the shutdown/);
    return { stopped };
  };

  await cluster.begin([1, 2, 3]);
  const leader = await cluster.leader();
  const [a = 0, b = 0] = [1, 2, 3].filter((host) => host !== leader);

  const first = await stopRelay(leader, a, b);
  await Promise.all([put(a), put(b)]);
  await assert.rejects(fetch(`http://${lab.endpoint(leader)}/version`));
  assert.ok(cluster.host(leader).isRunning);

  await lab.heal();
  await first.stopped;
  assert.match(cluster.host(leader).output, /no voter needs this relay/);
  await put(a);

  await cluster.host(leader).run();
  const second = await stopRelay(leader, a, b);
  await Promise.all([second.stopped, cluster.host(a).stop(), cluster.host(b).stop()]);
  assert.match(cluster.host(leader).output, /no voter needs this relay/);
  for (const host of [a, b]) {
    assert.doesNotMatch(cluster.host(host).output, /delaying the shutdown/);
  }
});

test("a member is ready only after the initial corruption check", { skip }, async () => {
  const flags = ["--initial-corrupt-check", "--log-format=json"];
  await using cluster = await ProcessCluster.start({ members: 2, flags });

  // The check waits three seconds for the learner, but the election does not.
  const { peerUrl } = await cluster.plan();
  const learner = { peerURLs: [peerUrl], isLearner: true };
  await retryTransient(() => post(cluster.endpoint, "cluster/member/add", learner), "it is added");

  // In this order, the member has a peer even if its store lacks the latest changes at the restart.
  const status = { method: "POST", body: "{}" };
  const other = await fetch(`http://${cluster.member(1).endpoint}/v3/maintenance/status`, status);
  const ID = JSON.parse(await other.text()).header.member_id;
  await retryTransient(
    () => post(cluster.endpoint, "cluster/member/remove", { ID }),
    "it is removed",
  );

  await cluster.stop(0);
  await cluster.run(0);

  const timeOf = async (message: string): Promise<number> => {
    const pattern = new RegExp(`^\\{.*"${message}.*`);
    const match = await cluster.member(0).child.line({ pattern, timeoutMs: 30_000 });
    return Date.parse(JSON.parse(match?.[0] ?? "").ts);
  };
  const checkedMs = await timeOf("serving clients without the initial corruption check");
  assert.ok(checkedMs <= (await timeOf("ready to serve client requests")), cluster.output);
});
