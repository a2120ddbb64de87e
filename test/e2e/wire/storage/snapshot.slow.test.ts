// Members on real threads and files, with compacted logs. One that was down or lost its disk
// receives a snapshot while writes continue, and reaches the same state.
import assert from "node:assert/strict";
import { test } from "node:test";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { Cluster, type ClusterOptions, type MemberHandle } from "../../../../src/quorlet.ts";
import type { StoreEngine } from "../../../../src/storage/engineNames.ts";
import { engines, onEachEngine } from "../../../storage/lmdb/storeFixture.ts";
import { AckedLoad } from "../../../support/ackedLoad.ts";
import { KvClient } from "../../../support/clients/kvClient.ts";
import { retryTransient } from "../../../support/turns.ts";

const options: ClusterOptions = {
  members: 3,
  timing: { tickMs: 20, electionTicks: 50, heartbeatTicks: 1 },
  snapshotEntries: 12,
  catchUpEntries: 6,
};
/** A snapshot of some chunks. */
const valueBytes = 16_384;

interface Fixture {
  readonly cluster: Cluster;
  readonly leader: MemberHandle;
  readonly followers: readonly [MemberHandle, MemberHandle];
}

async function play(
  more: ClusterOptions,
  fixture: (cast: Fixture) => Promise<void>,
): Promise<void> {
  await using cluster = await Cluster.start({ ...options, ...more });
  const leader = cluster.members.find(({ role }) => role === "leader");
  const [one, two] = cluster.members.filter(({ name }) => name !== leader?.name);
  assert.ok(leader && one && two);
  await fixture({ cluster, leader, followers: [one, two] });
}

async function onDisk(
  storeEngine: StoreEngine,
  fixture: (cast: Fixture) => Promise<void>,
): Promise<void> {
  const dataDir = tempDir();
  await play({ dataDir, storeEngine }, fixture);
}

/** Writes one after the other, far beyond what the logs keep: each is an entry of its own. */
async function writeEntries(member: MemberHandle, count: number): Promise<void> {
  const client = new KvClient(member.endpoint);
  for (let i = 0; i < count; i++) await client.put(`bulk${i}`, `${i}`.padEnd(valueBytes, "."));
  client.close();
}

/** Asks the member itself, without the others, until it holds what they held. */
async function untilCaughtUp(member: MemberHandle, revision: number): Promise<void> {
  const client = new KvClient(member.endpoint);
  await retryTransient(() => client.hash(revision), `${member.name} catches up`);
  client.close();
}

async function revisionOf(member: MemberHandle): Promise<number> {
  const client = new KvClient(member.endpoint);
  const revision = await client.revision();
  client.close();
  return revision;
}

/** Runs `act` while acknowledged writes go on through `members`; then all must agree. */
async function underLoad(
  { cluster }: Fixture,
  members: readonly MemberHandle[],
  act: () => Promise<void>,
): Promise<void> {
  const load = new AckedLoad();
  let isOver = false;
  const writing = load.write(
    members.map(({ endpoint }) => endpoint),
    () => !isOver,
  );

  try {
    await act();
  } finally {
    isOver = true;
    await writing;
  }

  assert.ok(load.ackedCount > 0);
  await load.verify(cluster.members.map(({ endpoint }) => endpoint));
}

for (const { where, run } of [
  ...engines.map((engine) => ({
    where: `on disk by ${engine}`,
    run: (fixture: (cast: Fixture) => Promise<void>) => onDisk(engine, fixture),
  })),
  {
    where: "in memory, where its store is lost with it",
    run: (fixture: (cast: Fixture) => Promise<void>) => play({}, fixture),
  },
]) {
  test(`a member that is behind the compacted log catches up from a snapshot under load, ${where}`, () =>
    run(async (fixture) => {
      const { leader, followers } = fixture;
      const [away, other] = followers;
      await writeEntries(leader, 30);
      await away.kill();
      await writeEntries(leader, 80);

      await underLoad(fixture, [leader, other], async () => {
        const revision = await revisionOf(leader);
        await away.restart();
        await untilCaughtUp(away, revision);
      });
    }));
}

onEachEngine(
  "a new leader resends a snapshot whose sender was killed during the transfer",
  (engine) =>
    onDisk(engine, async (fixture) => {
      const { leader, followers } = fixture;
      const [away, other] = followers;
      await away.kill();
      await writeEntries(leader, 80);
      const revision = await revisionOf(leader);

      await away.restart();
      await leader.kill();
      await untilCaughtUp(away, revision);

      await leader.restart();
      await underLoad(fixture, [other, away], () => untilCaughtUp(leader, revision));
    }),
);

onEachEngine(
  "a member that is killed repeatedly during snapshot transfers still catches up",
  (engine) =>
    onDisk(engine, async (fixture) => {
      const { leader, followers } = fixture;
      const [away, other] = followers;
      await away.kill();
      await writeEntries(leader, 80);
      const revision = await revisionOf(leader);

      await underLoad(fixture, [leader, other], async () => {
        for (let i = 0; i < 2; i++) {
          await away.restart();
          await away.kill();
        }
        await away.restart();
        await untilCaughtUp(away, revision);
      });
    }),
);
