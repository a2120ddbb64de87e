// A voter may lose its disk before its log ID is committed, and all its peers may restart before it
// returns. It still must not vote again.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as wait } from "node:timers/promises";
import { WebSocket } from "ws";
import { seedMembers } from "../../../../src/cluster/identity.ts";
import { handshakeHeaders, peerPath } from "../../../../src/server/transport/handshake.ts";
import { MemberProcesses } from "../../../support/servers/memberProcesses.ts";

const waitMsMax = 60_000;
const retryMs = 50;
const token = "mesh-test";

/** The HTTP status of an upgrade request; 101 if it was accepted. */
async function introduce(url: string, headers: Record<string, string>): Promise<number> {
  const endMs = performance.now() + waitMsMax;
  for (;;) {
    const status = await upgrade(url, headers);
    // The member is not listening yet, or is starting.
    if (status !== 0 && status !== 503) return status;
    assert.ok(performance.now() < endMs, `${url} answers`);
    await wait(retryMs);
  }
}

function upgrade(url: string, headers: Record<string, string>): Promise<number> {
  const socket = new WebSocket(`${url}${peerPath}`, { headers });
  return new Promise((resolve) => {
    socket.on("error", () => resolve(0));
    socket.on("open", () => {
      resolve(101);
      socket.terminate();
    });
    socket.on("unexpected-response", (_request, response) => {
      resolve(response.statusCode ?? 0);
      socket.terminate();
    });
  });
}

test("a voter with a replaced log is detected from the stored log ID", async () => {
  await using cluster = await MemberProcesses.unstarted(3);
  const seeds = cluster.names.map((name, i) => ({ name, peerUrls: [cluster.peerUrl(i)] }));
  const { clusterId, members } = seedMembers(seeds, token);
  const [one, , three] = members;
  assert.ok(one && three);
  const asThree = (logId: number) => handshakeHeaders({ clusterId, id: three.id, logId }, one.id);
  // One member of three cannot commit, so no log contains a log ID entry.
  const start = () => cluster.spawn({ name: "m1", dataDir: cluster.dataDir("m1"), token });
  const known = 101;
  const url = cluster.peerUrl(0);
  const first = start();
  assert.equal(await introduce(url, asThree(7)), known, "its first log");
  assert.equal(await introduce(url, asThree(8)), 409, "another one");
  await first.kill9();
  start();
  assert.equal(await introduce(url, asThree(8)), 409, "another one, after a restart");
  assert.equal(await introduce(url, asThree(7)), known, "its first log still");
});
