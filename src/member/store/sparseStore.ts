// Decides when a defragmentation should return the free pages of the store to its disk. That is
// not worthwhile if the store would only grow back, as it does between regular compactions.

import type { MemberId } from "../../base/brand.ts";
import { everyMember } from "../../raft/membership.ts";
import { Table } from "../../storage/engine.ts";
import type { MemberContext } from "../context.ts";
import type { DiskLimit } from "./diskLimit.ts";
import { computeCopyReserveBytes } from "./spaceLimits.ts";

/** A store is sparse if a copy would have at most this share of its size, and this much less. */
const copyShareMax = 0.5;
const gainBytesMin = 100 << 20;
/** It must stay sparse for the time between the last two compactions, within these bounds. */
const cycleMsMin = 3_600_000;
const cycleMsMax = 8 * 24 * cycleMsMin;
/** Members begin one after another at this interval. They keep serving, so they need no lock. */
const turnMs = 60_000;

export class SparseStore {
  readonly #context: MemberContext;
  readonly #disk: DiskLimit;
  readonly #scale: { readonly bytes: number; readonly time: number };
  #sparseSinceMs: number | undefined;
  /** The most rows that the current file has held since this member started. */
  #rowsMax = 0;
  #lastCompaction: { readonly revision: number; readonly ms: number | undefined };
  #cycleMs = 0;

  constructor(context: MemberContext, disk: DiskLimit) {
    this.#context = context;
    this.#disk = disk;
    this.#scale = context.settings.thresholds.diskScale ?? { bytes: 1, time: 1 };
    this.#lastCompaction = {
      revision: context.state.current.store.compactedRevision,
      ms: undefined,
    };
  }

  /** Call it when the store has a new file. */
  reset(): void {
    this.#sparseSinceMs = undefined;
    this.#rowsMax = 0;
  }

  /**
   * Call it in ticks, and when the store has changed.
   * @param emptyBytesMax the most that compacted rows can have left empty in the used pages.
   * @returns whether this member should defragment now.
   */
  check(emptyBytesMax: number): boolean {
    const { ports } = this.#context;
    const { free } = this.#disk;
    if (ports.disk === undefined) return false;

    const nowMs = ports.clock.nowMs();
    this.#noteCompaction(nowMs);
    const copyBytes = this.#estimateCopyBytes(emptyBytesMax);
    if (copyBytes === undefined) {
      this.#sparseSinceMs = undefined;
      return false;
    }

    this.#sparseSinceMs ??= nowMs;
    const fits = copyBytes <= free.storeBytes - computeCopyReserveBytes(free.storeBytes);
    return fits && nowMs - this.#sparseSinceMs >= this.#waitMs;
  }

  /** On a tight disk, a member waits only for those that need the same space for their copies. */
  get #waitMs(): number {
    const { time } = this.#scale;
    if (this.#disk.isStoreTight) return time * turnMs * this.#findRank(this.#disk.sharingMembers);

    const cycleMs = Math.min(Math.max(this.#cycleMs, time * cycleMsMin), time * cycleMsMax);
    return cycleMs + time * turnMs * this.#findRank(everyMember(this.#context.raft.membership));
  }

  /** The number of these members that precede this one. The leader is the last. */
  #findRank(members: readonly MemberId[]): number {
    const { identity, raft } = this.#context;
    if (raft.leader === identity.id) return Math.max(0, members.length - 1);
    return members.filter((id) => id < identity.id && id !== raft.leader).length;
  }

  #noteCompaction(nowMs: number): void {
    const { compactedRevision } = this.#context.state.current.store;
    const { revision, ms = nowMs } = this.#lastCompaction;
    if (compactedRevision === revision) return;

    this.#cycleMs = nowMs - ms;
    this.#lastCompaction = { revision: compactedRevision, ms: nowMs };
  }

  /**
   * A page counts as used although most of its rows are compacted, so the number of rows is a
   * second measure.
   * @returns undefined unless the store is sparse.
   */
  #estimateCopyBytes(emptyBytesMax: number): number | undefined {
    const { allocatedBytes, inUseBytes } = this.#disk.size;
    const gainBytes = this.#scale.bytes * gainBytesMin;
    if (allocatedBytes < gainBytes) return undefined;

    const rows = this.#context.ports.backend.engine.rowCount(Table.key);
    this.#rowsMax = Math.max(this.#rowsMax, rows, 1);
    const byRows = Math.max((allocatedBytes * rows) / this.#rowsMax, inUseBytes - emptyBytesMax);
    const bytes = Math.min(inUseBytes, byRows);
    return bytes <= Math.min(copyShareMax * allocatedBytes, allocatedBytes - gainBytes)
      ? bytes
      : undefined;
  }
}
