// Reads old entries from disk: one read for several neighbours, each with its checksum verified.
import type { Entry } from "../../raft/types.ts";
import type { EntryIndex, EntryLocation } from "./entryIndex.ts";
import { LogFault } from "./log.ts";
import {
  dataViewOf,
  entryFromRecord,
  payloadPasses,
  type RecordHead,
  RecordType,
  readRecordHead,
  recordHeadBytes,
} from "./record.ts";
import type { OpenSegment } from "./replay.ts";

/** The longest read, unless its first entry is longer. */
const readBytesMax = 128 * 1024;

interface LogSegments {
  segmentOf(sequence: number): OpenSegment;
  /** An offset after which the segment has no records. */
  endOf(segment: OpenSegment): number;
}

export class EntryReader {
  readonly #index: EntryIndex;
  readonly #segments: LogSegments;

  constructor(index: EntryIndex, segments: LogSegments) {
    this.#index = index;
    this.#segments = segments;
  }

  /**
   * Entries from `from` up to `to` that one read returns; at least one. They share its memory.
   *
   * @throws {LogFault} damaged, if the disk no longer holds what was written.
   */
  read(from: number, to: number): Entry[] {
    const place = this.#index.place(from);
    const segment = this.#segments.segmentOf(place.sequence);
    // The entries of a failed write have no valid offsets, so the difference can be negative.
    const wantedBytes = Math.max(recordHeadBytes, this.#findEnd(segment, to) - place.offset);

    let bytes = readAt(segment, place.offset, Math.min(wantedBytes, readBytesMax));
    const first = readRecordHead(bytes, dataViewOf(bytes), 0, segment.seed);
    if (first && first.payloadBytes + recordHeadBytes > bytes.length) {
      bytes = readAt(segment, place.offset, first.payloadBytes + recordHeadBytes);
    }
    return this.#parse(bytes, segment, { from, to });
  }

  /** The offset at which the entries before `to` have ended in this segment. */
  #findEnd(segment: OpenSegment, to: number): number {
    const next = to < this.#index.next ? this.#index.place(to) : undefined;
    return next?.sequence === segment.sequence ? next.offset : this.#segments.endOf(segment);
  }

  #parse(
    bytes: Uint8Array,
    segment: OpenSegment,
    range: { readonly from: number; readonly to: number },
  ): Entry[] {
    const view = dataViewOf(bytes);
    const start = this.#index.place(range.from);

    const entries: Entry[] = [];
    for (let index = range.from; index < range.to; index++) {
      const place = this.#index.place(index);
      const at = place.offset - start.offset;
      if (place.sequence !== start.sequence || at + recordHeadBytes > bytes.length) break;

      const head = readRecordHead(bytes, view, at, segment.seed);
      const end = at + recordHeadBytes + (head?.payloadBytes ?? 0);
      if (index > range.from && end > bytes.length) break;

      const term = this.#index.terms.at(index);
      entries.push(verifyEntry({ bytes, at, head, segment, place, index, term }));
    }
    return entries;
  }
}

interface Found {
  readonly bytes: Uint8Array;
  readonly at: number;
  readonly head: RecordHead | undefined;
  readonly segment: OpenSegment;
  readonly place: EntryLocation;
  readonly index: number;
  readonly term: number;
}

function verifyEntry({ bytes, at, head, segment, place, index, term }: Found): Entry {
  // Check the term, too: a misplaced record may have the same index from another term.
  const isEntry = head?.type === RecordType.entry && head.index === index && head.term === term;
  if (!isEntry || !payloadPasses(bytes, at, head, segment.seed)) {
    const file = segment.file.name;
    throw new LogFault({ kind: "damaged", file, offset: place.offset, index, term: head?.term });
  }

  const from = at + recordHeadBytes;
  return entryFromRecord(head, bytes.subarray(from, from + head.payloadBytes));
}

function readAt(segment: OpenSegment, offset: number, count: number): Uint8Array {
  const bytes = new Uint8Array(Math.min(count, segment.file.bytes - offset));
  const got = segment.file.read(bytes, offset);
  return got === bytes.length ? bytes : bytes.subarray(0, got);
}
