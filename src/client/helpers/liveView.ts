// A read-only map of the keys below a prefix, which follows their changes.
import {
  copyBytes,
  equalBytes,
  fromLatin1,
  toLatin1,
  utf8Bytes,
  utf8Text,
} from "../../base/bytes.ts";
import type { Codec } from "../codec.ts";
import { Backoff, pause, type WaitOptions } from "../connection/retry.ts";
import { type FollowBatch, followRange } from "../follow.ts";
import { describe, requiredInteger } from "../numbers.ts";
import { waitOptions } from "../options.ts";
import { type Bytes, quoteKey, toBytes } from "../requests.ts";
import type { KeyValue } from "../results.ts";
import { type OptionsOf, warnUnknownOptions } from "../unknownOptions.ts";
import {
  BackgroundTask,
  type HelperOptions,
  helperOptions,
  requireFunction,
} from "./backgroundTask.ts";
import type { HelperStore } from "./helperStore.ts";

export interface ViewOptions<T> extends HelperOptions {
  /**
   * Decodes and validates the values, such as `json(schema)`. If it throws, `onError` receives the
   * error and the key keeps its last valid value. Default: UTF-8 text.
   */
  readonly codec?: Pick<Codec<T>, "decode">;
  /**
   * Limits the wait until the keys are first loaded. The error's `cause` is then the last error that
   * was retried. Default: no limit.
   */
  readonly timeoutMs?: number;
}

const viewOptions: OptionsOf<ViewOptions<unknown>> = {
  codec: true,
  timeoutMs: true,
  ...helperOptions,
};

export interface ViewChange<T> {
  /** The key without the view's prefix. */
  readonly key: string;
  /** Undefined if the key was deleted. */
  readonly value: T | undefined;
  /** Undefined if the key is new. */
  readonly previous: T | undefined;
}

/** The events of a view, with the argument of their listeners. */
export interface ViewEvents<T> {
  /**
   * The view has applied one transaction, or the differences that it found by reloading. A write of
   * the same value is not a change.
   */
  readonly change: readonly ViewChange<T>[];
  /** The new value of `isConnected`. */
  readonly connection: boolean;
}

type Listeners<T> = { readonly [E in keyof ViewEvents<T>]: Set<(event: ViewEvents<T>[E]) => void> };

/** How long `waitFor` expects an event before it asks whether there is one. */
const eventWaitMs = 100;

export class LiveView<T> implements ReadonlyMap<string, T>, AsyncDisposable {
  readonly #store: HelperStore;
  readonly #prefix: Uint8Array;
  readonly #codec: Pick<Codec<T>, "decode">;
  readonly #task: BackgroundTask;
  readonly #values = new Map<string, T>();
  /** The bytes of all keys and values as Latin-1, including the invalid ones. */
  readonly #stored = new Map<string, string>();
  readonly #listeners: Listeners<T> = { change: new Set(), connection: new Set() };
  #revision = 0;
  /** The ID of the data that `#revision` belongs to. */
  #historyId: string | undefined;
  #isConnected = false;
  /** The running call of `#skipAhead`, which all waiters share. */
  #skipping: Promise<void> | undefined;

