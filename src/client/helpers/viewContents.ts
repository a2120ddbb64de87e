// The decoded keys and values of a live view.
import { fromLatin1, toLatin1, utf8Bytes, utf8Text } from "../../base/bytes.ts";
import type { Codec } from "../codecs/codec.ts";
import { quoteKey } from "../kv/requests.ts";
import type { KeyValue } from "../kv/results.ts";
import { pauseIfDue } from "../timeSlice.ts";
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
  #stored = new Map<string, Stored>();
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

  /**
   * Decodes events in slices, so that leases are renewed meanwhile. The contents do not change yet,
   * and nothing else may be applied until the result is called or dropped.
   * @param isSnapshot whether the events replace the contents. They must then be in key order.
   * @returns a function that applies all events at once.
   */
  async prepare(
    events: readonly WatchEvent[],
    isSnapshot: boolean,
    signal: AbortSignal,
  ): Promise<() => ViewChange<T>[]> {
    const draft = new ViewContents(this.#prefixBytes, this.#codec, this.#onInvalid);
    const deleted = new Set<string>();
    const changes: ViewChange<T>[] = [];

    for (const { kind, pair } of events) {
      const paused = pauseIfDue();
      if (paused !== undefined) await paused.then(() => signal.throwIfAborted());

      const id = toLatin1(pair.key.subarray(this.#prefixBytes));
      if (kind === "delete") {
        deleted.add(id);
      } else {
        deleted.delete(id);
        draft.#copyFrom(this, id);
        const change = draft.#put(id, pair);
        if (change !== undefined) changes.push(change);
      }
    }

    for (const id of isSnapshot ? this.#stored.keys() : deleted) {
      const paused = pauseIfDue();
      if (paused !== undefined) await paused.then(() => signal.throwIfAborted());
      if (isSnapshot && draft.#stored.has(id)) continue;

      draft.#copyFrom(this, id);
      const change = draft.#delete(id);
      if (change !== undefined) changes.push(change);
    }

    return () => {
      if (isSnapshot) this.#replaceWith(draft);
      else this.#merge(draft, deleted, changes);
      return changes;
    };
  }

  /** Gives a draft the current state of a key, unless it already has a later one. */
  #copyFrom(source: ViewContents<T>, id: string): void {
    const stored = source.#stored.get(id);
    if (stored === undefined || this.#stored.has(id)) return;

    this.#stored.set(id, stored);
    const key = decodeKey(id);
    if (key === undefined || !source.#values.has(key)) return;
    this.#values.set(key, source.#values.get(key) as T);
  }

  #replaceWith(draft: ViewContents<T>): void {
    this.#stored = draft.#stored;
    this.#values = draft.#values;
    this.#isSorted = true;
  }

  #merge(draft: ViewContents<T>, deleted: Set<string>, changes: readonly ViewChange<T>[]): void {
    for (const [id, stored] of draft.#stored) this.#stored.set(id, stored);
    for (const id of deleted) this.#stored.delete(id);

    for (const { key, value } of changes) {
      if (draft.#values.has(key)) {
        this.#isSorted &&= this.#values.has(key);
        this.#values.set(key, value as T);
      } else {
        this.#values.delete(key);
      }
    }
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

/** Sorting and loading convert every key, so printable ASCII has a fast path. */
const isAscii = (text: string): boolean => !/[^ -~]/.test(text);

/** Returns the key's bytes as Latin-1. */
const encodeKey = (name: string): string => (isAscii(name) ? name : toLatin1(utf8Bytes(name)));

/** @returns undefined for a binary key, whose text could equal that of another key. */
function decodeKey(id: string): string | undefined {
  if (isAscii(id)) return id;
  const name = utf8Text(fromLatin1(id));
  return encodeKey(name) === id ? name : undefined;
}
