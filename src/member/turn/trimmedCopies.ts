// The copies of a batch that is proposed again without some of its commands. All copies have the
// same stamp, so at most one is applied, but that can be any of them.
import { equalBytes } from "../../base/bytes.ts";
import { batchOrigin, commandCountOf, restampBatch } from "../../state/apply/command.ts";

export class TrimmedCopies {
  readonly #whole: Uint8Array;
  /** The positions that were left out, in that order. Each copy lacks a prefix of them. */
  readonly #dropped = new Set<number>();

  constructor(whole: Uint8Array) {
    this.#whole = whole;
  }

  /** Returns a copy that also lacks these positions. */
  drop(positions: readonly number[]): Uint8Array {
    for (const position of positions) this.#dropped.add(position);
    return this.#copyWithout(this.#dropped);
  }

  /** @returns the positions that `data` lacks; undefined if it is not one of the trimmed copies. */
  findDropped(data: Uint8Array): ReadonlySet<number> | undefined {
    const count = commandCountOf(this.#whole) - commandCountOf(data);
    if (count <= 0 || count > this.#dropped.size) return undefined;

    const dropped = new Set([...this.#dropped].slice(0, count));
    return equalBytes(this.#copyWithout(dropped), data) ? dropped : undefined;
  }

  #copyWithout(positions: ReadonlySet<number>): Uint8Array {
    return restampBatch(this.#whole, batchOrigin(this.#whole), (each) => !positions.has(each));
  }
}
