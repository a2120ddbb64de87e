// Prepares the pushes that become part of the program's own transactions.
import { asNotApplied } from "../callError.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import { createSecret } from "../platform.ts";
import { findNextPosition, formatId, getLastJob } from "./ids.ts";
import { formatNumber, type Layout, type Write } from "./layout.ts";
import { commitWithRetries } from "./requests.ts";
import { countReserve, lacksReserve, restoreReserve } from "./reserve.ts";

/** With the count, these 60 random bits distinguish the IDs of different programs. */
const randomCharacters = 14;

/** It orders the pushes that have read the same position, whichever object has prepared them. */
let preparedCount = 0;

/** A push whose value is encoded, and which still needs a position. */
export interface StagedPush {
  readonly preparer: Preparer;
  buildWrites(position: number): Write[];
}

export class Preparer {
  readonly layout: Layout;
  readonly #client: KeyStore;
  #position = 0;

  constructor(client: KeyStore, layout: Layout) {
    this.#client = client;
    this.layout = layout;
  }

  /** The name of the queue, with its namespace. */
  get fullName(): Uint8Array {
    return this.#client.fullKey(this.layout.name);
  }

  stage(value: Uint8Array, delayMs: number): StagedPush {
    preparedCount++;
    const unique = `${formatNumber(preparedCount)}-${createSecret().slice(-randomCharacters)}`;
    return {
      preparer: this,
      buildWrites: (position) => this.layout.buildPush(formatId(position, unique), value, delayMs),
    };
  }

  /** Returns a position at the end of the queue. It fails if a quota has no room for the reserve. */
  async prepare(signal: AbortSignal | undefined): Promise<number> {
    const { layout } = this;
    const txn = this.#client.txn().then(getLastJob(layout, this.#position), countReserve(layout));

    try {
      const { header, results } = await commitWithRetries(txn, signal);
      if (lacksReserve(results[1])) await restoreReserve(this.#client, layout, signal);

      const next = findNextPosition(layout, header.revision, results[0]);
      this.#position = Math.max(this.#position, next);
      return this.#position;
    } catch (error) {
      throw asNotApplied(error);
    }
  }
}
