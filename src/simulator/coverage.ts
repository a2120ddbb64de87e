// Coverage marks: rare states, and pairs of activities that were in progress on one member at once.
// test/simulator/requiredMarks.ts lists those that a run must reach.

import { reclaimerId } from "../member/leases/leaseReclaimer.ts";
import { AlarmKind } from "../protocol/proto/maintenanceCodec.ts";
import type { Applier } from "../state/apply/applier.ts";
import type { WatchHub } from "../state/watch/hub.ts";
import { backlogShare } from "./features.ts";
import type { World } from "./world.ts";

/** The position of an activity is its bit in the masks below. */
export const activities = [
  "download",
  "defragment",
  "read",
  "catchUp",
  "deletion",
  "compaction",
  "noSpace",
  "snapshot",
];
const snapshotBit = 1 << activities.indexOf("snapshot");

export const listActivityPairs = (names: readonly string[]): readonly string[] =>
  names.flatMap((first, i) => names.slice(i + 1).map((second) => `${first}+${second}`));

/** Observes one incarnation of a member. */
export class Coverage {
  /** Requests in progress, counted by their clients. */
  readonly open = { download: 0, defragment: 0, read: 0 };
  readonly #world: World;
  readonly #seen = new Set<number>();
  #active = 0;
  #wasFull = false;
  /** This is undefined after a snapshot, whose index has chunks of the normal size. */
  #keyCount: number | undefined = Number.POSITIVE_INFINITY;

  constructor(world: World) {
    this.#world = world;
  }

  afterTurn(applier: Applier, hub: WatchHub): void {
    const { store, alarms } = applier;
    const { sites, config, queue } = this.#world;
    const { quotaBytes, indexBytes, memoryBytes, chunkKeys } = config.features;
    const { download, defragment, read } = this.open;

    const isFull = quotaBytes > 0 && alarms.list(AlarmKind.noSpace).length > 0;
    if (this.#wasFull && !isFull && queue.nowUs < config.faultsUs) sites.count("quota.recovered");
    this.#wasFull = isFull;

    if (indexBytes > 0 && quotaBytes === 0 && alarms.isOutOfSpace) sites.count("memory.alarm");
    if (memoryBytes > 0 && store.backlogBytes > backlogShare * memoryBytes) {
      sites.count("memory.backlogFull");
    }
    if (chunkKeys > 0 && this.#keyCount !== undefined) {
      if (this.#keyCount <= chunkKeys && store.keyCount > chunkKeys) sites.count("index.split");
      this.#keyCount = store.keyCount;
    }
    if (store.hasWaitingCopies) sites.count("write.lazyCopy");
    if (applier.lastBatchOf(reclaimerId) !== undefined) sites.count("lease.reclaimed");

    let active = 0;
    if (download > 0) active |= 1 << 0;
    if (defragment > 0) active |= 1 << 1;
    if (read > 0) active |= 1 << 2;
    if (hub.isCatchingUp) active |= 1 << 3;
    if (!store.isSettled || store.isPartlyWritten) active |= 1 << 4;
    if (!store.compactionSettled) active |= 1 << 5;
    if (isFull) active |= 1 << 6;
    this.#mark(active);
  }

  onSnapshot(): void {
    this.#keyCount = undefined;
    this.#mark(this.#active | snapshotBit);
  }

  #mark(active: number): void {
    if (active === this.#active) return;
    this.#active = active;

    if (this.#seen.has(active)) return;
    this.#seen.add(active);
    for (const pair of listActivityPairs(activities.filter((_, bit) => active & (1 << bit)))) {
      this.#world.sites.count(pair);
    }
  }
}
