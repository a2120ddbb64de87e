// Restores any subset of a cluster's machines to earlier images, and starts them in any order. This
// loses acknowledged writes, which the other checkers forbid, so it has a small cluster of its own.
// It checks:
//
// - A member with another history than the leader's serves no data, and counts for no quorum.
// - Once a quorum accepts writes, no member that starts later stops it.
// - No member's applied history is overwritten, and a member that is only behind catches up.

import { EtcdError } from "../../../src/base/errors.ts";
import { Prng } from "../../../src/base/prng.ts";
import { majorityOf } from "../../../src/raft/quorum.ts";
import { check } from "../../../src/simulator/checkers/violation.ts";
import type { World } from "../../../src/simulator/world.ts";
import { fingerprintRow, restoredRow } from "../../../src/state/apply/restoredState.ts";
import { requestFor } from "../../../src/state/read/range.ts";
import { Table } from "../../../src/storage/engine.ts";
import type { Image, Machine } from "./machine.ts";
import { MachineCluster } from "./machineCluster.ts";

/** The values of `Features.restores`. */
export const RestoreKind = { disks: 1, memory: 2, files: 3 } as const;

const name = "agreement";
const secondUs = 1_000_000;
const electionUsMax = 15 * secondUs;
const putUsMax = 6 * secondUs;

const isPrefix = (shorter: readonly string[], longer: readonly string[]): boolean =>
  shorter.every((key, i) => key === longer[i]);

export function checkRestores(
  world: Pick<World, "sites" | "trace">,
  kind: number,
  seed: number,
): void {
  const restores = new Restores(world, kind, new Prng(seed));
  if (kind === RestoreKind.files) restores.checkDifferentFiles();
  else restores.checkImages();
}

class Restores {
  readonly #world: Pick<World, "sites" | "trace">;
  readonly #random: Prng;
  readonly #cluster: MachineCluster;
  readonly #voters: readonly Machine[];
  readonly #quorum: number;
  readonly #hasMemory: boolean;
  /** So many puts cause a compaction of the log. */
  readonly #compactionPuts: number;
  /** What each machine has applied since it was last powered off. */
  readonly #applied = new Map<Machine, { index: number; keys: readonly string[] }>();

