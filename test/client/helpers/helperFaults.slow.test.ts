// Registrations, leader loops and live views during faults.
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, describe, test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { errMessageTooLarge, errNoSpace, errResponseBacklog } from "../../../src/base/errors.ts";
import { isPermanent } from "../../../src/client/helpers/backgroundTask.ts";
import { type Client, Cluster, connect, type LeaderTerm, op } from "../../../src/quorlet.ts";
import { errTooManyStreams } from "../../../src/server/grpc/errors.ts";
import { type FaultName, type TestCluster, testCluster } from "../../../src/testing.ts";
import { retryTransient, turnsUntil } from "../../support/turns.ts";

/** Starts all three helpers. The registration is visible in the view. */
async function startService(
  client: Client,
  name: string,
  { errors = [], ttl = 10 }: { errors?: string[]; ttl?: number } = {},
) {
  const onError = ({ message }: Error): void => void errors.push(`${name}: ${message}`);
  const terms: LeaderTerm[] = [];
  const lead = async (term: LeaderTerm): Promise<void> => {
    terms.push(term);
    await once(term.signal, "abort");
  };
  const loop = client.election("leader").lead(name, lead, { ttl, onError });
  const [view, registration] = await Promise.all([
    client.view("hosts/", { onError }),
    client.register(`hosts/${name}`, "up", { ttl, onError }),
  ]);

  const close = async (): Promise<void> => {
    await Promise.all([loop.close(), view.close(), registration.close()]);
  };
  /** Waits until the view has these contents and a fenced write of this service succeeds. */
  const leadsWith = (hosts: Readonly<Record<string, string>>): Promise<void> =>
    retryTransient(async () => {
      assert.deepEqual(Object.fromEntries(view), hosts);
      assert.ok(view.isConnected && registration.isRegistered && loop.isLeader);
      const { held } = terms.at(-1) ?? assert.fail();
      assert.ok((await client.txn().if(held).then(op.put("result", name)).commit()).succeeded);
    }, `${name} leads`);

  return { loop, view, registration, terms, leadsWith, close, [Symbol.asyncDispose]: close };
}

/** Whether writes succeed during each fault. The type makes a new fault appear here. */
const allowsWrites: Readonly<Record<FaultName, boolean>> = {
  leaderCrash: true,
  leaderPause: true,
  leaderPartition: true,
  leaderFlap: true,
  slowNetwork: true,
  slowDisk: true,
  hungDisk: false,
  fullDisk: false,
  clusterCrash: false,
  leaseExpiry: true,
  compaction: true,
};

describe("the helpers continue, and new ones start, despite the fault", () => {
  let run: TestCluster;
  before(async () => {
    run = await testCluster(undefined, { members: 3 });
  });
  after(() => run.close());

  for (const name of Object.keys(allowsWrites) as FaultName[]) {
    test(name, async () => {
      using client = run.client().namespace(`${name}/`);
      const errors: string[] = [];
      await using old = await startService(client, "old", { errors });
      await old.leadsWith({ old: "up" });

      await using fault = await run.injectFault(name);
      const updated = old.registration.update("changed");
      const starting = startService(client, "new", { errors });
      if (!allowsWrites[name]) {
        const isReported = (who: string): boolean => errors.some((text) => text.startsWith(who));
        await turnsUntil(() => isReported("old") && isReported("new"), "errors are reported");
        if (name === "clusterCrash") assert.ok(!old.view.isConnected);
        await fault.heal();
      }

      await updated;
      await using next = await starting;
      await turnsUntil(() => old.view.get("old") === "changed" && old.view.has("new"), "changes");

      await old.close();
      await next.leadsWith({ new: "up" });
      await fault.heal();

      for (const { held, signal } of old.terms) {
        const { succeeded } = await client.txn().if(held).commit({ retryForMs: 60_000 });
        assert.equal(signal.aborted, true);
        assert.equal(succeeded, false);
      }
    });
  }
});

test("isolated helpers say so, and recover although their history is compacted", async (t) => {
  const run = await testCluster(t, { tls: "self-signed", users: {} });
  const proxy = await run.proxy();
  const other = run.client();
  await other.put("hosts/gone", "up");
  await other.put("hosts/same", "up");
  const errors: string[] = [];
  await using service = await startService(proxy.client(), "a", { errors, ttl: 2 });
  const { view, loop, registration } = service;
  await service.leadsWith({ a: "up", gone: "up", same: "up" });

  const changed: string[] = [];
  const connections: boolean[] = [];
  view.on("change", (changes) => changed.push(...changes.map(({ key }) => key)));
  view.on("connection", (isConnected) => connections.push(isConnected));

  await proxy.isolate();
  await turnsUntil(() => !(view.isConnected || loop.isLeader || registration.isRegistered), "loss");
  assert.ok(errors.includes("a: the member does not respond"), errors.join());
  assert.equal(view.get("gone"), "up");

  await other.delete("hosts/gone");
  await other.put("hosts/added", "up");
  await run.injectFault("compaction");
  await proxy.heal();

  await service.leadsWith({ a: "up", added: "up", same: "up" });
  assert.deepEqual(changed.filter((key) => key !== "a").toSorted(), ["added", "gone"]);
  assert.equal(connections[0], false);
  assert.equal(connections.at(-1), true);
});

test("a registration recognizes its own write after a lost response", async (t) => {
  const run = await testCluster(t);
  const proxy = await run.proxy();

  await proxy.loseResponse();
  await using registration = await proxy.client().register("k", "v");

  const pair = await run.client().get("k");
  assert.equal(proxy.lostResponses, 1);
  assert.equal(pair?.modRevision, registration.revision);
  assert.equal(pair?.version, 1);
});

test("the helpers recover when the cluster returns with other data and lower revisions", async () => {
  const options = { members: 1, clientPorts: await freePorts(1) };
  await using first = await Cluster.start(options);
  using client = connect(first.endpoints);
  for (let i = 0; i < 20; i++) await first.client().put("hosts/lost", "up");
  await using service = await startService(client, "a", { ttl: 2 });
  await service.leadsWith({ a: "up", lost: "up" });

  await first.close();
  await using second = await Cluster.start(options);
  await second.client().put("hosts/found", "up");

  await service.leadsWith({ a: "up", found: "up" });
  await service.close();
});

test("a full disk and an overloaded member are temporary, and an oversized request is not", () => {
  assert.equal(isPermanent(errNoSpace), false);
  assert.equal(isPermanent(errResponseBacklog), false);
  assert.equal(isPermanent(errTooManyStreams), false);
  assert.equal(isPermanent(errMessageTooLarge(2, 1)), true);
});

test("the helpers need only their own keys, and stop when a permission is denied", async (t) => {
  const users = { ann: { password: "secret", write: ["ann/"], read: ["ann/", "shared/"] } };
  const run = await testCluster(t, { users });
  const client = run.client({ user: "ann", password: "secret" });

  await using service = await startService(client.namespace("ann/"), "a");
  await service.leadsWith({ a: "up" });

  const leases = await run.client().leases();
  await assert.rejects(client.view("secret/"), /permission denied/);
  await assert.rejects(client.register("shared/k", ""), /permission denied/);
  const loop = client.election("shared/e").lead("", () => assert.fail("it must not lead"));
  await assert.rejects(loop.done, /permission denied/);
  assert.deepEqual(new Set(await run.client().leases()), new Set(leases));
});
