// A store with a hub over it, streams whose client may stop reading, and what each watcher was
// sent.

import assert from "node:assert/strict";
import { LogIndex, noLease, Term } from "../../../src/base/brand.ts";
import { fromLatin1 } from "../../../src/base/bytes.ts";
import type { EtcdError } from "../../../src/base/errors.ts";
import { fullMemoryLimits, type MemoryLimits } from "../../../src/base/memory/memoryLimits.ts";
import { Prng } from "../../../src/base/prng.ts";
import {
  rowKeyText,
  rowModRevision,
  rowValue,
  toKeyValueSpans,
} from "../../../src/protocol/proto/row.ts";
import type { LongDeleteBounds } from "../../../src/state/mvcc/state.ts";
import { Store } from "../../../src/state/mvcc/store.ts";
import type { WatchLimits } from "../../../src/state/watch/capacity.ts";
import { Want, type WatchFlags } from "../../../src/state/watch/flags.ts";
import { WatchHub } from "../../../src/state/watch/hub.ts";
import type { EventMessage } from "../../../src/state/watch/message.ts";
import type { WatcherId, WatchSink, WatchStream } from "../../../src/state/watch/stream.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";

export interface SentEvent {
  readonly kind: string;
  readonly key: string;
  readonly value: string;
  readonly revision: number;
  readonly prev: string | undefined;
}

/** For example, "2+a 3-b" is a put of "a" in revision 2 and a deletion of "b" in revision 3. */
export const describeEvents = (events: readonly SentEvent[]): string =>
  events
    .map(({ kind, key, revision }) => `${revision}${kind === "put" ? "+" : "-"}${key}`)
    .join(" ");

/** Events as text: tests read them back. */
function encodeAsText(
  kind: "put" | "delete",
  row: Uint8Array,
  prevRow: Uint8Array | undefined,
): Uint8Array {
  const event: SentEvent = {
    kind,
    key: rowKeyText(row),
    value: textOf(rowValue(row)),
    revision: rowModRevision(row),
    prev: prevRow === undefined ? undefined : textOf(rowValue(prevRow)),
  };
  return Buffer.from(JSON.stringify(event));
}

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");
const eventOf = (bytes: Uint8Array): SentEvent => JSON.parse(textOf(bytes));

/** What one watcher was sent, in order. */
export interface Record {
  readonly messages: { readonly revision: number; readonly events: readonly SentEvent[] }[];
  /** For each message, whether it is a fragment that the next message continues. */
  readonly isContinued: boolean[];
  readonly progress: number[];
  compacted: number | undefined;
}

/** A client that takes messages while `open`, and one more. */
export class TestSink implements WatchSink {
  readonly records = new Map<WatcherId, Record>();
  readonly progress: number[] = [];
  readonly denied: { readonly id: WatcherId; readonly reason: string }[] = [];
  stopped = false;
  open = true;
  partsMax = 0;
  /** What is missing of the current message. */
  laterBytes = 0;
  readonly #incomplete: SentEvent[] = [];
  onProgressReceived: (id: WatcherId | undefined, revision: number) => void = () => {};

  record(id: WatcherId): Record {
    let record = this.records.get(id);
    if (record === undefined) {
      record = { messages: [], isContinued: [], progress: [], compacted: undefined };
      this.records.set(id, record);
    }
    return record;
  }

  events(id: WatcherId): readonly SentEvent[] {
    return this.record(id).messages.flatMap((message) => message.events);
  }

