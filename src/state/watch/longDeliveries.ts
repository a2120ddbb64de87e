// Sends long messages part by part, as fast as their clients read them. The parts come from memory
// if the message has kept them, and are otherwise read from the history again. A stream receives
// nothing else meanwhile, so it counts as stalled until the last part.
import { FairQueue } from "../../base/collections/fairQueue.ts";
import type { Store } from "../mvcc/store.ts";
import { createEventFromRow } from "./event.ts";
import { mayBeProxy, Want, wantsKind } from "./flags.ts";
import { costOfBytes, seekRows } from "./indexedCatchUp.ts";
import {
  eventPartBytesMin,
  type LongMessage,
  type Part,
  packEvents,
  unpackEvents,
} from "./longMessage.ts";
import type { EventMessage } from "./message.ts";
import { RevisionRows } from "./revisionRows.ts";
import type { Watcher, WatchStream } from "./stream.ts";

/**
 * The work of one round, in rows of history: 512 rows that are read again, or 16 MiB from memory.
 */
const roundCostMax = 8_192;
const keptBytesPerRow = 2_048;

export interface DeliveryHost {
  readonly stepRowsMax: number;
  /** The first revision whose rows still exist. */
  oldestRevision(): number;
  /** @returns false if the stream accepts no more for now. */
  send(watcher: Watcher, part: EventMessage): boolean;
  /** The last part was sent. */
  onFinished(stream: WatchStream, acceptsMore: boolean): void;
  /** The rest of the message is no longer available. */
  onInterrupted(watcher: Watcher): void;
}

interface Reader {
  readonly rows: RevisionRows;
  /** Ends the hold on the history. */
  readonly release: () => void;
}

interface Delivery {
  readonly store: Store;
  readonly watcher: Watcher;
  readonly message: LongMessage;
  /** The revision for the headers of the responses. */
  readonly revision: number;
  /** There is no reader while the message keeps its parts. */
  reader: Reader | undefined;
  /** Position of the first unsent event within the revision. */
  nextSub: number;
  partCount: number;
  fragmentIndex: number;
  fragmentBytesSent: number;
  /** Whether it waits for `onDrained`. If not, it is queued. */
  isWaiting: boolean;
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
      store,
      watcher,
      message,
      revision: mayBeProxy(watcher.wants) ? message.source.revision : store.revision,
      reader: undefined,
      nextSub: message.firstSub,
      partCount: 0,
      fragmentIndex: 0,
      fragmentBytesSent: 0,
      isWaiting: false,
    };
    this.#open.set(watcher.stream, delivery);

    const cost = this.#step(delivery);
    if (this.has(watcher.stream)) watcher.stream.stalled = true;
    return cost;
  }

  round(): void {
    for (const delivery of this.#fetching.splice(0)) this.#enqueue(delivery);
    for (let cost = 0; cost < roundCostMax;) {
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

  onStoreReplaced(): void {
    for (const delivery of this.#open.values()) this.#interrupt(delivery);
  }

  /** Ends the stream's delivery, if it has one. */
  delete(stream: WatchStream): void {
    const delivery = this.#open.get(stream);
    this.#open.delete(stream);
    delivery?.reader?.release();
    delivery?.message.release();
  }

  /** @returns undefined if the history is gone. */
  #newReader(delivery: Delivery): Reader | undefined {
    const { store, message, nextSub } = delivery;
    const { source, lastSub, oldestRevision } = message;
    if (oldestRevision < this.#host.oldestRevision()) return undefined;

    const rows = new RevisionRows(store, {
      revision: source.revision,
      firstSub: nextSub,
      lastSub,
      stepRowsMax: this.#host.stepRowsMax,
      needsPrevKv: (key) => oldestRevision < source.revision && contains(message, key),
    });
    const release = store.hold(oldestRevision, {
      get waitsForClient() {
        return delivery.isWaiting;
      },
      onExpired: () => this.#interrupt(delivery),
    });
    return { rows, release };
  }

  #enqueue(delivery: Delivery): void {
    delivery.isWaiting = false;
    this.#queue.push(delivery.watcher.stream.queueClient, delivery);
  }

  /** Sends one part if possible, and returns the work done, in rows of history. */
  #step(delivery: Delivery): number {
    const { watcher, message } = delivery;
    // The client may already have been notified that the watcher is cancelled.
    if (delivery.partCount === 0 && watcher.stream.watchers.get(watcher.id) !== watcher) {
      this.#finish(delivery, true);
      return seekRows;
    }

    if (message.parts === undefined) delivery.reader ??= this.#newReader(delivery);
    const { reader } = delivery;
    if (message.parts === undefined && reader === undefined) {
      this.#interrupt(delivery);
      return seekRows;
    }

    const unsentBytes =
      (message.fragmentLengths[delivery.fragmentIndex] ?? 0) - delivery.fragmentBytesSent;
    const bytesMax = Math.min(unsentBytes, eventPartBytesMin);
    if (watcher.stream.sink.mustPostpone?.(bytesMax) === true) {
      delivery.isWaiting = true;
      return seekRows;
    }

    const { part, rowCount } = reader
      ? readPart(message, reader.rows, bytesMax)
      : { part: message.parts?.[delivery.partCount], rowCount: 0 };
    const bytes = part?.bytes.length ?? 0;
    const laterBytes = unsentBytes - bytes;

    // A compaction at this very revision removes a put whose key the revision also deletes.
    const hasLengthChanged = laterBytes < 0 || (laterBytes > 0 && reader?.rows.isRead);
    if (hasLengthChanged) this.#interrupt(delivery);
    else if (part !== undefined) this.#send(delivery, part, laterBytes);
    else if (rowCount > 0) this.#enqueue(delivery);
    else this.#fetching.push(delivery);

    const byteCost = reader ? costOfBytes(bytes) : bytes / keptBytesPerRow;
    return seekRows * (1 + rowCount) + byteCost;
  }

  #send(delivery: Delivery, part: Part, laterBytes: number): void {
    const { watcher, message, revision } = delivery;
    const fragment = delivery.fragmentIndex + 1 < message.fragmentLengths.length;
    delivery.fragmentBytesSent =
      laterBytes > 0 ? delivery.fragmentBytesSent + part.bytes.length : 0;
    if (laterBytes === 0) delivery.fragmentIndex++;
    delivery.partCount++;
    delivery.nextSub = part.lastSub + 1;

    const acceptsMore = this.#host.send(watcher, {
      revision,
      first: message.source.revision,
      last: message.source.revision,
      events: { [Symbol.iterator]: () => unpackEvents(part) },
      parts: [part.bytes],
      count: part.lengths.length,
      bytes: part.bytes.length,
      laterBytes,
      fragment,
    });

    if (laterBytes === 0 && !fragment) this.#finish(delivery, acceptsMore);
    else if (acceptsMore) this.#enqueue(delivery);
    else delivery.isWaiting = true;
  }

  #finish({ watcher: { stream } }: Delivery, acceptsMore: boolean): void {
    this.delete(stream);
    this.#host.onFinished(stream, acceptsMore);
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
  let lastSub = 0;
  const rowCount = rows.step(bytesMax, (key, stored, sub) => {
    lastSub = sub;
    if (!contains(message, key)) return 0;
    const event = createEventFromRow(source.revision, key, stored);
    if (!wantsKind(wants, event.kind)) return 0;

    const encoded = event.encoded((wants & Want.prevKv) !== 0, source.coding);
    events.push(encoded);
    return encoded.length;
  });
  return { part: events.length > 0 ? packEvents(events, lastSub) : undefined, rowCount };
}
