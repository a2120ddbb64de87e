// After the faults, the disks become small, and a client rewrites one key until its history would
// fill them. With a retention-min that fits, no write may fail. Otherwise the writes must stop
// while an operator can still free the cluster. No history within retention-min is discarded, and
// none at all without that setting.

import { errNoSpace } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import type { Action } from "../clients/operation.ts";
import type { SimCluster } from "../cluster.ts";
import type { SimMember } from "../simMember.ts";
import { kib, type Volume, type VolumeUser } from "../storage/volume.ts";
import { anyOf } from "../world.ts";
import { checkConverges } from "./progress.ts";
import { check } from "./violation.ts";

const name = "space";
const stepUs = 20_000;
/**
 * This exceeds `seriesGapMs` (storeWriter.ts). Faster writes would be collected in batches of up to
 * 512 KiB, which is more than the reserve of a simulated disk.
 */
const writeGapUs = 110_000;
/** The time for a request with its retries, or for a state that the members must reach. */
const withinUs = 20_000_000;
/** The free space for each member is up to twice this, in addition to twice its data. */
const roomBytesMin = 200 * kib;
const bytesPerWrite = 4_000;
/** The reserve of each member is a segment and this. A smaller store has none. */
const reserveMarginBytes = 32 * kib;
const limitedStoreBytesMin = 4 * kib;

/** A stop that passes has ended after two measurements of the disk. */
const lastingStopUs = 2_500_000;
const passingStopsMax = 4;

const fittingMinimum = "8 revisions";
/** The history of this period does not fit. */
const periodUs = 18_000_000;
const longMinimum = `${periodUs / 1e6}s`;
/** A member dates the revisions before its first sample by its wall clock, which may be wrong. */
const firstSampleUs = 2_000_000;

export function checkFullDisks(cluster: SimCluster, random: Prng): void {
  const { members, sites } = cluster;
  for (const { clock } of members) clock.setRate(1);
  const minimum = anyOf(cluster.world, ["", "", fittingMinimum, longMinimum]);
  const run = new FullDisks(cluster, minimum);
  run.set("retention", "");
  run.set("retention-min", minimum);
  if (minimum === longMinimum) cluster.run(firstSampleUs);

  const volumes = new Set(members.map((member) => filesOf(member).volume));
  for (const volume of volumes) shrink(volume, members, random);
  const largestBytes = Math.max(
    ...members.map((member) => shareOf(filesOf(member).volume, members)),
  );
  const countMax = Math.ceil(largestBytes / bytesPerWrite);
  const hasStopped = run.writeUntilRejected(countMax);

  if (minimum === fittingMinimum) {
    check(!hasStopped, name, () => `writes stop despite retention-min ${minimum}`);
    sites.count("space.keptRunning");
  } else if (hasStopped && minimum === longMinimum) {
    run.send(cluster.workload.largePut(), 2 * periodUs);
    sites.count("space.resumed");
  } else if (hasStopped) {
    run.writeUntilStopLasts(countMax);
    if (random.oneIn(2)) restart(cluster, anyOf(cluster.world, members));
    run.free();
    sites.count("space.freed");
  }

  for (const volume of volumes) volume.heal();
  checkConverges(cluster);
}

function filesOf({ id, disk }: SimMember): VolumeUser {
  check(disk.files !== undefined, name, () => `the disk of m${id} has no size`);
  return disk.files;
}

const usersOf = (volume: Volume, members: readonly SimMember[]): readonly VolumeUser[] =>
  members.map(filesOf).filter((files) => files.volume === volume);

const shareOf = (volume: Volume, members: readonly SimMember[]): number =>
  volume.sizeBytes / usersOf(volume, members).length;

/** Writes stop below a third of the reserve, and a copy leaves each member 1 KiB more. */
function computeNeededBytes(
  { volume, fileBytes }: VolumeUser,
  members: readonly SimMember[],
): number {
  const stores = usersOf(volume, members).length;
  const usualBytes = stores * (volume.segmentBytes + reserveMarginBytes);
  const reserveBytes = Math.min(usualBytes, (fileBytes + volume.freeBytes) / 2);
  return reserveBytes / 3 + stores * kib;
}

function shrink(volume: Volume, members: readonly SimMember[], random: Prng): void {
  volume.sizeBytes = volume.usedBytes;
  for (const { fileBytes } of usersOf(volume, members)) {
    volume.sizeBytes += 2 * fileBytes + roomBytesMin + random.integer(roomBytesMin);
  }
}

function restart(cluster: SimCluster, member: SimMember): void {
  member.crash("a restart with a full disk");
  member.start();
  cluster.run(writeGapUs);
}

class FullDisks {
  readonly #cluster: SimCluster;
  /** The highest revision that the members may compact on their own, since each of these times. */
  readonly #allowed: { readonly fromUs: number; readonly revision: number }[] = [];
  readonly #minimum: string;

  constructor(cluster: SimCluster, minimum: string) {
    this.#cluster = cluster;
    this.#minimum = minimum;
  }

