// Hash of the key space up to a revision, computed in bounded steps between other work. It covers
// revision, kind and row of everything that compaction keeps. Members with the same compacted
// revision therefore get the same hash, whatever each one has already deleted or written.
import { Revision } from "../../../base/brand.ts";
import { errCompacted, errFutureRevision } from "../../../base/errors.ts";
import { visitHistory } from "../history.ts";
import { noKey } from "../index/keyTable.ts";
import type { ReadAhead } from "../rows/readAhead.ts";
import { StoredHead } from "../rows/row.ts";
import type { StoreState } from "../state.ts";
import { EtcdSum, PeerSum, type RowSum } from "./rowSums.ts";

/** Clients get etcd's hash, and members compare their own; see rowSums.ts. */
export type HashKind = "etcd" | "peer";

/** A step ends after the row that reaches this size. */
export const hashStepBytesMax = 1 << 19;

export interface ContentHash {
  /** An unsigned 32-bit number. */
  readonly hash: number;
  readonly hashRevision: Revision;
  /** The compacted revision, or -1 if the store was never compacted. */
  readonly compactRevision: number;
}

export class HashRun {
  readonly #state: StoreState;
  readonly #revision: number;
  readonly #compacted: number;
  readonly #release: () => void;
  readonly #head = new StoredHead();
  readonly #sum: RowSum;
  readonly #ahead: ReadAhead;
  #nextMainRevision = 0;
  #nextSubRevision = 0;

  /**
   * @param revision is 0 for the current one. As in etcd, a negative revision precedes all changes,
   *   so no rows are hashed.
   * @throws {EtcdError} for a compacted or future revision.
   */
  constructor(state: StoreState, revision: number, kind: HashKind = "etcd") {
    if (revision > state.revision) throw errFutureRevision;
    if (isBelow(revision, state.compacted)) throw errCompacted;

    this.#state = state;
    this.#ahead = state.rows.readAhead();
    this.#revision = revision === 0 ? state.revision : revision;
    this.#compacted = state.compacted;
    this.#release = state.holds.hold(state.compacted);

    if (kind === "peer") {
      this.#sum = new PeerSum();
    } else {
      this.#sum = new EtcdSum(state.compacted, (main, sub, stored) =>
        this.#isValueAt(this.#revision, main, sub, stored),
      );
    }
  }

  /**
   * Releases the rows that compactions have dropped meanwhile. Call it when the hash is complete or
   * no longer needed.
   */
  end(): void {
    this.#release();
  }

  /**
   * Processes up to `rowsMax` rows.
   * @returns the hash once it is complete.
   */
  step(rowsMax: number): ContentHash | undefined {
    let complete = true;
    const from = { main: this.#nextMainRevision, sub: this.#nextSubRevision };
    const { engine, rows: source } = this.#state;
    if (source.wantFrom(this.#ahead, from.main, from.sub)) return undefined;

    const cursor = source.cursor();
    cursor.beginStep({ keys: rowsMax, rows: rowsMax, bytes: hashStepBytesMax });
    visitHistory({ engine, recent: source.recent }, from, (main, sub, stored) => {
      if (main > this.#revision) return false;
      complete = !cursor.isStepOver;
      if (!complete) return false;

      cursor.advance();
      cursor.count(stored.length);
      this.#nextMainRevision = main;
      this.#nextSubRevision = sub + 1;
      const isKept = main > this.#compacted || this.#isValueAt(this.#compacted, main, sub, stored);
      if (isKept) this.#sum.add(main, sub, stored);
      return true;
    });

    if (!complete) return undefined;
    return {
      hash: this.#sum.value,
      hashRevision: Revision(this.#revision),
      compactRevision: this.#compacted,
    };
  }

  /** Whether a row is the value of its key at `revision`; a tombstone never is. */
  #isValueAt(revision: number, main: number, sub: number, stored: Uint8Array): boolean {
    this.#head.read(stored);
    const { index } = this.#state;
    const slot = index.find(this.#head.key);
    if (slot === noKey) return false;
    const version = index.at(slot, revision);
    return version !== undefined && version.modified === main && version.sub === sub;
  }
}

const isBelow = (revision: number, floor: number): boolean => revision > 0 && revision < floor;
