// Random writes, compactions and crashes of members and of the backup, followed by random restores.
// Then the same with clusters that are emptied, copied and restored, and a clock that steps.
//
// A period is the part of a backup that covers one history without a gap. A new one begins after a
// reset of the cluster, or if a compaction removes revisions that the backup has not yet stored.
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
const flags = ["--heartbeat-interval=30", "--election-timeout=300"];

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

interface Fixture {
  readonly program: Program;
  readonly cluster: ProcessCluster;
  readonly client: Client;
  readonly backup: TestBackup;
  readonly random: Prng;
}

/**
 * Writes and compacts while members and the backup are killed.
 * @returns the last revision of the backup.
 */
async function backUpThroughCrashes(
  t: TestContext,
  { cluster, client, backup, random }: Fixture,
  workload: Workload,
): Promise<number> {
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
  return end.revision;
}

async function checkRandomRevisions(
  { backup, random }: Fixture,
  workload: Workload,
): Promise<void> {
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
}

/** The other program, or Quorlet if etcd is missing, must serve a restored file the same way. */
async function checkRestoredCluster(
  t: TestContext,
  { program, backup }: Fixture,
  workload: Workload,
  revision: number,
): Promise<void> {
  await backup.restoredKeys(`--to-revision=${revision}`);
  await using restored = await (program.kind === "quorlet" && etcd
    ? Etcd.start({ binary: etcd, snapshot: backup.out, flags })
    : ProcessCluster.start({
        members: 1,
        prepare: (identity) =>
          quorlet("snapshot", "restore", backup.out, "--bump-revision=0", ...identity),
      }));
  const restoredClient = connect(restored.endpoints);
  t.after(() => restoredClient.close());
  assert.deepEqual(await servedKeys(restoredClient, revision), workload.served.get(revision));
}

async function backUpAndRestore(t: TestContext, program: Program): Promise<void> {
  t.diagnostic(`QUORLET_SEED=${seed}`);
  const random = new Prng(seed);
  await using cluster = await ProcessCluster.start({ program, flags });
  const client = connect(cluster.endpoints, { limits: { timeoutMsDefault: 1_000 } });
  t.after(() => client.close());
  const workload = new Workload(client, random);
  const backup = new TestBackup();
  const fixture = { program, cluster, client, backup, random };

  const lastRevision = await backUpThroughCrashes(t, fixture, workload);

  await checkRandomRevisions(fixture, workload);
  const verified = await backup.command("verify");
  assert.equal(verified.code, 0, verified.stderr);
  await checkRestoredCluster(t, fixture, workload, lastRevision);
}

/** Nothing is written for this long before and after the time of a recorded state. */
const quietMarginMs = 20;

/** A state of the cluster that the backup has recorded. */
interface Recorded {
  /** By the true clock. */
  readonly timeMs: number;
  readonly period: number;
  readonly revision: number;
  readonly keys: readonly string[];
}

/** A backup of one member, whose data can be replaced while the backup's clock can step. */
class ResetScenario {
  readonly recorded: Recorded[] = [];
  readonly #fixture: Fixture;
  readonly #dataDir: string;
  #runner: Awaited<ReturnType<typeof startRunner>> | undefined;
  #clockShiftMs = 0;
  #periodCount = 1;

  constructor(fixture: Fixture) {
    this.#fixture = fixture;
    this.#dataDir = fixture.cluster.dataDir(0);
  }

