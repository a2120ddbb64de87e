// A digest of the keys and their revisions, computed in steps from the index alone. It reads no
// rows, so members can compare it however large their stores are. It is part of the peer protocol.
import { copyBytes, emptyBytes } from "../../../base/bytes.ts";
import type { Index } from "../index/index.ts";
import { finalizeDigest, mixBytes, mixInteger } from "./digest.ts";

export class KeyDigestRun {
  readonly #index: Index;
  readonly #revision: number;
  #nextKey = emptyBytes;
  #digest = 0;

  /** The run does not protect its revision from compaction. Abandon it if that happens. */
  constructor(index: Index, revision: number) {
    this.#index = index;
    this.#revision = revision;
  }

  /** @returns the digest once it is complete. */
  step(keysMax: number): number | undefined {
    const slots: number[] = [];
    this.#index.visit({ from: this.#nextKey, to: undefined }, (slot) => {
      slots.push(slot);
      return slots.length <= keysMax;
    });

    const [next] = slots.splice(keysMax);
    for (const slot of slots) this.#add(slot);
    if (next === undefined) return finalizeDigest(this.#digest);

    const { bytes, from, to } = this.#index.key(next);
    this.#nextKey = copyBytes(bytes.subarray(from, to));
    return undefined;
  }

  #add(slot: number): void {
    const found = this.#index.at(slot, this.#revision);
    if (found === undefined) return;

    const { bytes, from, to } = this.#index.key(slot);
    const numbers = [found.created, found.modified, found.sub, found.version];
    this.#digest = numbers.reduce(mixInteger, mixBytes(this.#digest, bytes, from, to));
  }
}
