// The mutable state of a store, private to the files of this directory.

import type { Revision } from "../../base/brand.ts";
import type { Engine } from "../../storage/engine.ts";
import { mixBytes, mixInteger, mixWord } from "./checksums/digest.ts";
import { StoreCounters } from "./counters.ts";
import type { Index } from "./index/index.ts";
import type { LeaseIndex } from "./leases.ts";
import { PrefixQuotas } from "./prefixQuotas.ts";
import { PageCounts } from "./queries/pageCounts.ts";
import { RevisionHolds } from "./revisionHolds.ts";
import type { RowPlace, RowWriter } from "./rows/row.ts";
import type { Rows } from "./rows/rows.ts";

/** One change of a transaction, in the order of execution. */
export interface Change {
  readonly kind: "put" | "delete";
  /** The key in latin1, one character per byte. */
  readonly key: string;
  /** The `kv` field of the event. Read it during the sink's call; the bytes then stay valid. */
  readonly row: Uint8Array;
  readonly rowBytes: number;
}

/**
 * Receives every transaction that changed something, in the order of revisions, before the caller
 * gets its response.
 */
export interface ChangeSink {
  onChanges(revision: Revision, changes: readonly Change[]): void;
  /** Called for a revision whose changes are too many or too large to list them. */
  onLongChange(revision: Revision, change: LongChange): void;
  /** Called when the store has skipped to a revision, and is compacted there. */
  onRaised?(revision: Revision): void;
}

/** The changes that are not listed can be found in the history. */
export interface LongChange {
  /** All changes except the long deletions and the lazy copies. */
  readonly changes: readonly Change[];
  /** The first and last key of each long deletion or lazy copy, in latin1. */
  readonly unlisted: readonly { readonly first: string; readonly last: string }[];
}

/** How the work of a long deletion is split. */
export interface LongDeleteBounds {
  /** The minimum number of keys for which a deletion counts as long. */
  readonly keysMin: number;
  /** The number of keys whose tombstones are recorded in the histories in one step. */
  readonly keysPerStep: number;
  /**
   * The maximum number of rows in a batch while the deletion is written, since passing on a large
   * batch blocks the thread.
   */
  readonly batchRowsMax: number;
}

export const defaultLongDeletes: LongDeleteBounds = {
  keysMin: 512,
  keysPerStep: 256,
  batchRowsMax: 1_024,
};

/** Bytes of a row that the digest includes: its start, with key and revisions, and its end. */
const sampledHeadBytes = 32;
const sampledTailBytes = 16;

/** Keys between two calls of `onWork`. */
const keysPerWorkCallback = 64;

export class StoreState {
  readonly engine: Engine;
  readonly index: Index;
  readonly rows: Rows;
  readonly writer: RowWriter;
  readonly leases: LeaseIndex;
  readonly sinks: ChangeSink[] = [];
  readonly counters = new StoreCounters();
  readonly quotas: PrefixQuotas;
  readonly pageCounts: PageCounts;
  readonly holds = new RevisionHolds();
  readonly longDeletes: LongDeleteBounds;
  /** See `StoreOptions`. */
  readonly copyBytesMax: () => number;

  /**
   * Current main revision. Within a transaction, this is the transaction's own from its first
   * change on.
   */
  revision: number;
  /** Last compacted revision; -1 if there is none. */
  compacted: number;
  /** Last compaction whose rows are all deleted, or will be with the next batch. */
  swept: number;
  /** Digest of all changes since the store was created, if `hasDigest`; see `Store.stateHash`. */
  digest: number;
  readonly hasDigest: boolean;

  /** Revisions of compacted rows that the next batch deletes, as pairs of main and sub. */
  deletions: number[] = [];
  /** Whether something other than rows changed since the last batch. */
  dirty = false;
  /** Whether another store has replaced this one, whose engine is closed. */
  isReplaced = false;
  onWork = (): void => {};
  #processedKeyCount = 0;

  constructor(parts: {
    engine: Engine;
    index: Index;
    rows: Rows;
    writer: RowWriter;
    leases: LeaseIndex;
    saved: { revision: number; compacted: number; swept: number; digest: number };
    longDeletes: LongDeleteBounds;
    hasDigest: boolean;
    copyBytesMax: () => number;
  }) {
    this.copyBytesMax = parts.copyBytesMax;
    this.hasDigest = parts.hasDigest;
    this.longDeletes = parts.longDeletes;
    this.engine = parts.engine;
    this.index = parts.index;
    this.quotas = new PrefixQuotas(parts.index);
    this.pageCounts = new PageCounts(parts.index);
    this.rows = parts.rows;
    this.writer = parts.writer;
    this.leases = parts.leases;

    this.revision = parts.saved.revision;
    this.compacted = parts.saved.compacted;
    this.swept = parts.saved.swept;
    this.digest = parts.saved.digest;
  }

  /** Digests only the start and end of a row, so that a long value costs no more. */
  digestRow({ slab, from, to }: RowPlace): void {
    const headEnd = Math.min(to, from + sampledHeadBytes);
    let digest = mixBytes(this.digest, slab.bytes, from, headEnd);
    if (headEnd < to) {
      digest = mixBytes(digest, slab.bytes, Math.max(headEnd, to - sampledTailBytes), to);
    }
    this.digest = mixWord(digest, to - from);
  }

  /**
   * Adds a long deletion to the digest at constant cost: its position and number of keys are
   * enough, since the previous state determines the keys.
   */
  digestRun(run: { readonly main: number; readonly sub: number; readonly count: number }): void {
    this.digest = mixInteger(mixInteger(mixInteger(this.digest, run.main), run.sub), run.count);
  }

  /** Counts one key that is processed by work which cannot be divided into steps. */
  countWork(): void {
    this.#processedKeyCount = (this.#processedKeyCount + 1) % keysPerWorkCallback;
    if (this.#processedKeyCount === 0) this.onWork();
  }

  /**
   * Whether history up to a revision may be removed: the long deletions up to there must be settled
   * and written, and so must the copies. Later ones do not matter, since the keys and values that
   * they need are not removed.
   */
  mayRemove(revision: number): boolean {
    return revision < Math.min(this.index.firstUnsettled, this.rows.recent.firstLazy);
  }
}
