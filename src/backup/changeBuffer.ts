// Collects received events until they are stored as a segment. A revision counts only once it is
// complete, so a segment never has part of a transaction.
import { type LeaseId, noLease } from "../base/brand.ts";
import { useNativeCrc } from "../storage/wal/nativeCrc.ts";
import { type Change, decodeEventChanges, eventLengthBytes, extendDigest } from "./events.ts";
import type { Position, RevisionDigest } from "./format.ts";
import { LeaseTtls } from "./leaseTtls.ts";
import type { Segment, TimeMark } from "./segment.ts";
import type { Source } from "./source.ts";

/** A segment is stored early when it reaches either limit. */
const segmentBytesMax = 16 << 20;
const segmentLeasesMax = 10_000;
/** This leaves space for the revision that fills a segment. Unused pages take no memory. */
const usualCapacityBytes = segmentBytesMax + (4 << 20);
const initialCapacityBytes = 64 << 10;
/** Revisions that arrive within this time share a mark. */
const markIntervalMs = 10;
/** The number of revisions that are compared after a reconnection. */
export const digestCount = 16;

const capacityFor = (bytes: number): number =>
  bytes > usualCapacityBytes ? 2 * bytes : usualCapacityBytes;

export type SegmentContent = Omit<Segment, "backupId" | "period">;

export class ChangeBuffer {
  readonly #source: Pick<Source, "leaseTtl">;
  /** The end of the last segment that was taken. */
  #taken: Position;

  /**
   * This starts small, because V8 counts a large buffer in full and runs a full collection for it.
   */
  #bytes: Buffer = Buffer.allocUnsafeSlow(initialCapacityBytes);
  /**
   * Holds the events that were taken last. Reusing it avoids page faults and garbage collections.
   */
  #previousBytes: Buffer = Buffer.alloc(0);
  #length = 0;

  /** The offset after each complete revision. */
  #revisionEnds: number[] = [];
  #times: TimeMark[] = [];
  #markStartMs = 0;
  #leases: LeaseTtls;
  #incompleteLeases: LeaseId[] = [];
  /** See `Position`. */
  confirmedMs: number;

  constructor(source: Pick<Source, "leaseTtl">, position: Position) {
    useNativeCrc();
    this.#source = source;
    this.#taken = position;
    this.confirmedMs = position.confirmedMs;
    this.#leases = new LeaseTtls(source);
  }

  /** The last complete revision. */
  get revision(): number {
    return this.#taken.revision + this.#revisionEnds.length;
  }

  get isFull(): boolean {
    const bytes = this.#completeBytes;
    return bytes >= segmentBytesMax || (bytes > 0 && this.#leases.size >= segmentLeasesMax);
  }

  /** The size of the events that have arrived for the next revision. */
  get incompleteBytes(): number {
    return this.#length - this.#completeBytes;
  }

  get #completeBytes(): number {
    return this.#revisionEnds.at(-1) ?? 0;
  }

  /** Adds an event of the revision after `revision`. */
  add(event: Uint8Array, { lease }: Change): void {
    const end = this.#length + eventLengthBytes + event.length;
    if (end > this.#bytes.length) this.#moveTo(Buffer.allocUnsafeSlow(capacityFor(end)), 0);
    this.#bytes.writeUInt32BE(event.length, this.#length);
    this.#bytes.set(event, this.#length + eventLengthBytes);
    this.#length = end;
    if (lease !== noLease) this.#incompleteLeases.push(lease);
  }

  completeRevision(nowMs: number): void {
    this.#revisionEnds.push(this.#length);
    for (const lease of this.#incompleteLeases) this.#leases.add(lease);
    this.#incompleteLeases.length = 0;

    const mark = this.#times.at(-1);
    if (mark?.[1] !== this.confirmedMs || Math.abs(nowMs - this.#markStartMs) >= markIntervalMs) {
      this.#times.push([this.revision, this.confirmedMs, nowMs]);
      this.#markStartMs = nowMs;
    } else if (mark[2] !== nowMs) {
      this.#times[this.#times.length - 1] = [mark[0], mark[1], nowMs];
    }
  }

  discardIncompleteRevision(): void {
    this.#length = this.#completeBytes;
    this.#incompleteLeases.length = 0;
  }

  /** The digests of the last complete revisions. */
  digests(): readonly RevisionDigest[] {
    const digests = [...this.#taken.digests];
    const from = this.#revisionEnds.at(-digestCount - 1) ?? 0;
    for (const change of decodeEventChanges(this.#bytes.subarray(from, this.#completeBytes))) {
      const last = digests.at(-1)?.[0] === change.revision ? digests.pop() : undefined;
      digests.push(extendDigest(last, change));
    }
    return digests.slice(-digestCount);
  }

  /** Records the digest of a revision before the start of the period. */
  addEarlierDigest(digest: RevisionDigest): void {
    const { digests, revision } = this.#taken;
    if (digest[0] > revision || digest[0] <= (digests.at(-1)?.[0] ?? 0)) return;
    this.#taken = { ...this.#taken, digests: [...digests, digest] };
  }

  /**
   * Removes the complete revisions. Without any, the content has no events and only `end` counts.
   * The events are overwritten after the next call.
   */
  async take(): Promise<SegmentContent> {
    const previous = this.#taken;
    const events = this.#bytes.subarray(0, this.#completeBytes);
    const times = this.#times;
    const end: Position = {
      segment: previous.segment + (events.length > 0 ? 1 : 0),
      revision: this.revision,
      receivedMs: times.at(-1)?.[2] ?? previous.receivedMs,
      confirmedMs: this.confirmedMs,
      eventBytes: previous.eventBytes + events.length,
      digests: this.digests(),
    };
    const content = { firstRevision: previous.revision + 1, end, times, events, leases: [] };
    if (events.length === 0) return { ...content, times: [] };

    const leases = this.#leases;
    this.#taken = end;
    this.#revisionEnds = [];
    this.#times = [];
    this.#leases = new LeaseTtls(this.#source);

    const isSmall = this.#bytes.length === initialCapacityBytes;
    const capacity = isSmall
      ? initialCapacityBytes
      : Math.max(usualCapacityBytes, this.#length - events.length);
    const isReusable = this.#previousBytes.length === capacity;
    const next = isReusable ? this.#previousBytes : Buffer.allocUnsafeSlow(capacity);
    this.#previousBytes = this.#bytes;
    this.#moveTo(next, events.length);

    return { ...content, leases: await leases.finish(() => this.#leases) };
  }

  #moveTo(bytes: Buffer, from: number): void {
    this.#length = this.#bytes.copy(bytes, 0, from, this.#length);
    this.#bytes = bytes;
  }
}