  async startBackup(): Promise<void> {
    const { backup, cluster } = this.#fixture;
    this.#runner = await startRunner(backup, cluster.endpoints, {
      runtime: { ...systemRuntime(), wallMs: () => Date.now() + this.#clockShiftMs },
      settings: { snapshotIntervalMs: 300, keepMs: 3_600_000 },
    });
  }

  async stopBackup(): Promise<void> {
    await this.#runner?.stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#runner?.[Symbol.asyncDispose]();
  }

  async writeAndRecord(): Promise<void> {
    const { backup, client, random } = this.#fixture;
    for (let count = 1 + random.integer(5); count > 0; count--) {
      const key = `k${random.integer(4)}`;
      await retryTransient(() => client.put(key, `${this.recorded.length}/${count}`), "a write");
    }

    const { revision } = (await client.getAll("k")).header;
    const { number } = await backup.until(
      "the writes are stored",
      ({ number, end }) => number >= this.#periodCount && end.revision === revision,
    );
    this.#periodCount = number;

    const timeMs = Date.now() + quietMarginMs;
    await backup.until(
      "the time is confirmed",
      ({ end }) => end.confirmedMs > timeMs + quietMarginMs,
    );
    this.recorded.push({ timeMs, period: number, revision, keys: await servedKeys(client) });
  }

  emptyCluster(): Promise<void> {
    return this.#replaceData(() => {});
  }

  restoreFirstState(): Promise<void> {
    const { program, cluster, backup } = this.#fixture;
    const { period, revision } = this.recorded[0] ?? assert.fail("nothing was recorded");

    return this.#replaceData(async () => {
      await backup.restoredKeys(`--period=${period}`, `--to-revision=${revision}`);
      const { name, peerUrl } = cluster.member(0);
      const args = [
        "snapshot",
        "restore",
        backup.out,
        `--data-dir=${this.#dataDir}`,
        `--name=${name}`,
        `--initial-cluster=${name}=${peerUrl}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
      ];
      if (program.kind === "etcd") execFileSync(`${program.path}utl`, args, { stdio: "pipe" });
      else assert.equal((await quorlet(...args)).code, 0);
    });
  }

  /** Copies the data directory, writes more, and then returns to the copy. */
  async rollBackToCopy(): Promise<void> {
    const { cluster } = this.#fixture;
    const copy = `${this.#dataDir}.clone`;
    await cluster.kill9();
    cpSync(this.#dataDir, copy, { recursive: true });
    await cluster.run(0);

    await this.writeAndRecord();
    await this.#replaceData(() => cpSync(copy, this.#dataDir, { recursive: true }));
  }

  /** Sets the backup's clock 2 seconds or 30 days away from the true time. */
  stepClock(direction: "ahead" | "behind"): Promise<void> {
    return this.#change(() => {
      const distanceMs = this.#fixture.random.integer(2) === 0 ? 2_000 : 30 * 86_400_000;
      this.#clockShiftMs = direction === "ahead" ? distanceMs : -distanceMs;
    });
  }

  correctClock(): void {
    this.#clockShiftMs = 0;
  }

  #replaceData(fill: () => unknown): Promise<void> {
    const { cluster } = this.#fixture;
    return this.#change(async () => {
      await cluster.kill9();
      rmSync(this.#dataDir, { recursive: true });
      await fill();
      await cluster.run(0);
      this.#periodCount++;
    });
  }

  /** Half of the changes happen while the backup is stopped. */
  async #change(step: () => unknown): Promise<void> {
    const restarts = this.#fixture.random.integer(2) === 0;
    if (restarts) await this.stopBackup();
    await step();
    if (restarts) await this.startBackup();
  }
}

interface ResetOutcome {
  readonly recorded: readonly Recorded[];
  readonly resetCount: number;
  /** Whether the backup's clock showed the true time again in the end. */
  readonly isClockCorrected: boolean;
}

/** Resets the cluster and steps the clock in a random order, and records a state after each. */
async function backUpThroughResets(fixture: Fixture): Promise<ResetOutcome> {
  const { random } = fixture;
  await using scenario = new ResetScenario(fixture);
  await scenario.startBackup();

  const resets = [
    () => scenario.emptyCluster(),
    () => scenario.restoreFirstState(),
    () => scenario.rollBackToCopy(),
  ];
  const events = [...resets, () => scenario.stepClock("ahead"), () => scenario.stepClock("behind")];

  // Twice, because a restore of etcd to its latest state would simply continue the history.
  await scenario.writeAndRecord();
  await scenario.writeAndRecord();
  while (events.length > 0) {
    const [event] = events.splice(random.integer(events.length), 1);
    await event?.();
    await scenario.writeAndRecord();
  }

  const isClockCorrected = random.integer(2) === 0;
  if (isClockCorrected) scenario.correctClock();
  await scenario.writeAndRecord();
  await scenario.stopBackup();

  return { recorded: scenario.recorded, resetCount: resets.length, isClockCorrected };
}

/** Each reset ends a period, and the backup holds that period's last state. */
async function checkHolds(backup: TestBackup, { resetCount }: ResetOutcome): Promise<void> {
  const periods = await backup.periods();
  assert.equal(periods.length, resetCount + 1);

  for (const { number, heldRevision = 0 } of periods.slice(0, -1)) {
    assert.ok(heldRevision > 0, `period ${number} is held`);
  }
  assert.equal(periods.at(-1)?.heldRevision ?? 0, 0, "the current period is not held");
}

/** Restores each recorded state by its revision and by its time. */
async function checkRecordedStates(
  backup: TestBackup,
  { recorded, isClockCorrected }: ResetOutcome,
): Promise<void> {
  for (const { timeMs, period, revision, keys } of recorded) {
    assert.deepEqual(
      await backup.restoredKeys(`--period=${period}`, `--to-revision=${revision}`),
      keys,
    );

    const time = new Date(timeMs).toISOString();
    const { code, stderr } = await backup.command("restore", `--to-time=${time}`);
    if (!isClockCorrected && /^Warning: the backup's clock stepped/m.test(stderr)) continue;
    assert.equal(code, 0, stderr);
    assert.deepEqual(readRestored(backup.out).keys, keys, `${time}: ${stderr}`);
  }
}

async function resetAndRestore(t: TestContext, program: Program): Promise<void> {
  t.diagnostic(`QUORLET_SEED=${seed}`);
  const random = new Prng(seed);
  await using cluster = await ProcessCluster.start({ program, flags, members: 1 });
  const client = connect(cluster.endpoints, { retryForMs: 30_000 });
  t.after(() => client.close());
  const backup = new TestBackup();

  const outcome = await backUpThroughResets({ program, cluster, client, backup, random });

  await checkHolds(backup, outcome);
  await checkRecordedStates(backup, outcome);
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
