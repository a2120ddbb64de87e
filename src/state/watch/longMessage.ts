// The events of a long revision for the watchers of one range with the same options. It always
// knows the length of its fragments, and keeps the encoded events only while the memory allows it.
import { joinBytes } from "../../base/bytes.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import type { EventCoding } from "./event.ts";
import { Want } from "./flags.ts";
import { startsFragment } from "./message.ts";

/** A part ends with the event that reaches either limit. */
export const eventPartBytesMin = 128 << 10;
const partEventsMax = 1_024;

/** Consecutive events of one fragment, each including the tag of its field. */
export interface Part {
  readonly bytes: Uint8Array;
  readonly lengths: Uint32Array;
  /** Position of its last event within the revision. */
  readonly lastSub: number;
}

export const packEvents = (events: readonly Uint8Array[], lastSub: number): Part => ({
  lastSub,
  bytes: joinBytes(events),
  lengths: new Uint32Array(events.map(({ length }) => length)),
});

export function* unpackEvents({ bytes, lengths }: Part): Generator<Uint8Array> {
  let at = 0;
  for (const length of lengths) {
    yield bytes.subarray(at, at + length);
    at += length;
  }
}

/** What all messages of one revision share. */
export interface LongSource {
  readonly revision: number;
  /** Reading the events again gives the same bytes, as long as `oldestRevision` is readable. */
  readonly coding: EventCoding;
  readonly oldestRevision: number;
  /** All long messages of the member that keep their events, oldest first, and their size. */
  readonly memory: { readonly messages: Set<LongMessage>; keptBytes: number };
}

export class LongMessage {
  readonly source: LongSource;
  readonly interval: Interval;
  readonly wants: number;
  /** The length of each fragment; one length if the watchers do not allow fragments. */
  readonly fragmentLengths: number[] = [];
  /** Positions of its first and last event within the revision. */
  firstSub = 0;
  lastSub = 0;

  /** The kept events, or undefined if they must be read again. */
  parts: Part[] | undefined = [];
  keptBytes = 0;
  #unpacked: Uint8Array[] = [];
  #unpackedBytes = 0;
  #userCount = 1;

  /** Its creator must call `release`. */
  constructor(source: LongSource, interval: Interval, wants: number) {
    this.source = source;
    this.interval = interval;
    this.wants = wants;
    source.memory.messages.add(this);
  }

  /** The first revision that is needed to read its events again. */
  get oldestRevision(): number {
    return (this.wants & Want.prevKv) !== 0 ? this.source.oldestRevision : this.source.revision;
  }

  add(event: Uint8Array, sub: number): void {
    const lengths = this.fragmentLengths;
    if (lengths.length === 0) this.firstSub = sub;
    const bytes = lengths.pop() ?? 0;
    const allowsFragments = (this.wants & Want.fragment) !== 0;
    if (allowsFragments && startsFragment(event, bytes, this.source.coding)) {
      this.pack();
      lengths.push(bytes, event.length);
    } else {
      lengths.push(bytes + event.length);
    }
    this.lastSub = sub;

    if (this.parts === undefined) return;
    this.#unpacked.push(event);
    this.#unpackedBytes += event.length;
    this.#count(event.length);
    if (this.#unpackedBytes >= eventPartBytesMin || this.#unpacked.length >= partEventsMax) {
      this.pack();
    }
  }

  /** Ends the current part. Call it after the last event. */
  pack(): void {
    if (this.#unpacked.length > 0) {
      this.parts?.push(packEvents(this.#unpacked.splice(0), this.lastSub));
    }
    this.#unpackedBytes = 0;
  }

  dropEvents(): void {
    this.source.memory.messages.delete(this);
    this.parts = undefined;
    this.#unpacked = [];
    this.#count(-this.keptBytes);
  }

  retain(): void {
    this.#userCount++;
  }

  release(): void {
    this.#userCount--;
    if (this.#userCount === 0) this.dropEvents();
  }

  #count(bytes: number): void {
    this.keptBytes += bytes;
    this.source.memory.keptBytes += bytes;
  }
}
