// Starts defragmentations automatically, for two purposes:
//
// - To return the space of a store that has become much smaller than its file (sparseStore.ts).
// - To keep the pages that compactions leave partly empty from raising NOSPACE. A cluster with
//   retention-min or quotas of prefixes relies on compaction for its space. Each of its members
//   therefore defragments near the store's quota, and may exceed that quota until it has finished.

import type { LogFields } from "../../base/ports.ts";
import type { MemberContext } from "../context.ts";
import { logTexts } from "../logTexts.ts";
import type { Completion } from "../service.ts";
import type { Defragment } from "./defragment.ts";
import type { DiskLimit } from "./diskLimit.ts";
import type { Quota } from "./quota.ts";
import { SparseStore } from "./sparseStore.ts";

/** A defragmentation may begin at this share of the store's quota. */
const startShare = 0.9;
/** Below the quota, it begins only if the size has changed by this share since the last one. */
const changeShare = 0.05;
/** The largest gap that a compacted row leaves. A larger row has its own pages, which are freed. */
const emptyBytesPerRowMax = 2_048;
/** A failure is repeated after this time, or when the store has shrunk to this share. */
const retryMs = 600_000;
const retryShare = 0.5;

interface AutoDefragmentParts {
  readonly defragment: Pick<Defragment, "add">;
  readonly quota: Quota;
  readonly disk: DiskLimit;
}

export class AutoDefragment {
  readonly #context: MemberContext;
  readonly #parts: AutoDefragmentParts;
  readonly #sparseStore: SparseStore;
  /** `compactedRows` when the store last had no gaps; -Infinity if that was before this start. */
  #denseRows: number;
  #denseBytes = 0;
  #limits = { version: -1, bytes: 0 };
  #isRunning = false;
  #retry = { atMs: Number.NEGATIVE_INFINITY, belowBytes: 0, wasOptional: false };

  constructor(context: MemberContext, parts: AutoDefragmentParts) {
    const { state } = context;
    this.#context = context;
    this.#parts = parts;
    this.#sparseStore = new SparseStore(context, parts.disk);
    this.#denseRows = state.current.store.compactedRevision > 0 ? Number.NEGATIVE_INFINITY : 0;
    state.onReplaced(() => {
      this.#denseRows = 0;
      this.#sparseStore.reset();
    });
  }

  /** Call it in ticks, and when the store has changed. */
  check(): void {
    const { effective, state, ports } = this.#context;
    const { store } = state.current;
    const { quota, disk } = this.#parts;
    // The size must not be that from before a defragmentation.
    if (quota.reclaimableBytes > 0) quota.onWritten();
    quota.reclaimableBytes = 0;

    const emptyBytes = emptyBytesPerRowMax * (store.counters.compactedRows - this.#denseRows);
    const isSparse = this.#sparseStore.check(emptyBytes);
    const { atMs, belowBytes, wasOptional } = this.#retry;
    const hasFailed = ports.clock.nowMs() < atMs && disk.size.inUseBytes >= belowBytes;
    // An optional run gives way to a download, which one for the quota may interrupt.
    if (hasFailed && !wasOptional) return;

    if (isSparse && !hasFailed && !this.#isRunning) {
      const { allocatedBytes: size, inUseBytes: used } = disk.size;
      const isOptional = !disk.isReached;
      this.#start(logTexts.freeSpaceDefragmentation, { used, size }, { isOptional });
    }

    const { quotaBytes } = effective;
    if (!Number.isFinite(quotaBytes)) return;
    quota.reclaimableBytes = Math.min(emptyBytes, this.#compactedBytesMax(), quotaBytes);
    if (this.#isRunning || quota.reclaimableBytes === 0) return;

    const { usedBytes } = quota.limit;
    const hasChanged = Math.abs(usedBytes - this.#denseBytes) >= changeShare * quotaBytes;
    const startBytes = hasChanged ? startShare * quotaBytes : quotaBytes;
    if (usedBytes >= startBytes) {
      this.#start(logTexts.automaticDefragmentation, { used: usedBytes, quota: quotaBytes });
    }
  }

  /** The most that can be written between two compactions, and is expected to become free. */
  #compactedBytesMax(): number {
    const { config, store } = this.#context.state.current;
    if (config.values.retentionMin !== undefined) return Number.POSITIVE_INFINITY;

    if (config.version !== this.#limits.version) {
      const limits = store.quotas.all.map(({ bytesMax }) => bytesMax).filter(Number.isFinite);
      this.#limits = { version: config.version, bytes: limits.reduce((a, b) => a + b, 0) };
    }
    return this.#limits.bytes;
  }

  #start(message: string, fields: LogFields, { isOptional = false } = {}): void {
    const { state, ports } = this.#context;
    const { store } = state.current;
    const { compactedRows } = store.counters;
    this.#isRunning = true;
    ports.log.info(message, fields);

    const completion: Completion<void> = {
      onResult: () => {
        this.#isRunning = false;
        if (store === state.current.store) this.#denseRows = compactedRows;
        this.#sparseStore.reset();
        this.#denseBytes = ports.backend.engine.size().inUseBytes;
      },
      onRejected: () => {
        this.#isRunning = false;
        const belowBytes = retryShare * this.#parts.disk.size.inUseBytes;
        this.#retry = { atMs: ports.clock.nowMs() + retryMs, belowBytes, wasOptional: isOptional };
      },
    };
    this.#parts.defragment.add(completion, { isAutomatic: true, isOptional });
    ports.requestTurn();
  }
}
