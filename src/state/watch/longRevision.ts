// Reads a revision with very many or large changes, in several steps, and builds its message for
// every lagging watcher. One reading serves all ranges, however many there are.
import { Revision } from "../../base/brand.ts";
import type { RangeTree } from "../../base/collections/rangeTree.ts";
import type { Store } from "../mvcc/store.ts";
import { createEventFromRow, type KeyEvent } from "./event.ts";
import { sharedWants, Want, wantsKind } from "./flags.ts";
import type { ChunkOptions } from "./historyChunk.ts";
import { LongMessage, type LongSource } from "./longMessage.ts";
import { RevisionRows } from "./revisionRows.ts";
import type { WatchedRange, Watcher } from "./stream.ts";

export interface LongRevisionOptions extends ChunkOptions {
  readonly tree: RangeTree<WatchedRange>;
  readonly memory: LongSource["memory"];
  /** The limit of `memory`. */
  readonly keptBytesMax: () => number;
  /** The first revision whose rows still exist. */
  oldestRevision(): number;
}

export class LongRevision {
  readonly revision: number;
  readonly #options: LongRevisionOptions;
  readonly #source: LongSource;
  readonly #rows: RevisionRows;
  readonly #releaseHistory: () => void;
  /** For each range with events, one message for each set of options among its watchers. */
  readonly #messages = new Map<WatchedRange, readonly LongMessage[]>();

  /** @param revision must be readable. */
  constructor(store: Store, revision: number, options: LongRevisionOptions) {
    // This is decided once, because a compaction must not change the length of a message.
    const hasPrevious = revision > 1 && revision - 1 >= options.oldestRevision();
    const oldestRevision = hasPrevious ? revision - 1 : revision;
    const readRow = (key: string, at: number): Uint8Array | undefined =>
      hasPrevious ? store.read.rowAt(key, Revision(at)) : undefined;
    const coding = { ...options.coding, readRow };

    this.revision = revision;
    this.#options = options;
    this.#source = { revision, coding, oldestRevision, memory: options.memory };
    this.#releaseHistory = store.hold(oldestRevision);
    this.#rows = new RevisionRows(store, {
      revision,
      firstSub: 0,
      lastSub: Number.POSITIVE_INFINITY,
      stepRowsMax: options.stepRowsMax,
      needsPrevKv: (key) => hasPrevious && this.#needsPrevKv(key),
    });
  }

  /** The ranges with events. */
  get ranges(): Iterable<WatchedRange> {
    return this.#messages.keys();
  }

  /** @returns whether the revision has been read. */
  step(): boolean {
    this.#rows.step(this.#options.bytesMax, (key, stored, sub) => this.#collect(key, stored, sub));
    if (this.#rows.isRead) {
      for (const message of this.#options.memory.messages) message.pack();
    }
    return this.#rows.isRead;
  }

  /**
   * @param watcher must have been behind since the first step.
   * @returns undefined if it has no events.
   */
  messageFor({ span, wants }: Watcher): LongMessage | undefined {
    const message = this.#messages.get(span)?.find((each) => each.wants === (wants & sharedWants));
    return message?.fragmentLengths.length === 0 ? undefined : message;
  }

  /** Frees the history, and the messages that were not retained. */
  release(): void {
    this.#releaseHistory();
    for (const messages of this.#messages.values()) {
      for (const each of messages) each.release();
    }
  }

  #needsPrevKv(key: string): boolean {
    let isNeeded = false;
    this.#options.tree.visit(key, (span) => {
      isNeeded ||= this.#getOrAddMessages(span).some(({ wants }) => (wants & Want.prevKv) !== 0);
    });
    return isNeeded;
  }

  /** @returns the length of the row's longest event. */
  #collect(key: string, stored: Uint8Array, sub: number): number {
    const { memory, keptBytesMax } = this.#options;
    let event: KeyEvent | undefined;
    let bytes = 0;
    this.#options.tree.visit(key, (span) => {
      for (const message of this.#getOrAddMessages(span)) {
        event ??= createEventFromRow(this.revision, key, stored);
        if (!wantsKind(message.wants, event.kind)) continue;
        const encoded = event.encoded((message.wants & Want.prevKv) !== 0, this.#source.coding);
        bytes = Math.max(bytes, encoded.length);
        message.add(encoded, sub);
        if (memory.keptBytes > keptBytesMax()) this.#limitMemory();
      }
    });
    return bytes;
  }

  #getOrAddMessages(span: WatchedRange): readonly LongMessage[] {
    const known = this.#messages.get(span);
    if (known !== undefined) return known;
    if (span.behind.length === 0) return [];

    const readers = span.behind.filter(({ next }) => next <= this.revision);
    const allWants = new Set(readers.map(({ wants }) => wants & sharedWants));
    const messages = [...allWants].map(
      (each) => new LongMessage(this.#source, span.interval, each),
    );
    this.#messages.set(span, messages);
    return messages;
  }

  /**
   * Drops the events of earlier revisions first, because their clients may have stopped reading.
   * Then it drops those of the longer messages, which frees at least half of the rest.
   */
  #limitMemory(): void {
    const { memory, keptBytesMax } = this.#options;
    for (const message of memory.messages) {
      if (memory.keptBytes <= keptBytesMax()) return;
      if (message.source === this.#source) break;
      message.dropEvents();
    }

    const meanBytes = memory.keptBytes / memory.messages.size;
    for (const message of memory.messages) {
      if (message.keptBytes >= meanBytes / 2) message.dropEvents();
    }
  }
}
