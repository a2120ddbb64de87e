// The decoded keys and values of a live view.
import { fromLatin1, toLatin1, utf8Bytes, utf8Text } from "../../base/bytes.ts";
import type { Codec } from "../codecs/codec.ts";
import { quoteKey } from "../kv/requests.ts";
import type { KeyValue } from "../kv/results.ts";
import type { WatchEvent } from "../watch/watchEvent.ts";

/** The change of one key of a view. */
export interface ViewChange<T> {
  /** The key without the view's prefix. */
  readonly key: string;
  /** The new value, or undefined if the key was deleted. */
  readonly value: T | undefined;
  /** The previous value, or undefined if the key is new. */
  readonly previous: T | undefined;
}

interface Stored {
  /** The latest value as Latin-1. */
  readonly bytes: string;
  readonly isValid: boolean;
  /** The revision of the last valid value. */
  readonly revision: number | undefined;
}

export class ViewContents<T> {
  readonly #prefixBytes: number;
  readonly #codec: Pick<Codec<T>, "decode">;
  readonly #onInvalid: (error: unknown) => void;
  /** All keys, including the invalid ones, without the prefix. Latin-1 sorts in byte order. */
  readonly #stored = new Map<string, Stored>();
  #values = new Map<string, T>();
  #isSorted = true;

  constructor(
    prefixBytes: number,
    codec: Pick<Codec<T>, "decode">,
    onInvalid: (error: unknown) => void,
  ) {
    this.#prefixBytes = prefixBytes;
    this.#codec = codec;
    this.#onInvalid = onInvalid;
  }

  /** The number of keys below the prefix, including the invalid ones. */
  get storedCount(): number {
    return this.#stored.size;
  }

  /** The decoded values, in any order. */
  get values(): ReadonlyMap<string, T> {
    return this.#values;
  }

  /** Returns the values in key order. Sorting is deferred, since many views are never iterated. */
  sorted(): ReadonlyMap<string, T> {
    if (this.#isSorted) return this.#values;

    const entries = Array.from(this.#values, (entry) => ({ id: encodeKey(entry[0]), entry }));
    entries.sort((a, b) => (a.id < b.id ? -1 : 1));
    this.#values = new Map(entries.map(({ entry }) => entry));
    this.#isSorted = true;
    return this.#values;
  }

  revisionOf(key: string): number | undefined {
    return this.#values.has(key) ? this.#stored.get(encodeKey(key))?.revision : undefined;
  }

  /** @param isSnapshot whether the events replace the contents. */
  apply(events: readonly WatchEvent[], isSnapshot: boolean): ViewChange<T>[] {
    const deleted = new Set(isSnapshot ? this.#stored.keys() : []);
    const changes: (ViewChange<T> | undefined)[] = [];
    for (const { kind, pair } of events) {
      const id = toLatin1(pair.key.subarray(this.#prefixBytes));
      if (kind === "delete") {
        deleted.add(id);
      } else {
        deleted.delete(id);
        changes.push(this.#put(id, pair));
      }
    }

    for (const id of deleted) changes.push(this.#delete(id));
    return changes.filter((change) => change !== undefined);
  }

  #put(id: string, pair: KeyValue): ViewChange<T> | undefined {
    const bytes = toLatin1(pair.value);
    const old = this.#stored.get(id);
    const valid = { bytes, isValid: true, revision: pair.modRevision };
    if (old?.bytes === bytes) {
      if (old.isValid) this.#stored.set(id, valid);
      return undefined;
    }

    try {
      const key = decodeKey(id);
      if (key === undefined) throw new TypeError(`key ${quoteKey(pair.key)} must be valid UTF-8`);
      const change = { key, value: pair.as(this.#codec), previous: this.#values.get(key) };
      this.#isSorted &&= this.#values.has(key);
      this.#values.set(key, change.value);
      this.#stored.set(id, valid);
      return change;
    } catch (error) {
      this.#stored.set(id, { bytes, isValid: false, revision: old?.revision });
      this.#onInvalid(error);
      return undefined;
    }
  }

  #delete(id: string): ViewChange<T> | undefined {
    this.#stored.delete(id);
    const key = decodeKey(id);
    if (key === undefined) return undefined;
    const previous = this.#values.get(key);
    return this.#values.delete(key) ? { key, value: undefined, previous } : undefined;
  }
}

/**
 * Returns the key's bytes as Latin-1. Sorting calls this for every key, so ASCII has a fast path.
 */
const encodeKey = (name: string): string =>
  /[^ -~]/.test(name) ? toLatin1(utf8Bytes(name)) : name;

/** @returns undefined for a binary key, whose text could equal that of another key. */
function decodeKey(id: string): string | undefined {
  const name = utf8Text(fromLatin1(id));
  return encodeKey(name) === id ? name : undefined;
}
