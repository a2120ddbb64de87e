// Random writes, compactions and crashes of members and of the backup, followed by random restores.
// Then the same with clusters that are emptied, copied and restored, and a clock that steps.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { cpSync, rmSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { Child } from "../../bench/harness/child.ts";
import { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { type Program, quorlet as quorletProgram } from "../../bench/harness/programs.ts";
import { systemRuntime } from "../../src/backup/clocks.ts";
import { recoverablePeriods } from "../../src/backup/restorePoint.ts";
import { EtcdError } from "../../src/base/errors.ts";
import { Prng } from "../../src/base/prng.ts";
import { type Client, connect, op } from "../../src/quorlet.ts";
import { scaled } from "../support/scale.ts";
import { Etcd, findEtcd, noEtcdReason } from "../support/servers/etcd.ts";
import { retryTransient } from "../support/turns.ts";
import { quorlet, readRestored, servedKeys, TestBackup } from "./support.ts";
import { startRunner } from "./testRunner.ts";

const seed = Number(process.env.QUORLET_SEED ?? randomInt(2 ** 31));
const rounds = scaled(4);
const writesPerRound = 30;
const restores = scaled(10);
const etcd = findEtcd();

class Workload {
  readonly #client: Client;
  readonly #random: Prng;
  readonly #leases: bigint[] = [];
  /** What the cluster served at each revision. */
  readonly served = new Map<number, string[]>();

  constructor(client: Client, random: Prng) {
    this.#client = client;
    this.#random = random;
  }

  async write(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      await this.#writeOnce().catch((error: unknown) => {
        // A write may fail or time out during a failover. Its effect is read back like any other.
        if (!(error instanceof EtcdError)) throw error;
      });
    }
  }

  /** @returns the current revision. */
  readHistory(): Promise<number> {
    return retryTransient(async () => {
      const { revision } = (await this.#client.getAll("k")).header;
      for (let at = this.served.size + 1; at <= revision; at++) {
        this.served.set(at, await servedKeys(this.#client, at));
      }
      return revision;
    }, "the history was read");
  }

  async #writeOnce(): Promise<unknown> {
    const client = this.#client;
    const below = (limit: number): number => this.#random.integer(limit);
    const key = `k${below(4)}/${below(8)}`;
    const value = "v".repeat(below(10) === 0 ? below(9_000) : below(3));
    const lease = this.#leases[below(2 * this.#leases.length + 1)] ?? 0n;

    switch (below(10)) {
      case 0:
        return await client.delete(below(3) === 0 ? { prefix: key.slice(0, 2) } : key);
      case 1: {
        const granted = await client.lease({ ttl: below(3) === 0 ? 1 : 600 });
        granted.stopKeepAlive();
        this.#leases.push(granted.id);
        return await client.put(key, value, { lease: granted.id });
      }
      case 2:
        return await client.revokeLease(this.#leases.splice(below(3), 1)[0] ?? 1n);
      case 3:
      case 4:
      case 5: {
        const parts = Array.from({ length: 2 + below(6) }, (_, i) =>
          below(3) === 0 ? op.delete(`t/${i}`) : op.put(`t/${i}`, value, { lease }),
        );
        return await client
          .txn()
          .then(...parts)
          .commit();
      }
      default:
        return await client.put(key, value, { lease });
    }
  }
}

async function backUpAndRestore(t: TestContext, program: Program): Promise<void> {
  t.diagnostic(`QUORLET_SEED=${seed}`);
  const random = new Prng(seed);
  const flags = ["--heartbeat-interval=30", "--election-timeout=300"];
  await using cluster = await ProcessCluster.start({ program, flags });
  const client = connect(cluster.endpoints, { limits: { timeoutMsDefault: 1_000 } });
  t.after(() => client.close());
  const workload = new Workload(client, random);

  const backup = new TestBackup();
  const args = [quorletProgram.path, ...backup.runArguments(cluster.endpoints)];
  const startBackup = (): Child =>
    new Child({ command: process.execPath, args: [...args, "--snapshot-interval=700ms"] });
  const compact = (revision: number): Promise<unknown> =>
    retryTransient(
      () =>
        client.compact(revision).catch((error: Error) => assert.match(error.message, /compacted/)),
      "the compaction succeeded",
    );

  let child = startBackup();
  t.after(() => child.kill9());
  await backup.caughtUp();

  const gapRound = random.integer(rounds);
  for (let round = 0; round < rounds; round++) {
    const member = random.integer(3);
    const killsMember = round % 2 === 0;
    const killsBackup = round % 3 === 1 || round === gapRound;

    const writing = workload.write(writesPerRound);
    await workload.write(random.integer(writesPerRound));
    await Promise.all([killsMember && cluster.kill9(member), killsBackup && child.kill9()]);
    await writing;
    const revision = await workload.readHistory();

    if (round === gapRound) {
      // A member that is down could still serve the history that the others compact.
      if (killsMember) await cluster.run(member);
      await retryTransient(() => client.put("gap", ""), "a write succeeded");
      await compact(await workload.readHistory());
    } else {
      const stored = (await backup.periods()).at(-1)?.end.revision ?? 1;
      await compact(Math.max(1, Math.min(revision, stored) - random.integer(3)));
      if (killsMember) await cluster.run(member);
    }

    if (killsBackup) child = startBackup();
    if (round === gapRound) await backup.caughtUp();
  }

  const { end } = await backup.caughtUp();
  await child.stop();
  assert.equal(child.ending, "ended with 0", child.output);
  await workload.readHistory();

  const periods = recoverablePeriods(await backup.periods());
  const reasons = periods.slice(1).map(({ period }) => period.gapReason);
  assert.ok(reasons.length <= 1, `only one compaction overtook the backup: ${reasons}`);
  assert.equal(periods[0]?.first.revision, 1);

  const recoverable = periods.flatMap(({ first, last }) =>
    Array.from({ length: last.revision - first.revision + 1 }, (_, i) => first.revision + i),
  );
  assert.ok(recoverable.length >= restores, `${recoverable.length} recoverable revisions`);
  for (let i = 0; i < restores; i++) {
    const [revision = 0] = recoverable.splice(random.integer(recoverable.length), 1);
    const keys = await backup.restoredKeys(`--to-revision=${revision}`);
    assert.deepEqual(keys, workload.served.get(revision), `revision ${revision}`);
    assert.deepEqual(readRestored(backup.out).missingLeases, []);
  }

  const verified = await backup.command("verify");
  assert.equal(verified.code, 0, verified.stderr);

  // The other program must serve a restored file in the same way.
  await backup.restoredKeys(`--to-revision=${end.revision}`);
  await using restored = await (program.kind === "quorlet" && etcd
    ? Etcd.start({ binary: etcd, snapshot: backup.out, flags })
    : ProcessCluster.start({
        members: 1,
        prepare: (identity) =>
          quorlet("snapshot", "restore", backup.out, "--bump-revision=0", ...identity),
      }));
  const restoredClient = connect(restored.endpoints);
  t.after(() => restoredClient.close());
  assert.deepEqual(
    await servedKeys(restoredClient, end.revision),
    workload.served.get(end.revision),
  );
}

/** A state of the cluster that the backup has recorded. */
interface Recorded {
  /** By the true clock. Nothing was written shortly before or after it. */
  readonly timeMs: number;
  readonly period: number;
  readonly revision: number;
  readonly keys: readonly string[];
}

async function resetAndRestore(t: TestContext, program: Program): Promise<void> {
  t.diagnostic(`QUORLET_SEED=${seed}`);
  const random = new Prng(seed);
  const flags = ["--heartbeat-interval=30", "--election-timeout=300"];
  await using cluster = await ProcessCluster.start({ program, flags, members: 1 });
  const client = connect(cluster.endpoints, { retryForMs: 30_000 });
  t.after(() => client.close());

  const backup = new TestBackup();
  const dataDir = cluster.dataDir(0);
  const clone = `${cluster.dataDir(0)}.clone`;
  let shiftMs = 0;
  const start = () =>
    startRunner(backup, cluster.endpoints, {
      runtime: { ...systemRuntime(), wallMs: () => Date.now() + shiftMs },
      settings: { snapshotIntervalMs: 300, keepMs: 3_600_000 },
    });

  let run = await start();
  t.after(() => run[Symbol.asyncDispose]());
  const recorded: Recorded[] = [];
  let periodCount = 1;

  const writeAndRecord = async (): Promise<void> => {
    for (let count = 1 + random.integer(5); count > 0; count--) {
      const key = `k${random.integer(4)}`;
      await retryTransient(() => client.put(key, `${recorded.length}/${count}`), "a write");
    }

    const { revision } = (await client.getAll("k")).header;
    const { number } = await backup.until(
      "the writes are stored",
      ({ number, end }) => number >= periodCount && end.revision === revision,
    );
    periodCount = number;

    const timeMs = Date.now() + 20;
    await backup.until("the time is confirmed", ({ end }) => end.confirmedMs > timeMs + 20);
    recorded.push({ timeMs, period: number, revision, keys: await servedKeys(client) });
  };

  /** Half of the changes happen while the backup is stopped. */
  const change = async (step: () => unknown): Promise<void> => {
    const restarts = random.integer(2) === 0;
    if (restarts) await run.stop();
    await step();
    if (restarts) run = await start();
  };

  const replaceData = (fill: () => unknown): Promise<void> =>
    change(async () => {
      await cluster.kill9();
      rmSync(dataDir, { recursive: true });
      await fill();
      await cluster.run(0);
      periodCount++;
    });

  const restoreData = async (): Promise<void> => {
    await backup.restoredKeys(
      `--period=${recorded[0]?.period}`,
      `--to-revision=${recorded[0]?.revision}`,
    );
    const { name, peerUrl } = cluster.member(0);
    const args = [
      ...["snapshot", "restore", backup.out, `--data-dir=${dataDir}`, `--name=${name}`],
      ...[`--initial-cluster=${name}=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`],
    ];
    if (program.kind === "etcd") execFileSync(`${program.path}utl`, args, { stdio: "pipe" });
    else assert.equal((await quorlet(...args)).code, 0);
  };

  const stepClock = (direction: number) => (): Promise<void> =>
    change(() => {
      shiftMs = direction * (random.integer(2) === 0 ? 2_000 : 30 * 86_400_000);
    });

  const events = [
    () => replaceData(() => {}),
    () => replaceData(restoreData),
    async () => {
      await cluster.kill9();
      cpSync(dataDir, clone, { recursive: true });
      await cluster.run(0);
      await writeAndRecord();
      await replaceData(() => cpSync(clone, dataDir, { recursive: true }));
    },
    stepClock(1),
    stepClock(-1),
  ];

  // Twice, because a restore of etcd to its latest state would simply continue the history.
  await writeAndRecord();
  await writeAndRecord();
  while (events.length > 0) {
    const [event] = events.splice(random.integer(events.length), 1);
    await event?.();
    await writeAndRecord();
  }

  const isCorrected = random.integer(2) === 0;
  if (isCorrected) shiftMs = 0;
  await writeAndRecord();
  await run.stop();

  const held = (await backup.periods()).map(({ heldRevision = 0 }) => heldRevision > 0);
  assert.deepEqual(held, [true, true, true, false]);

  for (const { timeMs, period, revision, keys } of recorded) {
    assert.deepEqual(
      await backup.restoredKeys(`--period=${period}`, `--to-revision=${revision}`),
      keys,
    );

    const time = new Date(timeMs).toISOString();
    const { code, stderr } = await backup.command("restore", `--to-time=${time}`);
    if (!isCorrected && /^Warning: the backup's clock stepped/m.test(stderr)) continue;
    assert.equal(code, 0, stderr);
    assert.deepEqual(readRestored(backup.out).keys, keys, `${time}: ${stderr}`);
  }

  assert.equal((await backup.command("verify")).code, 0);
}

for (const [name, program] of [
  ["Quorlet", quorletProgram],
  ["etcd", etcd],
] as const) {
  const options = { skip: program === undefined && noEtcdReason };
  test(`restores equal what ${name} served, after crashes and compactions`, options, (t) =>
    backUpAndRestore(t, program ?? assert.fail()),
  );
  test(`restores are exact or warn, after resets of ${name} and steps of the clock`, options, (t) =>
    resetAndRestore(t, program ?? assert.fail()),
  );
}
