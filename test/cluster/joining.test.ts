// A member's identity comes from its data directory or, for a newly added member, from its peers.
// A lagging peer may not list it yet.
import assert from "node:assert/strict";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { createServer, type Server, type ServerResponse } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { StartError } from "../../src/base/startError.ts";
import { type MemberSeed, seedCluster, seedMembers } from "../../src/cluster/identity.ts";
import { type PlannedMember, planMember, type WantedMember } from "../../src/cluster/joining.ts";
import { claimDataDir } from "../../src/storage/directory/claim.ts";
import type { DataMarker } from "../../src/storage/directory/markerFile.ts";

const newcomer = "http://127.0.0.1:9";
const member = (id: string, peerUrl: string, name = "") => ({
  id,
  name,
  peerUrls: [peerUrl],
  isLearner: false,
});

const old = JSON.stringify({ clusterId: "c", members: [member("1", "http://127.0.0.1:1", "m1")] });
const current = JSON.stringify({ clusterId: "c", members: [member("4", newcomer)] });

/** Plans `m4` against servers that respond to the member list request. */
async function planBeside(
  responses: readonly ((response: ServerResponse) => void)[],
): Promise<bigint> {
  const folder = tempDir();
  const servers: Server[] = [];
  try {
    const members = [{ name: "m4", peerUrls: [newcomer] }];
    for (const answer of responses) {
      const server = createServer((_request, response) => answer(response));
      servers.push(server);
      server.listen(0, "127.0.0.1");
      await once(server, "listening");
      const address = server.address();
      assert.ok(address !== null && typeof address === "object");
      const peerUrls = [`http://127.0.0.1:${address.port}`];
      members.push({ name: `m${members.length}`, peerUrls });
    }

    const dataDir = join(folder, "data");
    const planned = await planMember({
      name: "m4",
      peerUrls: [newcomer],
      members,
      token: "t",
      dataDir,
      initialState: "existing",
    });
    return planned.self.id;
  } finally {
    for (const server of servers) server.close();
    rmSync(folder, { recursive: true, force: true });
  }
}

test("a joining member uses the peer that lists it, even if a lagging peer responds first", async () => {
  const late: ServerResponse[] = [];
  let hasOldResponded = false;
  // The second responds after the first.
  const goOn = (): void => {
    if (hasOldResponded) {
      for (const response of late.splice(0)) response.end(current);
    }
  };

  const id = await planBeside([
    (response) => {
      response.on("finish", () => {
        hasOldResponded = true;
        goOn();
      });
      response.end(old);
    },
    (response) => {
      late.push(response);
      goOn();
    },
  ]);

  assert.equal(id, 4n);
});

test("joining fails with an error if no peer lists the member", async () => {
  const answer = (response: ServerResponse): void => void response.end(old);
  await assert.rejects(planBeside([answer, answer]), (error: unknown) => {
    assert.ok(error instanceof StartError);
    assert.match(error.message, /add the member first/);
    return true;
  });
});

const url = (host: string): string => `http://${host}:2380`;
const three = ["n1", "n2", "n3"].map((name) => ({ name, peerUrls: [url(name)] }));
const first = seedMembers(three, "first");
const [n1, ...others] = first.members;
assert.ok(n1);
/** As its first start wrote it, and as release 0.1.0 does. */
const earlier: DataMarker = { clusterId: first.clusterId, members: [n1] };
const marker: DataMarker = { ...earlier, peers: first.members };

/** Plans a start on a directory that is in use. */
async function planAgain(
  found: DataMarker,
  flags: Partial<WantedMember> = {},
): Promise<PlannedMember> {
  const dataDir = tempDir();
  await (await claimDataDir(dataDir, found)).release();
  const same = { name: "n1", peerUrls: [url("n1")], members: three, token: "first" };
  return await planMember({ ...same, dataDir, initialState: "new", ...flags });
}

test("an existing data directory determines the member's identity, regardless of flags", async () => {
  const four = [...three, { name: "n4", peerUrls: [url("n4")] }];
  const moved = [{ name: "n1", peerUrls: [url("moved")] }, ...three.slice(1)];
  const rows: readonly { reason: string; flags: Partial<WantedMember>; isWarned: boolean }[] = [
    { reason: "the same", flags: {}, isWarned: false },
    { reason: "another state", flags: { initialState: "existing" }, isWarned: false },
    { reason: "nothing", flags: { members: [] }, isWarned: false },
    { reason: "another token", flags: { token: "second" }, isWarned: true },
    { reason: "one more", flags: { members: four, initialState: "existing" }, isWarned: true },
    { reason: "moved", flags: { members: moved, peerUrls: [url("moved")] }, isWarned: true },
  ];

  for (const { reason, flags, isWarned } of rows) {
    const { seed, self, warning } = await planAgain(marker, flags);
    assert.equal(seed.clusterId, first.clusterId, reason);
    assert.equal(self.id, n1.id, reason);
    assert.deepEqual(seed.members, [...others, self], reason);
    assert.equal(warning !== undefined, isWarned, reason);

    const old = await planAgain(earlier, flags);
    assert.equal(old.seed.clusterId, first.clusterId, `${reason}, earlier`);
    assert.deepEqual(old.self, self, `${reason}, earlier`);
    assert.equal(old.warning !== undefined, isWarned, `${reason}, earlier`);
  }
});

test("a restarted member takes its newly configured name, as in etcd", async () => {
  const { self } = await planAgain(marker, { name: "pod-7", members: [] });
  assert.deepEqual(self, { ...n1, name: "pod-7" });
});

test("a dev directory can be served by a single member only if it has one member", async () => {
  const members: readonly MemberSeed[] = seedCluster(3, "dev").members;
  const [m1, ...rest] = members;
  assert.ok(m1);
  const clusterId = 7n;

  const { self } = await planAgain({
    clusterId,
    members: [m1, ...rest.map((member) => ({ ...member, removed: true }))],
  });
  assert.equal(self.id, m1.id);

  await assert.rejects(planAgain({ clusterId, members }), (error: unknown) => {
    assert.ok(error instanceof StartError);
    assert.match(
      error.message,
      /holds the members m1, m2, m3: start them with quorlet dev --data-dir \S+$/,
    );
    return true;
  });
});
