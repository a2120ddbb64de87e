// Keeps the next rows of a sequential reader in memory while the store is cold. It fetches one run
// of rows after the other, while the reader works on the earlier ones.
import { copyBytes, precedes } from "../../../base/bytes.ts";
import { type ColdReads, runBytes } from "../../../storage/engine.ts";

/** The reader may be at the end of the first run, so a step also needs the second. */
const runsMin = 2;
const runsMax = 4;

interface Runs {
  /** The key after each fetched run that the reader has not passed. */
  readonly ends: Uint8Array[];
  /** Whether there is nothing more to fetch. */
  isComplete: boolean;
}

export class ReadAhead {
  readonly #cold: ColdReads | undefined;
  readonly #onWanted: (ahead: ReadAhead) => void;
  #position: Uint8Array | undefined;
  #runs: Runs = { ends: [], isComplete: false };
  /** The list exists only while a fetch is in progress. */
  #listeners: (() => void)[] | undefined;

  /** @param onWanted called when the reader must wait. */
  constructor(cold: ColdReads | undefined, onWanted: (ahead: ReadAhead) => void) {
    this.#cold = cold;
    this.#onWanted = onWanted;
  }

  get stepBytesMax(): number {
    return this.#cold?.isCold === true ? runBytes : Number.POSITIVE_INFINITY;
  }

  /**
   * Call it before a step reads up to `stepBytesMax` of the key table from `key` on.
   * @returns whether the step must end instead. The member continues it after a fetch.
   */
  want(key: Uint8Array): boolean {
    if (this.#cold?.isCold !== true) {
      this.#position = undefined;
      return false;
    }

    if (this.#position === undefined || precedes(key, this.#position)) {
      this.#runs = { ends: [], isComplete: false };
    }
    const position = copyBytes(key);
    this.#position = position;

    const { ends, isComplete } = this.#runs;
    if (isComplete) return false;
    while (ends[0] !== undefined && !precedes(key, ends[0])) ends.shift();
    if (this.#listeners === undefined && ends.length < runsMax) {
      this.#fetch(this.#cold, ends.at(-1) ?? position);
    }

    if (ends.length >= runsMin) return false;
    this.#onWanted(this);
    return true;
  }

  /** Calls `done` after the fetch in progress. Returns false if there is none. */
  afterFetch(done: () => void): boolean {
    if (this.#listeners === undefined) return false;
    this.#listeners.push(done);
    return true;
  }

  #fetch(cold: ColdReads, from: Uint8Array): void {
    const runs = this.#runs;
    const listeners: (() => void)[] = [];
    this.#listeners = listeners;
    cold.fetchRun(from, (end) => {
      this.#listeners = undefined;
      if (end === undefined) runs.isComplete = true;
      else runs.ends.push(end);
      for (const listener of listeners) listener();
    });
  }
}