  private constructor(store: HelperStore, prefix: Bytes, options: ViewOptions<T>) {
    this.#store = store;
    this.#prefix = copyBytes(toBytes(prefix, "prefix"));
    // The overloads of `client.view` make T a string if there is no codec.
    this.#codec = options.codec ?? { decode: (bytes) => utf8Text(bytes) as T };
    requireFunction("codec.decode", this.#codec.decode);
    const attempt = (signal: AbortSignal): Promise<void> =>
      this.#follow(signal).finally(() => this.#setConnected(false));
    this.#task = new BackgroundTask({ name: "view", attempt }, options);
  }

  /** @internal */
  static async start<T>(
    store: HelperStore,
    prefix: Bytes,
    options: ViewOptions<T>,
  ): Promise<LiveView<T>> {
    warnUnknownOptions("client.view", options, viewOptions);
    const view = new LiveView(store, prefix, options);
    await view.#task.untilStarted(() => view.#revision > 0, options);
    return view;
  }

  /** The view shows the keys as they were at this revision. */
  get revision(): number {
    return this.#revision;
  }

  /** Whether the view is receiving changes. If not, it keeps its last contents. */
  get isConnected(): boolean {
    return this.#isConnected;
  }

  /** Resolves when the view or its client is closed. Rejects after a permanent error. */
  get done(): Promise<void> {
    return this.#task.done;
  }

  get size(): number {
    return this.#values.size;
  }

  /** @param key the key without the view's prefix. */
  get(key: string): T | undefined {
    return this.#values.get(key);
  }

  has(key: string): boolean {
    return this.#values.has(key);
  }

  // The iterator types depend on the program's version of TypeScript and its `lib` setting.
  keys(): ReturnType<ReadonlyMap<string, T>["keys"]> {
    return this.#values.keys();
  }

  values(): ReturnType<ReadonlyMap<string, T>["values"]> {
    return this.#values.values();
  }

  entries(): ReturnType<ReadonlyMap<string, T>["entries"]> {
    return this.#values.entries();
  }

  [Symbol.iterator](): ReturnType<ReadonlyMap<string, T>["entries"]> {
    return this.entries();
  }

  /**
   * Makes `console.log` show the contents.
   * @internal
   */
  [Symbol.for("nodejs.util.inspect.custom")](): ReadonlyMap<string, T> {
    return this.#values;
  }

  forEach(
    visit: (value: T, key: string, map: ReadonlyMap<string, T>) => void,
    thisArg?: unknown,
  ): void {
    for (const [key, value] of this.#values) visit.call(thisArg, value, key, this);
  }

  /**
   * Adds a listener. If it throws, that is an uncaught exception, as with an `EventTarget`.
   * @returns a function that removes the listener.
   */
  on<E extends keyof ViewEvents<T>>(
    event: E,
    listener: (event: ViewEvents<T>[E]) => void,
  ): () => void {
    if (!Object.hasOwn(this.#listeners, event)) {
      throw new RangeError(`event must be "change" or "connection"; received ${describe(event)}`);
    }
    requireFunction("listener", listener);
    this.#listeners[event].add(listener);
    return () => void this.#listeners[event].delete(listener);
  }

  /**
   * Waits until the view is connected and has reached a revision, such as the `header.revision` of a
   * write. The write need not have changed a key of the view.
   */
  async waitFor(revision: number, options: WaitOptions = {}): Promise<void> {
    warnUnknownOptions("view.waitFor", options, waitOptions);
    requiredInteger("revision", revision);
    const ended = new AbortController();
    void this.#skipAheadUntil(ended.signal);
    // The revision of a disconnected view may be from before a restore, and thus too high.
    const isReached = (): boolean => this.#isConnected && this.#revision >= revision;
    await this.#task.until(isReached, options).finally(() => ended.abort());
  }

  /** Stops following changes. The contents remain readable. */
  close(): Promise<void> {
    return this.#task.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const range = { prefix: this.#prefix };
    const [{ header }, historyId] = await Promise.all([
      this.#store.getAll(range, { countOnly: true, signal }),
      this.#store.historyId({ signal }),
    ]);
    // A cluster that was restored or has lost its data may repeat revisions, so read it again.
    // etcd has no history ID, so it may have been restored during any interruption.
    const isSameHistory = historyId !== undefined && historyId === this.#historyId;
    const resumes = isSameHistory && header.revision >= this.#revision;
    if (!resumes) this.#historyId = undefined;
    this.#setConnected(resumes);
    const options = { signal, ...(resumes && { from: this.#revision + 1 }) };
    for await (const batch of followRange(this.#store, range, options)) {
      // `#skipAhead` may have passed this batch.
      if (this.#isConnected && batch.revision <= this.#revision) continue;
      this.#historyId = historyId;
      this.#apply(batch);
      this.#setConnected(true);
    }
  }

  #apply({ events, isSnapshot, revision }: FollowBatch): void {
    const deleted = new Set(isSnapshot ? this.#stored.keys() : []);
    const changes: (ViewChange<T> | undefined)[] = [];
    for (const { kind, pair } of events) {
      const id = toLatin1(pair.key);
      if (kind === "delete") deleted.add(id);
      else {
        deleted.delete(id);
        changes.push(this.#put(id, pair));
      }
    }
    for (const id of deleted) changes.push(this.#delete(id));
    this.#revision = revision;
    const applied = changes.filter((change) => change !== undefined);
    if (applied.length > 0) this.#emit("change", applied);
    this.#task.notify();
  }

  #put(id: string, pair: KeyValue): ViewChange<T> | undefined {
    const bytes = toLatin1(pair.value);
    if (this.#stored.get(id) === bytes) return undefined;
    this.#stored.set(id, bytes);
    try {
      const key = this.#nameOf(pair.key);
      if (key === undefined) throw new TypeError(`key ${quoteKey(pair.key)} must be valid UTF-8`);
      const change = { key, value: pair.as(this.#codec), previous: this.#values.get(key) };
      this.#values.set(key, change.value);
      return change;
    } catch (error) {
      this.#task.report(error);
      return undefined;
    }
  }

  #delete(id: string): ViewChange<T> | undefined {
    this.#stored.delete(id);
    const key = this.#nameOf(fromLatin1(id));
    if (key === undefined) return undefined;
    const previous = this.#values.get(key);
    return this.#values.delete(key) ? { key, value: undefined, previous } : undefined;
  }

  /** @returns undefined for a binary key, whose text could equal that of another key. */
  #nameOf(key: Uint8Array): string | undefined {
    const bytes = key.subarray(this.#prefix.length);
    const name = utf8Text(bytes);
    return equalBytes(utf8Bytes(name), bytes) ? name : undefined;
  }

  async #skipAheadUntil(signal: AbortSignal): Promise<void> {
    for (const backoff = new Backoff(); ; ) {
      await pause(eventWaitMs + backoff.failed(), signal);
      if (signal.aborted) return;
      // An outage also ends the watch, which reports it.
      this.#skipping ??= this.#skipAhead().catch(() => {});
      await this.#skipping;
      this.#skipping = undefined;
    }
  }

  /**
   * Moves to the cluster's revision if no key has changed, because no event will then do that. A
   * progress request would be cheaper, but its response can overtake events in etcd before 3.5.13.
   */
  async #skipAhead(): Promise<void> {
    const from = this.#revision;
    const newer = { minModRevision: from + 1, keysOnly: true, limit: 1 };
    const { header, pairs, count } = await this.#store.getAll({ prefix: this.#prefix }, newer);
    const isUnchanged = pairs.length === 0 && count === this.#stored.size;
    if (!isUnchanged || !this.#isConnected || this.#revision !== from) return;
    this.#revision = Math.max(from, header.revision);
    this.#task.notify();
  }

  #setConnected(isConnected: boolean): void {
    if (isConnected === this.#isConnected) return;
    this.#isConnected = isConnected;
    this.#emit("connection", isConnected);
    this.#task.notify();
  }

  /** The listeners run before the next batch is applied, and their exceptions do not stop the view. */
  #emit<E extends keyof ViewEvents<T>>(name: E, event: ViewEvents<T>[E]): void {
    const listeners = this.#listeners[name];
    for (const listener of listeners) {
      queueMicrotask(() => listeners.has(listener) && listener(event));
    }
  }
}