  onEvents(id: WatcherId, message: EventMessage): boolean {
    const record = this.record(id);
    assert.equal(
      message.bytes + message.laterBytes,
      this.laterBytes || message.bytes + message.laterBytes,
    );
    this.laterBytes = message.laterBytes;
    for (const event of message.events) this.#incomplete.push(eventOf(event));
    this.partsMax = Math.max(this.partsMax, message.parts.length);
    if (message.laterBytes > 0) return this.open;
    record.messages.push({ revision: message.revision, events: this.#incomplete.splice(0) });
    record.isContinued.push(message.fragment);
    return this.open;
  }

  onCompacted(id: WatcherId, compactRevision: number): boolean {
    this.record(id).compacted = compactRevision;
    return this.open;
  }

  onProgress(id: WatcherId | undefined, revision: number): boolean {
    assert.equal(this.laterBytes, 0, "progress must not interrupt a message");
    this.onProgressReceived(id, revision);
    if (id === undefined) this.progress.push(revision);
    else this.record(id).progress.push(revision);
    return this.open;
  }

  onDenied(id: WatcherId, { message }: EtcdError): void {
    this.denied.push({ id, reason: message });
  }

  onStopped(): void {
    this.stopped = true;
  }
}

export type Step = { readonly put: string; readonly value: string } | { readonly del: string };

export class WatchHarness {
  readonly engine = new MemoryEngine({ defer: (run) => void this.#deferred.push(run) });
  store: Store;
  readonly hub: WatchHub;
  wakes = 0;
  #deferred: (() => void)[] = [];
  #index = 0;

  constructor(
    options: {
      limits?: Partial<WatchLimits>;
      progressTicks?: number;
      fragmentBytesMax?: number;
      roundRowsMax?: number;
      keptBytesMax?: number;
      memoryLimits?: MemoryLimits;
      longDeletes?: LongDeleteBounds;
    } = {},
  ) {
    const { longDeletes, roundRowsMax } = options;
    this.store = Store.open(this.engine, {
      recentBytesMax: 0,
      ...(longDeletes && { longDeletes }),
    });
    this.hub = new WatchHub({
      store: this.store,
      encode: encodeAsText,
      random: new Prng(1),
      wake: () => void this.wakes++,
      progressTicks: options.progressTicks ?? 10,
      limits: options.limits ?? {},
      memoryLimits: options.memoryLimits ?? fullMemoryLimits,
      ...(options.keptBytesMax && { keptBytesMax: options.keptBytesMax }),
      ...(roundRowsMax && { roundRowsMax }),
      ...(options.fragmentBytesMax && { fragmentBytesMax: options.fragmentBytesMax }),
    });
  }

  put(key: string, value = "v"): number {
    return this.txn([{ put: key, value }]);
  }

  delete(key: string): number {
    return this.txn([{ del: key }]);
  }

  /** @returns the revision after it. */
  txn(steps: readonly Step[]): number {
    const { write } = this.store;
    write.begin();
    for (const step of steps) {
      if ("put" in step) {
        write.put(toKeyValueSpans(fromLatin1(step.put), fromLatin1(step.value)), noLease);
      } else {
        write.deleteKey(fromLatin1(step.del));
      }
    }
    return write.end();
  }

  /** Deletes all keys from one on. @returns the revision after it. */
  deleteFrom(key: string): number {
    const { write } = this.store;
    write.begin();
    write.deleteRange({ from: fromLatin1(key), to: undefined });
    return write.end();
  }

  /** All applied changes reach the engine. */
  flush(): void {
    this.#index++;
    const batch = this.store.takeBatch({ index: LogIndex(this.#index), term: Term(1) });
    if (batch === undefined) return;
    this.engine.submit(batch, () => this.store.flushed());
    for (const run of this.#deferred.splice(0)) run();
  }

  /** The floor rises, and everything below it goes. */
  compact(revision: number): void {
    this.store.compact(revision);
    while (this.store.settle());
    while (this.store.isPartlyWritten || this.store.waitingRows > 0) this.flush();
    for (let steps = 0; steps < 1000 && this.store.sweep(10_000); steps++) this.flush();
    this.flush();
  }

  /** Turns until nothing is left to do. @returns how many. */
  settle(): number {
    for (let turns = 1; turns < 100_000; turns++) {
      if (!this.hub.turn()) return turns;
    }
    throw new Error("the hub does not come to rest");
  }

  open(): { sink: TestSink; stream: WatchStream } {
    const sink = new TestSink();
    return { sink, stream: this.hub.open(sink) };
  }
}

function wantsOf(bits: number): WatchFlags {
  return {
    prevKv: (bits & Want.prevKv) !== 0,
    noPut: (bits & Want.noPut) !== 0,
    noDelete: (bits & Want.noDelete) !== 0,
    fragment: (bits & Want.fragment) !== 0,
    progress: (bits & Want.progress) !== 0,
  };
}

/** What to watch: "a" one key, "a.." from a on, "a..c" a range. */
export function spec(
  text: string,
  more: { start?: number; wants?: number; id?: WatcherId } = {},
): Parameters<WatchStream["create"]>[0] {
  const [from = "", to] = text.split("..");
  const end = to === "" ? "\0" : (to ?? "");
  return {
    key: Buffer.from(from, "latin1"),
    rangeEnd: Buffer.from(end, "latin1"),
    start: more.start ?? 0,
    wants: wantsOf(more.wants ?? 0),
    id: more.id ?? 0,
  };
}

/** Creates a watcher, which must succeed, and returns its ID. */
export function watch(stream: WatchStream, ...what: Parameters<typeof spec>): WatcherId {
  const result = stream.create(spec(...what));
  assert.ok(typeof result !== "string", `the watcher was rejected: ${result}`);
  return result;
}
