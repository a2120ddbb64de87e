import type { Prng } from "../../../src/base/prng.ts";
import type { PutRequest } from "../../../src/protocol/proto/kv.ts";
import type { ScenarioOptions } from "../../options.ts";
import { putRequest } from "../requests.ts";

/** Chooses keys at random, or each once in order. */
export class KeyPicker {
  readonly #random: Prng | undefined;
  readonly #keySpace: number;
  #next: number;

  /** Without `random`, the keys are chosen in order, starting at `first`. */
  constructor({ keySpace, first = 0, random }: KeyOrder) {
    this.#keySpace = keySpace;
    this.#next = first;
    this.#random = random;
  }

  next(): number {
    if (this.#random) return this.#random.integer(this.#keySpace);

    const key = this.#next % this.#keySpace;
    this.#next++;
    return key;
  }
}

interface KeyOrder {
  readonly keySpace: number;
  readonly first?: number;
  readonly random?: Prng;
}

/** An encoded message whose keys are placeholders, which `fill` overwrites in place. */
export class Template {
  readonly message: Buffer;
  readonly #keyOffsets: readonly number[];
  readonly #endOffsets: readonly number[];

  /** @param message must have `templateKey` for each key, and `templateEnd` for each range end. */
  constructor(message: Uint8Array, keySize: number, prefix = "") {
    this.message = Buffer.from(message);

    // The number is in the last 8 bytes. The bytes before are the same in all keys.
    const findNumberOffsets = (key: Uint8Array) =>
      findOffsets(this.message, key).map((at) => at + key.length - 8);
    this.#keyOffsets = findNumberOffsets(templateKey(keySize, prefix));
    this.#endOffsets = findNumberOffsets(templateEnd(keySize, prefix));
  }

  /** Writes the next key into each placeholder. A range ends `width` keys after its start. */
  fill(keys: Pick<KeyPicker, "next">, width = 0): Uint8Array {
    for (const [i, offset] of this.#keyOffsets.entries()) {
      const key = keys.next();
      writeKey(this.message, offset, key);
      const endOffset = this.#endOffsets[i];
      if (endOffset !== undefined) writeKey(this.message, endOffset, key + width);
    }
    return this.message;
  }
}

export function findOffsets(message: Buffer, mark: Uint8Array): readonly number[] {
  const offsets: number[] = [];
  for (let at = message.indexOf(mark); at >= 0; at = message.indexOf(mark, at + 1)) {
    offsets.push(at);
  }
  return offsets;
}

function writeKey(message: Buffer, offset: number, key: number): void {
  message.writeUInt32BE(Math.floor(key / 0x1_0000_0000), offset);
  message.writeUInt32BE(key >>> 0, offset + 4);
}

/** The placeholder for a key. Its bytes occur nowhere else in a request. */
function templateKey(keySize: number, prefix: string): Buffer {
  return Buffer.concat([Buffer.from(prefix), Buffer.alloc(keySize, 0xa5)]);
}

/** The placeholder for the end of a range. The bytes before the number are those of the keys. */
export function templateEnd(keySize: number, prefix: string): Uint8Array {
  const end = templateKey(keySize, prefix);
  return end.fill(0x5a, end.length - 8);
}

export function buildNumberedKey(keySize: number, number: number, prefix: string): Uint8Array {
  const key = templateKey(keySize, prefix);
  writeKey(key, key.length - 8, number);
  return key;
}

/** A put whose key is the placeholder. */
export function templatePut(
  { keySize, valSize }: Pick<ScenarioOptions, "keySize" | "valSize">,
  prefix = "",
): PutRequest {
  const value = Uint8Array.from({ length: valSize }, (_, i) => 32 + ((i * 31) % 90));
  return putRequest(templateKey(keySize, prefix), value);
}
