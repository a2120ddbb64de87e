// Three teams with stock clients share a cluster. One floods its prefix, and the others do not
// notice.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MessageChannel } from "node:worker_threads";
import { Etcd3 } from "etcd3";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { testCluster } from "../../../src/testing.ts";
import { retryTransient } from "../../support/turns.ts";

const teams = ["a", "b", "c"];
const writersPerMember = 8;
/**
 * If a renewal is answered after the lock's release, etcd3 leaves a timer that delays the exit this
 * long.
 */
const lockTtlSec = 30;

test("a team that floods its prefix during failovers causes no error for the others", async (t) => {
  const kit = await testCluster(t, {
    members: 3,
    dataDir: tempDir(),
    auth: { bcryptCost: 4 },
    users: Object.fromEntries(
      teams.map((team) => [team, { password: team, read: [`/${team}/`], write: [`/${team}/`] }]),
    ),
    config: { "storage-quota": "1MiB" },
    prefixQuotas: {
      "/a/": { bytes: "600kB" },
      "/b/": { bytes: "150kB" },
      "/c/": { bytes: "150kB" },
    },
  });

  // A test cluster does not keep the process running.
  const { port1 } = new MessageChannel();
  port1.ref();
  t.after(() => port1.close());

  const { cluster } = kit;
  const root = kit.client();
  const login = (team: string, host: string): Etcd3 => {
    const client = new Etcd3({ hosts: host, auth: { username: team, password: team } });
    t.after(() => client.close());
    return client;
  };
  const history: { team: string; revision: string; value: string }[] = [];

  /**
   * The other teams use the two members that survive, since a crash fails the calls of any client.
   */
  async function flood(keyOf: (n: number) => string, value: string): Promise<void> {
    const leader = await cluster.leader();
    const followers = cluster.members.filter(({ name }) => name !== leader.name);
    const bystanders = followers.map(({ endpoint }, at) => {
      const team = teams[at + 1] ?? "";
      return { team, client: login(team, endpoint) };
    });
    const work = async (): Promise<void> => {
      for (const { team, client } of bystanders) {
        const text = `${history.length}`;
        const { header } = await client.put(`/${team}/key`).value(text);
        history.push({ team, revision: header.revision, value: text });
        await client
          .lock(`/${team}/lock`)
          .ttl(lockTtlSec)
          .do(() => {});
      }
    };
    await work();

    let sent = 0;
    let rejections = 0;
    let failover: Promise<unknown> | undefined;
    const writers = cluster.members.flatMap(({ name, endpoint }) => {
      const client = login("a", endpoint);
      return Array.from({ length: writersPerMember }, async () => {
        while (rejections < 100) {
          if (++sent === 200) failover = leader.kill().then(() => work());
          try {
            await client.put(keyOf(sent)).value(value);
          } catch (error) {
            if (/quota exceeded for prefix "\/a\/"/.test(`${error}`)) rejections++;
            else if (name === leader.name && failover) return;
            // The client stops trying a host for a while after several errors.
            else if (/circuit breaker/i.test(`${error}`)) rejections++;
            else throw error;
          }
        }
      });
    });
    await Promise.all(writers);
    await failover;
    await work();
    await leader.restart();

    const [quota] = await root.quotas.list({ retryForMs: 60_000 });
    assert.ok(
      quota && quota.usedBytes <= 600_000 && quota.usedBytes > 595_000,
      JSON.stringify(quota),
    );
    assert.deepEqual(await root.maintenance.alarms({ retryForMs: 60_000 }), []);
    for (const { team, revision, value: expected } of history.splice(0)) {
      const client = bystanders.find((one) => one.team === team)?.client;
      assert.equal(await client?.get(`/${team}/key`).revision(revision).string(), expected);
    }
  }

  // Tiny keys have the most overhead in the store.
  await flood((n) => `/a/${n}`, "");

  await root.delete({ prefix: "/a/" });
  await root.compact((await root.put("/mark", "")).header.revision, { physical: true });
  await retryTransient(
    async () => assert.equal((await root.quotas.list())[0]?.usedBytes, 0),
    "the count",
  );

  await flood(() => "/a/hot", "x".repeat(1_000));
});
