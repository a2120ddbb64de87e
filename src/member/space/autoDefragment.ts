// Keeps the history from which `planDefragmentation` decides, and starts its runs. They have two
// purposes:
//
// - To return the space of a store that has become much smaller than its file.
// - To keep the pages that compactions leave partly empty from raising NOSPACE. A cluster with
//   retention-min or quotas of prefixes relies on compaction for its space. Each of its members
//   therefore defragments near the store's quota, and may exceed that quota until it has finished.

import type { MemberId } from "../../base/brand.ts";
import { everyMember } from "../../raft/membership.ts";
import { Table } from "../../storage/engine.ts";
import type { MemberContext } from "../context.ts";
import { logTexts } from "../logTexts.ts";
import type { Completion } from "../service.ts";
import type { Defragment } from "../store/defragment.ts";
import {
  computeCopyReserveBytes,
  type DefragmentFacts,
  type DefragmentReason,
  estimateSparseCopy,
  isUrgent,
  planDefragmentation,
} from "./defragmentPolicy.ts";
import type { DiskLimit } from "./diskLimit.ts";
import type { Quota } from "./quota.ts";

/** The largest gap that a compacted row leaves. A larger row has its own pages, which are freed. */
const emptyBytesPerRowMax = 2_048;

interface AutoDefragmentParts {
  readonly defragment: Pick<Defragment, "add">;
  readonly quota: Quota;
  readonly disk: DiskLimit;
}

export class AutoDefragment {
  /** See `DefragmentPlan`. */
  quotaCreditBytes = 0;

  readonly #context: MemberContext;
  readonly #parts: AutoDefragmentParts;
  /** `compactedRows` when the store last had no gaps; -Infinity if that was before this start. */
  #denseRows: number;
  #denseBytes = 0;
  /** The most rows that the current file has held, and since when it is sparse. */
  #file: { rowsMax: number; sparseSinceMs?: number | undefined } = { rowsMax: 1 };
  #lastCompaction: { readonly revision: number; readonly ms?: number; readonly cycleMs: number };
  #limits = { version: -1, bytes: 0 };
  #isRunning = false;
  #failure: { reason: DefragmentReason; atMs: number; inUseBytes: number } | undefined;

  constructor(context: MemberContext, parts: AutoDefragmentParts) {
    const { state } = context;
    const revision = state.current.store.compactedRevision;
    this.#context = context;
    this.#parts = parts;
    this.#denseRows = revision > 0 ? Number.NEGATIVE_INFINITY : 0;
    this.#lastCompaction = { revision, cycleMs: 0 };
    state.onReplaced(() => {
      this.#denseRows = 0;
      this.#file = { rowsMax: 1 };
    });
  }

  /** Call it in ticks, and when the store has changed. */
  check(): void {
    // The size must not be that from before a defragmentation.
    if (this.quotaCreditBytes > 0) this.#parts.quota.measure();

    const plan = planDefragmentation(this.#context.spaceRules, this.#observe());
    this.quotaCreditBytes = plan.quotaCreditBytes;
    if (plan.start !== undefined) this.#start(plan.start, plan.freeBytesMin);
  }

  #observe(): DefragmentFacts {
    const { ports, raft, state } = this.#context;
    const { quota, disk } = this.#parts;
    const { counters, compactedRevision: revision } = state.current.store;
    const nowMs = ports.clock.nowMs();
    if (revision !== this.#lastCompaction.revision) {
      const cycleMs = nowMs - (this.#lastCompaction.ms ?? nowMs);
      this.#lastCompaction = { revision, ms: nowMs, cycleMs };
    }

    const emptyBytes = emptyBytesPerRowMax * (counters.compactedRows - this.#denseRows);
    return {
      disk: ports.disk && disk.facts,
      size: disk.size,
      unwrittenBytes: state.current.unflushedBytes,
      isRunning: this.#isRunning,
      sparse: ports.disk && this.#observeSparseness(nowMs, emptyBytes),
      cycleMs: this.#lastCompaction.cycleMs,
      rank: {
        inCluster: this.#findRank(everyMember(raft.membership)),
        onDisk: this.#findRank(disk.sharingMembers),
      },
      quota: quota.limit,
      gapBytes: Math.min(emptyBytes, this.#compactedBytesMax()),
      denseBytes: this.#denseBytes,
      failure: this.#failure && { ...this.#failure, agoMs: nowMs - this.#failure.atMs },
    };
  }

  #observeSparseness(nowMs: number, emptyBytesMax: number): DefragmentFacts["sparse"] {
    const { ports, spaceRules: rules } = this.#context;
    const { disk } = this.#parts;
    const file = this.#file;
    let copyBytes: number | undefined;
    if (disk.size.allocatedBytes >= rules.bytes.gainMin) {
      const rows = ports.backend.engine.rowCount(Table.key);
      file.rowsMax = Math.max(file.rowsMax, rows);
      const gaps = { rowShare: rows / file.rowsMax, emptyBytesMax };
      copyBytes = estimateSparseCopy(rules, disk.size, gaps);
    }

    file.sparseSinceMs = copyBytes === undefined ? undefined : (file.sparseSinceMs ?? nowMs);
    if (copyBytes === undefined) return undefined;
    return { copyBytes, forMs: nowMs - (file.sparseSinceMs ?? nowMs) };
  }

  /** The number of these members that precede this one. The leader is the last. */
  #findRank(members: readonly MemberId[]): number {
    const { identity, raft } = this.#context;
    if (raft.leader === identity.id) return Math.max(0, members.length - 1);
    return members.filter((id) => id < identity.id && id !== raft.leader).length;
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

  #start(reason: DefragmentReason, freeBytesMin: number): void {
    const { state, ports, spaceRules } = this.#context;
    const { defragment, quota, disk } = this.#parts;
    const { store } = state.current;
    const { compactedRows } = store.counters;
    this.#isRunning = true;
    if (reason === "quota") {
      const { usedBytes: used, bytes } = quota.limit;
      ports.log.info(logTexts.automaticDefragmentation, { used, quota: bytes });
    } else {
      const { allocatedBytes: size, inUseBytes: used } = disk.size;
      ports.log.info(logTexts.freeSpaceDefragmentation, { used, size });
    }

    const completion: Completion<void> = {
      onResult: () => {
        this.#isRunning = false;
        if (store === state.current.store) this.#denseRows = compactedRows;
        this.#file = { rowsMax: 1 };
        this.#denseBytes = ports.backend.engine.size().inUseBytes;
      },
      onRejected: () => {
        this.#isRunning = false;
        this.#failure = { reason, atMs: ports.clock.nowMs(), inUseBytes: disk.size.inUseBytes };
      },
    };
    defragment.add(completion, {
      isOptional: !isUrgent(reason),
      keptFreeBytes: (freeBytes) =>
        Math.max(freeBytesMin, computeCopyReserveBytes(spaceRules, freeBytes)),
    });
    ports.requestTurn();
  }
}
