// Sends long messages part by part, as fast as their clients read them. The parts come from memory if
// the message has kept them, and are otherwise read from the history again. A stream receives nothing
// else meanwhile, so it counts as stalled until the last part.
import { FairQueue } from "../../base/fairQueue.ts";
import type { Store } from "../mvcc/store.ts";
import { eventOfStored } from "./event.ts";
import { Want, wantsKind } from "./flags.ts";
import { costOfBytes, seekRows } from "./indexedCatchUp.ts";
import { eventsOf, type LongMessage, type Part, partBytesMin, partOf } from "./longMessage.ts";
import type { EventMessage } from "./message.ts";
import { RevisionRows } from "./revisionRows.ts";
import type { WatchStream } from "./stream.ts";
import type { Watcher } from "./watcher.ts";

/** The work of one round, in rows of history: 512 rows that are read again, or 16 MiB from memory. */
const roundCostMax = 8_192;
const keptBytesPerRow = 2_048;

export interface DeliveryHost {
  readonly stepRowsMax: number;
  /** How long a client that does not read may delay a compaction. */
  readonly stalledTicksMax: number;
  /** @returns false if the stream accepts no more for now. */
  send(watcher: Watcher, part: EventMessage): boolean;
  /** The last part was sent. */
  onFinished(stream: WatchStream, acceptsMore: boolean): void;
  /** The rest of the message is no longer available. */
  onInterrupted(watcher: Watcher): void;
}

interface Delivery {
  readonly watcher: Watcher;
  readonly message: LongMessage;
  /** For the headers. */
  readonly revision: number;
  /** Undefined if the message has kept its parts. */
  readonly reader: { readonly rows: RevisionRows; readonly release: () => void } | undefined;
  partCount: number;
  fragmentIndex: number;
  /** Of the current fragment. */
  sentBytes: number;
  /** Whether it waits for `onDrained`. If not, it is queued. */
  isWaiting: boolean;
  /** Ticks in which a compaction waited for it while its client was not reading. */
  stalledTicks: number;
}

export class LongDeliveries {
  readonly #host: DeliveryHost;
  readonly #open = new Map<WatchStream, Delivery>();
  readonly #queue = new FairQueue<Delivery>(1, () => 1);
  /** Deliveries that continue in the next round, after a fetch. */
  readonly #fetching: Delivery[] = [];

  constructor(host: DeliveryHost) {
    this.#host = host;
  }

  get hasWork(): boolean {
    return this.#queue.length > 0 || this.#fetching.length > 0;
  }

  has(stream: WatchStream): boolean {
    return this.#open.has(stream);
  }

  /**
   * Sends the first part.
   * @param watcher its stream must not be stalled.
   * @returns the work done, in rows of history.
   */
  begin(store: Store, watcher: Watcher, message: LongMessage): number {
    message.retain();
    const delivery: Delivery = {
      watcher,
      message,
      revision: store.revision,
      reader: message.parts === undefined ? this.#newReader(store, message) : undefined,
      partCount: 0,
      fragmentIndex: 0,
      sentBytes: 0,
      isWaiting: false,
      stalledTicks: 0,
    };
    this.#open.set(watcher.stream, delivery);
    const cost = this.#step(delivery);
    if (this.has(watcher.stream)) watcher.stream.stalled = true;
    return cost;
  }

