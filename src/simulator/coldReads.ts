// A store whose rows are sometimes not in memory, and whose fetches take time.
import type { ColdReads } from "../storage/engine.ts";
import type { DiskParts } from "./disk.ts";

/** One read in so many waits for the disk, and one fetch in so many finds the store in memory again. */
const waitOneIn = 8;
const warmOneIn = 16;

type Parts = Pick<DiskParts, "random" | "sites" | "later" | "coldReadUs">;

export class SimColdReads implements ColdReads {
  isCold = false;
  waitCount = 0;
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  onRead(): void {
    if (!this.#parts.random.oneIn(waitOneIn)) return;
    this.#parts.sites.count("read.waited");
    this.isCold = true;
    this.waitCount++;
  }

  fetch(_keys: Uint8Array, _keyBytes: number, done: () => void): void {
    const { random, sites, later, coldReadUs = 1 } = this.#parts;
    sites.count("read.fetched");
    if (random.oneIn(warmOneIn)) this.isCold = false;
    later(1 + random.integer(coldReadUs), done);
  }
}
