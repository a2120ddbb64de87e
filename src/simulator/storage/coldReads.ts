// A store whose rows are sometimes not in memory, and whose fetches take time.

import { copyBytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import { type ColdReads, type Engine, Table } from "../../storage/engine.ts";
import type { Sites } from "../faults/sites.ts";

/** The odds that a read waits for the disk. */
const waitOneIn = 8;
/** The odds that a fetch finds the store in memory again. */
const warmOneIn = 16;
/** A run is the consecutive rows of one fetch. It is short, so that a small store has several. */
const runRowsMax = 64;

interface Parts {
  readonly random: Prng;
  readonly sites: Sites;
  readonly later: (delayUs: number, run: () => void) => void;
}

export class SimColdReads implements ColdReads {
  isCold = false;
  waitCount = 0;
  readonly #parts: Parts;
  readonly #engine: Engine;
  readonly #fetchUsMax: () => number;

  constructor(parts: Parts, engine: Engine, fetchUsMax: () => number) {
    this.#fetchUsMax = fetchUsMax;
    this.#parts = parts;
    this.#engine = engine;
  }

  onRead(): void {
    if (!this.#parts.random.oneIn(waitOneIn)) return;
    this.#parts.sites.count("read.waited");
    this.isCold = true;
    this.waitCount++;
  }

  fetch(_keys: Uint8Array, _keyBytes: number, done: () => void): void {
    this.#parts.sites.count("read.fetched");
    this.#finishLater(done);
  }

  fetchRun(from: Uint8Array, done: (end: Uint8Array | undefined) => void): void {
    let rowsLeft = 1 + this.#parts.random.integer(runRowsMax);
    let end: Uint8Array | undefined;
    this.#engine.scan({ table: Table.key, from }, (key) => {
      if (rowsLeft === 0) end = copyBytes(key);
      rowsLeft--;
      return end === undefined;
    });

    this.#parts.sites.count("read.fetchedRun");
    this.#finishLater(() => done(end));
  }

  #finishLater(done: () => void): void {
    const { random, later } = this.#parts;
    if (random.oneIn(warmOneIn)) this.isCold = false;
    later(1 + random.integer(this.#fetchUsMax()), done);
  }
}