  round(): void {
    for (const delivery of this.#fetching.splice(0)) this.#enqueue(delivery);
    for (let cost = 0; cost < roundCostMax; ) {
      const delivery = this.#queue.shift();
      if (delivery === undefined) return;
      if (this.#open.get(delivery.watcher.stream) === delivery) cost += this.#step(delivery);
    }
  }

  /** @returns false if the stream has no delivery. */
  onDrained(stream: WatchStream): boolean {
    const delivery = this.#open.get(stream);
    if (delivery?.isWaiting) this.#enqueue(delivery);
    return delivery !== undefined;
  }

  /** Interrupts the clients that have delayed a compaction too long. @returns whether any may do so. */
  tick({ compactedRevision }: Store): boolean {
    let holdsHistory = false;
    for (const delivery of this.#open.values()) {
      if (delivery.reader === undefined) continue;
      holdsHistory = true;
      const isBlocking = delivery.message.source.oldestRevision < compactedRevision;
      if (isBlocking && delivery.isWaiting) delivery.stalledTicks++;
      if (delivery.stalledTicks > this.#host.stalledTicksMax) this.#interrupt(delivery);
    }
    return holdsHistory;
  }

  onStoreReplaced(): void {
    for (const delivery of this.#open.values()) if (delivery.reader) this.#interrupt(delivery);
  }

  /** Ends the stream's delivery, if it has one. */
  delete(stream: WatchStream): void {
    const delivery = this.#open.get(stream);
    this.#open.delete(stream);
    delivery?.reader?.release();
    delivery?.message.release();
  }

  #newReader(store: Store, message: LongMessage): Delivery["reader"] {
    const { source, firstSub, lastSub, wants } = message;
    const rows = new RevisionRows(store, {
      revision: source.revision,
      firstSub,
      lastSub,
      stepRowsMax: this.#host.stepRowsMax,
      needsPrevKv: (key) =>
        (wants & Want.prevKv) !== 0 &&
        source.oldestRevision < source.revision &&
        contains(message, key),
    });
    return { rows, release: store.hold(source.oldestRevision) };
  }

  #enqueue(delivery: Delivery): void {
    delivery.isWaiting = false;
    this.#queue.push(delivery.watcher.stream.queueClient, delivery);
  }

  /** Sends one part, if possible. @returns the work done, in rows of history. */
  #step(delivery: Delivery): number {
    const { watcher, message, reader } = delivery;
    const unsentBytes = (message.fragmentLengths[delivery.fragmentIndex] ?? 0) - delivery.sentBytes;
    const bytesMax = Math.min(unsentBytes, partBytesMin);
    if (watcher.stream.sink.mustPostpone?.(bytesMax) === true) {
      delivery.isWaiting = true;
      return seekRows;
    }
    const { part, rowCount } = reader
      ? readPart(message, reader.rows, bytesMax)
      : { part: message.parts?.[delivery.partCount++], rowCount: 0 };
    const bytes = part?.bytes.length ?? 0;
    const laterBytes = unsentBytes - bytes;
    // A compaction at this very revision removes a put whose key the revision also deletes.
    if (laterBytes < 0 || (laterBytes > 0 && reader?.rows.isRead)) this.#interrupt(delivery);
    else if (part !== undefined) this.#send(delivery, part, laterBytes);
    else if (rowCount > 0) this.#enqueue(delivery);
    else this.#fetching.push(delivery);
    return seekRows * (1 + rowCount) + (reader ? costOfBytes(bytes) : bytes / keptBytesPerRow);
  }

  #send(delivery: Delivery, part: Part, laterBytes: number): void {
    const { watcher, message, revision } = delivery;
    const fragment = delivery.fragmentIndex + 1 < message.fragmentLengths.length;
    delivery.sentBytes = laterBytes > 0 ? delivery.sentBytes + part.bytes.length : 0;
    if (laterBytes === 0) delivery.fragmentIndex++;
    const acceptsMore = this.#host.send(watcher, {
      revision,
      first: message.source.revision,
      last: message.source.revision,
      events: { [Symbol.iterator]: () => eventsOf(part) },
      parts: [part.bytes],
      count: part.lengths.length,
      bytes: part.bytes.length,
      laterBytes,
      fragment,
    });
    if (laterBytes === 0 && !fragment) {
      this.delete(watcher.stream);
      this.#host.onFinished(watcher.stream, acceptsMore);
    } else if (acceptsMore) this.#enqueue(delivery);
    else delivery.isWaiting = true;
  }

  #interrupt({ watcher }: Delivery): void {
    this.delete(watcher.stream);
    this.#host.onInterrupted(watcher);
  }
}

const contains = ({ interval: { from, to } }: LongMessage, key: string): boolean =>
  key >= from && (to === undefined || key < to);

/** @returns no part if the step has found no event. */
function readPart(
  message: LongMessage,
  rows: RevisionRows,
  bytesMax: number,
): { readonly part: Part | undefined; readonly rowCount: number } {
  const { source, wants } = message;
  const events: Uint8Array[] = [];
  const rowCount = rows.step(bytesMax, (key, stored) => {
    const event = contains(message, key) ? eventOfStored(source.revision, key, stored) : undefined;
    if (event === undefined || !wantsKind(wants, event.kind)) return 0;
    const encoded = event.encoded((wants & Want.prevKv) !== 0, source.coding);
    events.push(encoded);
    return encoded.length;
  });
  return { part: events.length > 0 ? partOf(events) : undefined, rowCount };
}