  /** Returns when a member has applied the setting. */
  set(setting: string, text: string): void {
    const { configClient, members, world } = this.#cluster;
    this.#retry(`${setting} cannot be set`, withinUs, (onEnd) => {
      anyOf(world, members).request((service) => configClient.set(service, setting, text, onEnd));
    });
  }

  /** @returns whether a member has rejected a write for lack of space. */
  writeUntilRejected(countMax: number): boolean {
    this.#allowed.push({ fromUs: 0, revision: this.#cluster.checkers.history.latest });
    return this.#write(countMax);
  }

  /** The first stops end without an operator, because the log gives up its space. */
  writeUntilStopLasts(countMax: number): void {
    const isShort = ({ member }: SimMember): boolean =>
      member?.service.status().isDiskShort === true;
    for (let stops = 0; stops < passingStopsMax; stops++) {
      this.#run(lastingStopUs);
      if (this.#cluster.members.every(isShort) || !this.#write(countMax)) return;
    }
  }

  #write(countMax: number): boolean {
    const { workload, checkers, queue } = this.#cluster;
    let isRejected = false;
    for (let count = 0; count < countMax && !isRejected; count++) {
      this.#retry("a write fails", withinUs, (onEnd) => {
        const member = anyOf(this.#cluster.world, this.#cluster.members);
        workload.send(member, workload.largePut(), (state, error) => {
          // A member whose own disk is full rejects writes, although the cluster continues.
          isRejected = error === errNoSpace && member.member?.service.status().isDiskShort === true;
          onEnd(state === "done" || isRejected);
        });
      });

      if (this.#minimum === longMinimum) {
        const fromUs = queue.nowUs + periodUs - writeGapUs;
        this.#allowed.push({ fromUs, revision: checkers.history.latest });
      }
      this.#run(writeGapUs);
    }
    return isRejected;
  }

  /** Does what the manual tells an operator. */
  free(): void {
    const { workload, checkers, members } = this.#cluster;
    this.set("retention", "");
    this.send({ kind: "delete", key: workload.keys[0] ?? "" });

    const revision = checkers.history.latest;
    this.#allowed.push({ fromUs: 0, revision });
    this.#retry("a compaction fails", withinUs, (onEnd) => {
      const member = anyOf(this.#cluster.world, members);
      workload.send(member, { kind: "compact", revision }, () =>
        onEnd((member.applier?.store.compactedRevision ?? 0) >= revision),
      );
    });
    this.send(workload.largePut());
    this.#checkSpaceIsReturned();
  }

  /** Tries the members until one accepts the request. */
  send(action: Action, us = withinUs): void {
    const { workload, members, world } = this.#cluster;
    let next = action;
    this.#retry(`the full cluster accepts no ${action.kind}`, us, (onEnd) => {
      workload.send(anyOf(world, members), next, (state) => onEnd(state === "done"));
      // Every written value must be unique.
      if (action.kind === "put") next = workload.largePut();
    });
  }

  /**
   * On a disk that is nearly full, a large file with few rows is replaced without a long wait, unless
   * the copy would stop writes that still succeed.
   */
  #checkSpaceIsReturned(): void {
    const { members, queue } = this.#cluster;
    const isSparse = (member: SimMember): boolean => {
      const { fileBytes, volume } = filesOf(member);
      const status = member.member?.service.status();
      const usedBytes = status?.dbSizeInUseBytes ?? Infinity;
      const neededBytes = computeNeededBytes(filesOf(member), members);
      const mayStopWrites =
        usedBytes >= limitedStoreBytesMin && volume.freeBytes - usedBytes < neededBytes;
      if (mayStopWrites && status?.isAtDiskReserve !== true) return false;

      const isTight = volume.freeBytes < 100 * kib && volume.freeBytes > 3 * usedBytes;
      return isTight && fileBytes > 100 * kib + 3 * usedBytes;
    };

    const endUs = queue.nowUs + withinUs;
    while (members.some(isSparse)) {
      check(queue.nowUs < endUs, name, () => `m${members.find(isSparse)?.id} keeps its free space`);
      this.#run(stepUs);
    }
  }

  #retry(failure: string, us: number, attempt: (onEnd: (isDone: boolean) => void) => void): void {
    const { queue } = this.#cluster;
    const endUs = queue.nowUs + us;
    for (;;) {
      let isDone: boolean | undefined;
      attempt((result) => {
        isDone = result;
      });
      while (isDone === undefined && queue.nowUs < endUs) this.#run(stepUs);
      if (isDone === true) return;

      check(queue.nowUs < endUs, name, () => failure);
      this.#run(5 * stepUs);
    }
  }

  #run(us: number): void {
    const { members, queue, config } = this.#cluster;
    this.#cluster.run(us);

    // The log of each member is checked for a minimum of revisions (memberLog.ts).
    const compactsAnyway = config.features.historyMs > 0 || this.#minimum === fittingMinimum;
    const due = this.#allowed.filter(({ fromUs }) => fromUs <= queue.nowUs);
    if (compactsAnyway || due.length === 0) return;

    const allowed = Math.max(...due.map(({ revision }) => revision));
    for (const { id, applier } of members) {
      const compacted = applier?.store.compactedRevision ?? 0;
      const describe = (): string =>
        `m${id} has compacted ${compacted} with retention-min "${this.#minimum}", which allows ${allowed}`;
      check(compacted <= allowed, "retention", describe);
    }
  }
}
