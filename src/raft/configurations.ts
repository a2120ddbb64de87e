// Which membership is in force: always the latest in the log, committed or not (thesis 4.1).
import { assert } from "../base/assert.ts";
import type { LogIndex } from "../base/brand.ts";
import { emptyBytes } from "../base/bytes.ts";
import { applyChange, decodeChange } from "./membership.ts";
import { type Configuration, type Entry, EntryKind, type Membership } from "./types.ts";

/** A configuration with the context that its proposer attached. */
export interface ChangedConfiguration extends Configuration {
  /** Empty if the configuration came from the state machine or a snapshot, not from an entry. */
  readonly context: Uint8Array;
}

/**
 * A member uses a configuration as soon as it appends the entry, so no election waits to learn of a
 * commit. Truncating the log reverts the truncated changes.
 */
export class Configurations {
  /** The configurations by index. The first is committed; at most one of the others is not. */
  #history: ChangedConfiguration[];
  /** The last configuration, and the index of its entry. Only this class assigns them. */
  latest!: Membership;
  latestIndex!: LogIndex;

  /** @param known at least one committed configuration, in order of their indexes. */
  constructor(known: readonly Configuration[]) {
    this.#history = known.map((one) => ({ ...one, context: emptyBytes }));
    this.#onChanged();
  }

  /** Membership in force at `index`; undefined if that is too old to be known. */
  at(index: LogIndex): Membership | undefined {
    return this.#history.findLast((one) => one.index <= index)?.membership;
  }

  /** The configuration that the entry at `index` created; undefined if it changed nothing. */
  createdBy(index: LogIndex): ChangedConfiguration | undefined {
    return this.#history.find((one) => one.index === index);
  }

  /** Configurations that a state machine at `index` has not applied yet. */
  after(index: LogIndex): readonly ChangedConfiguration[] {
    return this.#history.filter((one) => one.index > index);
  }

  /** @returns whether the membership changed. All members ignore the same invalid changes. */
  append({ index, kind, data }: Entry): boolean {
    if (kind !== EntryKind.membership) return false;

    const decoded = decodeChange(data);
    if (decoded === undefined) return false;
    const membership = applyChange(this.latest, decoded.change);
    if (typeof membership === "string") return false;

    this.#history.push({ index, membership, context: decoded.context });
    this.#onChanged();
    return true;
  }

  /** Reverts the changes after `last`, the new end of the log. */
  truncate(last: LogIndex): void {
    while (this.#history.length > 1 && this.latestIndex > last) {
      this.#history.pop();
      this.#onChanged();
    }
  }

  /** Drops the configurations that ended before `index`. */
  forgetBefore(index: LogIndex): void {
    while (this.#history[1] !== undefined && this.#history[1].index <= index) {
      this.#history.shift();
    }
  }

  restore({ index, membership }: Configuration): void {
    this.#history = [{ index, membership, context: emptyBytes }];
    this.#onChanged();
  }

  #onChanged(): void {
    const last = this.#history.at(-1);
    assert(last !== undefined, "there is always a configuration");
    this.latest = last.membership;
    this.latestIndex = last.index;
  }
}
