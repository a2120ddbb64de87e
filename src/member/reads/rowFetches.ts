// Fetches the rows that reads and tasks have asked for while the store is not in memory. Clients
// take turns in small portions, so that a get does not wait for all rows of another client's list.
import { joinBytes } from "../../base/bytes.ts";
import { FairQueue } from "../../base/collections/fairQueue.ts";
import { revisionKeyBytes } from "../../state/mvcc/revision.ts";
import type { Rows } from "../../state/mvcc/rows/rows.ts";
import { parallelFetchesMax } from "../../storage/engine.ts";
import { clientOf, type Requester } from "../requester.ts";

const portionBytes = 8 * revisionKeyBytes;
/**
 * When this many portions wait, only a request's first is fetched, and it reads the rest itself.
 */
export const portionsMax = 65_536;

/** The rows of the current store. */
export type CurrentRows = () => Pick<Rows, "hasWanted" | "takeWanted" | "fetch">;

interface Fetch {
  readonly requester: Requester;
  readonly done: () => void;
  /** The number of unfinished portions, and of unfinished runs of its sequential readers. */
  partsLeft: number;
}

interface Portion {
  readonly fetch: Fetch;
  readonly keys: Uint8Array;
}

export class RowFetches {
  readonly #rows: CurrentRows;
  readonly #portions = new FairQueue<Portion>(portionBytes, ({ keys }) => keys.length);
  #inProgress = 0;

  constructor(rows: CurrentRows) {
    this.#rows = rows;
  }

  /** Whether the current step has asked for rows, and so cannot continue. */
  get hasWanted(): boolean {
    return this.#rows().hasWanted;
  }

  /**
   * Call it after each step of a read or task.
   * @returns whether that step has asked for rows. `done` is then called in a later turn.
   */
  begin(requester: Requester, done: () => void): boolean {
    const wanted = this.#rows().takeWanted();
    if (wanted === undefined) return false;

    const fetch = { requester, done, partsLeft: 0 };
    for (const ahead of wanted.runs) {
      if (ahead.afterFetch(() => finishPart(fetch))) fetch.partsLeft++;
    }

    const client = clientOf(requester);
    for (let at = 0; at < wanted.keys.length; at += portionBytes) {
      // The keys are copied, since a view would also keep those of the portions that are left out.
      this.#portions.push(client, { fetch, keys: wanted.keys.slice(at, at + portionBytes) });
      fetch.partsLeft++;
      if (this.#portions.length >= portionsMax) break;
    }

    this.#startPortions();
    return fetch.partsLeft > 0;
  }

  /** Drops the portions that have not started. Their `done` is never called. */
  stop(): void {
    this.#portions.removeWhile(() => true);
  }

  #startPortions(): void {
    while (this.#inProgress < parallelFetchesMax && this.#portions.length > 0) {
      const portions = this.#takePortions();
      if (portions.length === 0) return;

      this.#inProgress++;
      this.#rows().fetch(joinBytes(portions.map(({ keys }) => keys)), () => {
        this.#inProgress--;
        for (const { fetch } of portions) finishPart(fetch);
        this.#startPortions();
      });
    }
  }

  /** Combines small portions, since a message to another thread costs more than reading a page. */
  #takePortions(): readonly Portion[] {
    const portions: Portion[] = [];
    let bytes = 0;
    while (bytes < portionBytes) {
      const portion = this.#portions.shift();
      if (portion === undefined) break;

      const { fetch, keys } = portion;
      // The last portion of a cancelled read is kept, because its completion ends the read.
      if (fetch.requester.call?.cancelled === true && fetch.partsLeft > 1) {
        fetch.partsLeft--;
      } else {
        portions.push(portion);
        bytes += keys.length;
      }
    }
    return portions;
  }
}

function finishPart(fetch: Fetch): void {
  fetch.partsLeft--;
  if (fetch.partsLeft === 0) fetch.done();
}