  constructor(world: Pick<World, "sites" | "trace">, kind: number, random: Prng) {
    this.#world = world;
    this.#random = random;
    this.#hasMemory = kind === RestoreKind.memory;

    const voters = kind === RestoreKind.files ? 3 : ([1, 2, 3, 3, 3, 5][random.integer(6)] ?? 3);
    const learners = voters === 1 || random.oneIn(4) ? 1 : 0;
    // A leader that was resumed is only detected while the log has the entries (consensus.md).
    const catchUpEntries = this.#hasMemory ? 80 : 2 + random.integer(20);
    this.#compactionPuts = catchUpEntries + 10;
    const isRelayed = voters === 5 && random.oneIn(2);
    const hasArbiter = random.oneIn(4);
    const delayUsMax = random.oneIn(2) ? 500 : 20_000;
    const loss = random.oneIn(3) ? 100 : 0;

    this.#cluster = new MachineCluster({
      random,
      voters,
      learners,
      settingsOf: (id) => ({
        compaction: { snapshotEntries: 4, catchUpEntries },
        placement: { arbiter: hasArbiter && id === 3n && voters > 2, readReplica: id > voters },
      }),
      rowsOf: (id) => {
        const rows = [
          restoredRow({ revision: 1, isProvisional: false }),
          fingerprintRow(`${id === 1n}`),
        ];
        return kind === RestoreKind.files ? rows.map((row) => ({ table: Table.meta, ...row })) : [];
      },
      delayUsOf: (from, to) => {
        // The link between m1 and m2 is down, so that they need a relay.
        const isLinkDown = isRelayed && from + to === 3n;
        if (isLinkDown || random.oneIn(loss)) return undefined;
        return 1 + random.integer(delayUsMax);
      },
    });

    this.#cluster.afterEvent = (machine) => this.#checkNotOverwritten(machine);
    this.#voters = this.#cluster.machines.slice(0, voters);
    this.#quorum = majorityOf(voters);
  }

  /** The first member was restored from another file than the others. */
  checkDifferentFiles(): void {
    const cluster = this.#cluster;
    for (const machine of this.#shuffled()) {
      cluster.start(machine);
      cluster.run(this.#random.integer(3 * secondUs));
    }
    check(this.#write(1), name, () => "the members with the same file accept no writes");

    const [odd, ...others] = cluster.machines;
    const hasStopped = cluster.runUntil(() => odd?.member === undefined, putUsMax);
    check(hasStopped, name, () => "m1 runs although it was restored from another file");
    for (const { id, member } of others) {
      check(member !== undefined, name, () => `m${id} has stopped`);
    }
    this.#world.sites.count("restores.otherFile");
  }

  checkImages(): void {
    const cluster = this.#cluster;
    cluster.start(...cluster.machines);
    const images = this.#takeImages();
    this.#restartAndWrite();

    let order = this.#shuffled();
    // A minority that returns to an image while the others have a leader has only fallen behind.
    const isHarmless = !this.#hasMemory && this.#voters.length > 2 && this.#random.oneIn(4);
    const restored = isHarmless ? order.slice(-1) : order.filter(() => !this.#random.oneIn(3));
    // The members that were missed often start last.
    if (!isHarmless && this.#random.oneIn(2)) {
      const missed = order.filter((machine) => !restored.includes(machine));
      order = [...restored, ...missed];
    }

    this.#powerOff(...order);
    for (const machine of restored) {
      machine.restore(images.get(machine) ?? []);
      if (!this.#hasMemory || this.#random.oneIn(5)) machine.powerOff();
      this.#trace(
        `m${machine.id} returns to its image ${machine.member ? "with" : "without"} memory`,
      );
    }

    if (isHarmless || !this.#random.oneIn(5)) {
      this.#startInTurn(order, isHarmless);
    } else {
      // An idle cluster must find a difference too.
      cluster.start(...order);
      cluster.run(putUsMax);
      this.#checkSides(cluster.runUntil(() => cluster.leader !== undefined, electionUsMax));
    }

    const isolated = this.#checkSides();
    check(
      !isHarmless || isolated.length === 0,
      name,
      () => "a member that is only behind is isolated",
    );
    if (isolated.length === 0) this.#world.sites.count("restores.healed");
    else if (cluster.leader !== undefined) this.#checkIsolationLasts(isolated);
  }

  /** The images are taken at one moment, or some writes and elections apart. */
  #takeImages(): ReadonlyMap<Machine, Image> {
    const isAtOnce = this.#random.oneIn(2);
    const images = this.#shuffled().map((machine, i) => {
      if (i === 0 || !isAtOnce) this.#restartAndWrite();
      return [machine, machine.image] as const;
    });
    return new Map(images);
  }

  /** Runs some restarts of the whole cluster, and some writes. */
  #restartAndWrite(): void {
    const cluster = this.#cluster;
    for (let odds = 2; this.#random.oneIn(odds); odds++) {
      cluster.runUntil(() => cluster.leader !== undefined, electionUsMax);
      cluster.run(this.#random.integer(secondUs / 4));
      this.#powerOff(...cluster.machines);
      cluster.start(...cluster.machines);
    }

    check(
      this.#write(1 + this.#random.integer(4)),
      name,
      () => "no write succeeds before the restore",
    );
    if (this.#random.oneIn(2)) {
      for (const machine of cluster.machines) this.#checkPutThrough(machine);
    }
    cluster.run(this.#random.integer(secondUs / 3));
  }

  #startInTurn(order: readonly Machine[], mustWrite: boolean): void {
    const cluster = this.#cluster;
    let isWritable = false;
    for (const machine of order) {
      this.#trace(`m${machine.id} starts`);
      cluster.start(machine);
      const hasQuorum = this.#votersAmong(cluster.running) >= this.#quorum;
      if (!hasQuorum || (!isWritable && !mustWrite && this.#random.oneIn(4))) {
        // A resumed leader appends this, although it cannot commit it.
        if (this.#random.oneIn(2)) cluster.put(machine, this.#random.integer(secondUs / 4));
        continue;
      }

      if (isWritable) {
        this.#checkPutThrough(machine);
        cluster.run(this.#random.integer(secondUs));
      }

      const count =
        this.#hasMemory || this.#random.oneIn(2)
          ? 1 + this.#random.integer(5)
          : this.#compactionPuts;
      const hasWritten = this.#write(count, isWritable ? putUsMax : electionUsMax);
      check(hasWritten || !isWritable, name, () => `writes stop after the start of m${machine.id}`);
      isWritable = hasWritten;
      cluster.run(this.#random.integer(2 * secondUs));
    }
  }

  /** A resumed member must not mistake one of its forgotten batches for that of this put. */
  #checkPutThrough(machine: Machine): void {
    const key = this.#cluster.put(machine, secondUs);
    const isStored = key === undefined || this.#cluster.readHistory(machine).includes(key);
    check(isStored, name, () => `m${machine.id} has acknowledged ${key} without storing it`);
  }

  /** @returns the members that serve no data. */
  #checkSides(isWritable = this.#write(1)): readonly Machine[] {
    const cluster = this.#cluster;
    const serving = (): readonly Machine[] => cluster.machines.filter(servesData);
    const agree = (): boolean => {
      const histories = serving().map((machine) => cluster.readHistory(machine));
      return histories.every((a) =>
        histories.every((b) => isPrefix(a, b) || (!isWritable && isPrefix(b, a))),
      );
    };
    const isolated = (): readonly Machine[] =>
      cluster.machines.filter(({ member }) => member?.service.isIsolated);
    const isSettled = (): boolean =>
      !isWritable || serving().length + isolated().length === cluster.machines.length;

    for (let i = 0; i < 10 && !(agree() && isSettled()); i++) cluster.run(secondUs);
    check(agree(), name, () => `members serve different data: ${this.#describe()}`);
    check(isSettled(), name, () => `a member does not catch up: ${this.#describe()}`);

    const isReported = cluster.machines.some(
      ({ member }) => member?.internals.divergence.differences.size,
    );
    const isRepairing = cluster.machines.some(({ member }) => member?.service.status().isRepairing);
    check(
      isWritable || isReported || isRepairing,
      name,
      () => `writes stop without a reason: ${this.#describe()}`,
    );
    return isolated();
  }

  /** The difference outlasts a compaction of the log and a restart of all members. */
  #checkIsolationLasts(isolated: readonly Machine[]): void {
    const cluster = this.#cluster;
    this.#world.sites.count(`restores.isolated${this.#hasMemory ? "AfterResuming" : ""}`);
    for (const count of [5, this.#compactionPuts]) {
      check(this.#write(count), name, () => "the quorum stops writing");
      cluster.run(3 * secondUs);
    }

    this.#trace("all members restart");
    this.#powerOff(...cluster.machines);
    cluster.start(...cluster.machines);
    check(this.#write(1), name, () => `the quorum does not restart: ${this.#describe()}`);

    const stillIsolated = this.#checkSides().filter((machine) => isolated.includes(machine));
    const { leader } = cluster;
    if (this.#votersAmong(stillIsolated) === 0) return;

    const followers = this.#voters.filter(
      (one) => one !== leader && !one.member?.service.isIsolated,
    );
    this.#powerOff(...followers.slice(this.#quorum - 2));
    check(
      cluster.put(leader, secondUs) === undefined,
      name,
      () => "an isolated member counts for a quorum",
    );
  }

  #checkNotOverwritten(machine: Machine): void {
    const index = machine.member?.internals.applier.applied;
    const before = this.#applied.get(machine);
    if (index === undefined || index === before?.index) return;

    const keys = this.#cluster.readHistory(machine);
    check(
      isPrefix(before?.keys ?? [], keys),
      name,
      () => `m${machine.id} had ${before?.keys}, and now has ${keys}`,
    );
    this.#applied.set(machine, { index, keys });
  }

  /** @returns whether each put has succeeded in time, with retries. */
  #write(count: number, usMax = electionUsMax): boolean {
    const cluster = this.#cluster;
    for (let i = 0; i < count; i++) {
      const endUs = cluster.queue.nowUs + usMax;
      do {
        if (!cluster.runUntil(() => cluster.leader !== undefined, endUs - cluster.queue.nowUs)) {
          return false;
        }
        if (cluster.queue.nowUs >= endUs) return false;
        cluster.run(1_000);
      } while (cluster.put(cluster.leader, secondUs) === undefined);
    }

    this.#trace(`${count} puts have succeeded`);
    return true;
  }

  #powerOff(...machines: readonly Machine[]): void {
    this.#cluster.powerOff(...machines);
    for (const machine of machines) this.#applied.delete(machine);
  }

  #votersAmong(machines: readonly Machine[]): number {
    return machines.filter((one) => this.#voters.includes(one)).length;
  }

  #shuffled(): readonly Machine[] {
    const left = [...this.#cluster.machines];
    return this.#cluster.machines.flatMap(() => left.splice(this.#random.integer(left.length), 1));
  }

  #trace(text: string): void {
    if (this.#world.trace.on) this.#world.trace.line(`restores: ${text}: ${this.#describe()}`);
  }

  #describe(): string {
    const lines = this.#cluster.machines.map((machine) => {
      if (machine.member === undefined) return `m${machine.id} is off`;
      const { raftStatus, divergence } = machine.member.internals;
      const { role, term, commit, lastIndex } = raftStatus;
      const others = [...divergence.differences.keys()];
      const keys = this.#cluster.readHistory(machine);
      return `m${machine.id} ${role} term=${term} commit=${commit} last=${lastIndex} differs=${others} keys=${keys}`;
    });
    return ["", ...lines].join("\n  ");
  }
}

function servesData(machine: Machine): boolean {
  let isServed = false;
  machine.act(({ service }) => {
    try {
      service.state.range(requestFor({ key: Uint8Array.of(1), rangeEnd: Uint8Array.of(2) }));
      isServed = true;
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
    }
  });
  return isServed;
}
