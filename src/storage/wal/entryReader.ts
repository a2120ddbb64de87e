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

/** A read has at least this length, to include neighbours, unless the segment ends first. */
const readBytes = 128 * 1024;

export class EntryReader {
  readonly #index: EntryIndex;
  readonly #segmentOf: (sequence: number) => OpenSegment;

  constructor(index: EntryIndex, segmentOf: (sequence: number) => OpenSegment) {
    this.#index = index;
    this.#segmentOf = segmentOf;
  }

  /**
   * Entries from `from` up to `to` that one read returns; at least one. They share its memory.
   *
   * @throws {LogFault} damaged, if the disk no longer holds what was written.
   */
  read(from: number, to: number): Entry[] {
    const place = this.#index.place(from);
    const segment = this.#segmentOf(place.sequence);
    let bytes = readAt(segment, place.offset, readBytes);
    const first = readRecordHead(bytes, dataViewOf(bytes), 0, segment.seed);
    if (first && first.payloadBytes + recordHeadBytes > bytes.length) {
      bytes = readAt(segment, place.offset, first.payloadBytes + recordHeadBytes);
    }
    return this.#parse(bytes, segment, { from, to });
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
