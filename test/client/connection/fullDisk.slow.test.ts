// Commands and the typed client leave a real member whose disk is full.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errLeaderChanged, errNoSpace } from "../../../src/base/errors.ts";
import { dialGrpc } from "../../../src/client/connection/grpcTransport.ts";
import type { MemberConnection } from "../../../src/client/connection/memberConnection.ts";
import { dialNode } from "../../../src/client/connection/nodeSocket.ts";
import { checkMember, identify } from "../../../src/client/connection/serviceTest.ts";
import { SocketChannel } from "../../../src/client/connection/socketChannel.ts";
import type { Dial } from "../../../src/client/connection/transport.ts";
import { ProcessHold } from "../../../src/client/platform.ts";
import type { Cluster } from "../../../src/cluster/cluster.ts";
import { testCluster } from "../../../src/testing.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { startCluster } from "../../support/servers/pooledCluster.ts";
import { retryTransient } from "../../support/turns.ts";
import { watchPath } from "../fakeMember.ts";

/** Fills the disk of a follower. @returns the endpoints, beginning with that member's. */
async function fillOneDisk(cluster: Cluster): Promise<readonly string[]> {
  const leader = await cluster.leader();
  const full = cluster.members.find(({ id }) => id !== leader.id) ?? leader;
  cluster.faults.fillDisk(full.name);

  await retryTransient(async () => {
    const page = await fetch(`http://${full.endpoint}/health`);
    assert.match(await page.text(), /DISK FULL/);
  }, "the disk is full");
  return [...new Set([`${full.endpoint}`, ...cluster.endpoints])];
}

test("commands write through another endpoint if the first member's disk is full", async () => {
  await using cluster = await startCluster({ members: 3 });
  const endpoints = `--endpoints=${await fillOneDisk(cluster)}`;

  for (const args of [
    ["put", "key", "value"],
    ["lease", "grant", "60"],
    ["del", "other"],
  ]) {
    const { code, stderr } = await ownCtl({ args: [...args, endpoints, "--command-timeout=60s"] });
    assert.equal(code, 0, stderr);
  }

  assert.equal((await cluster.client().get("key"))?.version, 1);
});

test("a command reports the lack of space if no other member serves", async () => {
  await using cluster = await startCluster({ members: 1 });
  const endpoints = `--endpoints=${await fillOneDisk(cluster)}`;

  const { code, stderr } = await ownCtl({ args: ["put", "key", "value", endpoints] });

  assert.equal(code, 1);
  assert.ok(stderr.includes(errNoSpace.message), stderr);
});

test("a gRPC client that only holds a stream leaves a member whose disk is full", async (t) => {
  await using cluster = await startCluster({ members: 3 });
  const urls = (await fillOneDisk(cluster)).map((endpoint) => `http://${endpoint}`);
  const dial: Dial = (url, listener) => dialGrpc(url, listener, {});
  const channel = new SocketChannel(urls, dial);
  t.after(() => channel.close());

  // A stream that opens before any connection does is given to the first endpoint.
  const error = await new Promise((onEnd) => {
    channel.stream(watchPath, { onMessage: () => {}, onEnd }, { followsLeader: true });
  });

  assert.equal(error, errLeaderChanged);
});

for (const [name, dial] of [
  ["a WebSocket", dialNode(undefined)],
  ["gRPC", (url, listener) => dialGrpc(url, listener, {})],
] satisfies [string, Dial][]) {
  test(`over ${name}, a client without a user learns the IDs and of a full disk`, async (t) => {
    const users = { root: { password: "secret" } };
    const { cluster } = await testCluster(t, { members: 1, users });
    const connection = await new Promise<MemberConnection>((resolve) => {
      const channel = new SocketChannel([`http://${cluster.endpoints[0]}`], (url, listener) => {
        dial(url, listener);
        resolve(listener as MemberConnection);
      });
      t.after(() => channel.close());
    });
    // Probes do not keep the process alive.
    const hold = new ProcessHold();
    hold.set(true);
    t.after(() => hold.set(false));
    const root = cluster.client({ user: "root", password: "secret" });

    const usesOnlyEtcd = name === "gRPC";
    const { historyId } = await identify(connection, { timeoutMs: 60_000, usesOnlyEtcd });
    assert.equal(historyId, await root.historyId());
    assert.equal((await checkMember(connection)).verdict, "unknown");

    cluster.faults.fillDisk(0);

    await retryTransient(async () => {
      assert.equal((await checkMember(connection)).cause, "disk full");
    }, "the member reports its disk");
  });
}
