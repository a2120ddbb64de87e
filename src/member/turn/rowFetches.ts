// Fetches the rows that reads have asked for while the store is not in memory. Clients take turns in
// small portions, so that a get does not wait for all rows of another client's list.
import { joinBytes } from "../../base/bytes.ts";
import { FairQueue } from "../../base/fairQueue.ts";
import { revisionKeyBytes } from "../../state/mvcc/revision.ts";
import type { Rows } from "../../state/mvcc/rows.ts";
import { parallelFetchesMax } from "../../storage/engine.ts";
import { clientOf } from "../requester.ts";
import type { ReadCompletion } from "../service.ts";

const portionBytes = 8 * revisionKeyBytes;

/** The rows of the current store. */
export type RowSource = () => Pick<Rows, "takeWanted" | "fetch">;

interface Fetch {
  readonly read: ReadCompletion;
  readonly onFetched: (read: ReadCompletion) => void;
  portionsLeft: number;
}

interface Portion {
  readonly fetch: Fetch;
  readonly keys: Uint8Array;
}

export class RowFetches {
  readonly #rows: RowSource;
  readonly #fetches = new Map<ReadCompletion, Fetch>();
  readonly #portions = new FairQueue<Portion>(portionBytes, ({ keys }) => keys.length);
  #inProgress = 0;

  constructor(rows: RowSource) {
    this.#rows = rows;
  }

  has(read: ReadCompletion): boolean {
    return this.#fetches.has(read);
  }

  /**
   * Call it after a step of the read.
   * @returns whether that step has asked for rows. `onFetched` is then called in a later turn.
   */
  begin(read: ReadCompletion, onFetched: (read: ReadCompletion) => void): boolean {
    const wanted = this.#rows().takeWanted();
    if (wanted === undefined) return false;
    const fetch = { read, onFetched, portionsLeft: Math.ceil(wanted.length / portionBytes) };
    this.#fetches.set(read, fetch);
    const client = clientOf(read);
    for (let at = 0; at < wanted.length; at += portionBytes)
      this.#portions.push(client, { fetch, keys: wanted.subarray(at, at + portionBytes) });
    this.#startPortions();
    return true;
  }

  /** @returns the reads that were waiting. */
  removeAll(): readonly ReadCompletion[] {
    const reads = [...this.#fetches.keys()];
    this.#fetches.clear();
    this.#portions.removeWhile(() => true);
    return reads;
  }

  #startPortions(): void {
    while (this.#inProgress < parallelFetchesMax && this.#portions.length > 0) {
      const portions = this.#takePortions();
      if (portions.length === 0) return;
      this.#inProgress++;
      this.#rows().fetch(joinBytes(portions.map(({ keys }) => keys)), () => {
        this.#inProgress--;
        for (const { fetch } of portions)
          if (--fetch.portionsLeft === 0 && this.#fetches.delete(fetch.read))
            fetch.onFetched(fetch.read);
        this.#startPortions();
      });
    }
  }

  /** Small portions go together, since a message to another thread costs more than reading a page. */
  #takePortions(): readonly Portion[] {
    const portions: Portion[] = [];
    for (let bytes = 0; bytes < portionBytes; ) {
      const portion = this.#portions.shift();
      if (portion === undefined) break;
      const { fetch, keys } = portion;
      // The last portion of a cancelled read is kept, because its completion ends the read.
      if (fetch.read.call?.cancelled === true && fetch.portionsLeft > 1) fetch.portionsLeft--;
      else {
        portions.push(portion);
        bytes += keys.length;
      }
    }
    return portions;
  }
}
