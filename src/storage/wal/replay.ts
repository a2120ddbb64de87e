// Recovery: reads all segments in order, and distinguishes a torn tail from damage.
//
// Batches are numbered and written one after the other. A sync covers all earlier batches, and
// nothing is acknowledged before its sync. Each batch records which batch was the last one known to
// be synced. At the first batch N that is not intact, there are two cases:
// 1. An intact head of a later batch records that N or a later batch was synced. N was therefore
//    synced, and possibly acknowledged. A crash cannot undo that: N is damaged.
// 2. There is no such head. If the disk keeps what it synced, N was not synced, so N and everything
//    after it was never acknowledged: cut the log at N. Complete batches after N do not matter,
//    since unsynced batches may reach the disk in any order, sector by sector.
//
// Case 1 only needs heads, since a head alone is proof. They are searched at every sector, because
// the length in a damaged N cannot be trusted. Client data can never look like a head, because the
// checksum seed comes from a secret salt of the segment.
//
// One case stays undetected: N was synced, nothing was written after it, and it was damaged later.
// The log therefore writes an empty batch after the last one on opening and on closing, which
// leaves only the last batches before a crash in doubt. Cuts are reported.
//
// A member that lost its vote could vote twice, so each vote is written in two batches
// (raftLog.ts). When a tail is cut, the newest head after the cut still shows for whom this member
// may have voted. After damage, the newest head shows in the same way how far the log had come;
// src/docs/internals/consensus.md describes what follows.
//
// A segment is synced before the next one is written, so heads of later segments prove the end of
// earlier ones, and the unused rest of a segment is no gap.
import { LogIndex, noMember, Term } from "../../base/brand.ts";
import type { OnProgress } from "../../base/ports.ts";
import { type Entry, EntryKind, type RepairFloor, type SnapshotMeta } from "../../raft/types.ts";
import { type LogFailure, LogFault } from "./log.ts";
import type { SegmentFile } from "./logDisk.ts";
import { LogState } from "./logState.ts";
import {
  type BatchHead,
  batchHeadBytes,
  dataViewOf,
  type LogSummary,
  padTo8,
  padToSector,
  payloadPasses,
  type RecordHead,
  RecordType,
  readBatchHead,
  readMembership,
  readRecordHead,
  readVote,
  recordHeadBytes,
  sectorBytes,
} from "./record.ts";
import { segmentHeadBytes } from "./segment.ts";
import { SegmentWindow } from "./segmentWindow.ts";

/** A segment with an intact head. */
export interface OpenSegment {
  readonly sequence: number;
  readonly file: SegmentFile;
  readonly seed: number;
  /** Whether this start created it, so that there is nothing to read. */
  readonly isNew?: boolean;
}

export interface Recovered {
  readonly state: LogState;
  /** Position in `segments` of the segment that holds the tail. */
  readonly tail: number;
  /** Offset of the next batch in that segment. */
  readonly tailOffset: number;
  /** Number of the next batch. */
  readonly nextBatchNumber: number;
  /** Whether no intact batch was found. */
  readonly isEmpty: boolean;
  /** Whether the tail has an incomplete batch that was never synced. */
  readonly torn: boolean;
  /** The loss of acknowledged data, if any. The other fields then describe the log up to it. */
  readonly damage?: Damage | undefined;
  /** The intact changes of membership in the order of writing, including those replaced later. */
  readonly changes?: readonly Entry[];
}

export interface Damage {
  readonly failure: LogFailure;
  /** How far the log had come; undefined if nothing shows it. */
  readonly summary: LogSummary | undefined;
}

/**
 * @param segments with consecutive sequences, at least one.
 * @throws {LogFault} if intact records contradict each other, or io if reading fails.
 */
export function replay(
  segments: readonly OpenSegment[],
  emptyBase: SnapshotMeta,
  onRead?: OnProgress,
): Recovered {
  const walk = new Walk(segments, emptyBase);
  walk.run((read) => onRead?.(read, segments.length));
  return walk.result();
}

class Walk {
  readonly #segments: readonly OpenSegment[];
  readonly #state: LogState;

  #currentSegment: OpenSegment;
  #position = 0;
  readonly #window: SegmentWindow;
  #offset = segmentHeadBytes;
  /** It is undefined before the first batch, since the first segment may start with any number. */
  #expectedBatchNumber: number | undefined;

  #torn = false;
  /** Summary in the last intact batch. */
  #summary: LogSummary | undefined;
  #damage: Damage | undefined;
  readonly #changes: Entry[] = [];

  constructor(segments: readonly OpenSegment[], emptyBase: SnapshotMeta) {
    this.#segments = segments;
    this.#state = new LogState(emptyBase);
    this.#currentSegment = segmentAt(segments, 0);
    this.#window = new SegmentWindow(this.#currentSegment.file);
  }

  run(onRead: (segments: number) => void): void {
    for (;;) {
      if (this.#takeBatch()) continue;
      onRead(this.#position);
      if (this.#nextSegmentContinues()) continue;
      this.#classifyTail();
      break;
    }

    const gapIndex = this.#state.gapIndex() ?? this.#missingEnd();
    if (gapIndex !== undefined) this.#resetState(gapIndex);
    this.#clampCommit();
  }

  /** The newest segments may contain no entry although their heads show that there were some. */
  #missingEnd(): number | undefined {
    const { lastIndex } = this.#state;
    const { last } = this.#state.summary();
    return this.#summary === undefined || last.index === this.#summary.last.index
      ? undefined
      : lastIndex + 1;
  }

  // The first segments are missing: the rest of the log is useless.
  #resetState(gapIndex: number): void {
    const first = segmentAt(this.#segments, 0);
    const failure = { kind: "gap", file: first.file.name, index: gapIndex } as const;
    const summary = this.#damage?.summary ?? this.#summary ?? this.#state.summary();
    this.#damage = { failure, summary };

    this.#state.reset(this.#state.base);
    this.#position = 0;
    this.#currentSegment = first;
    this.#offset = segmentHeadBytes;
    this.#torn = false;
  }

  result(): Recovered {
    return {
      state: this.#state,
      tail: this.#position,
      tailOffset: this.#offset,
      nextBatchNumber: this.#expectedBatchNumber ?? 1,
      isEmpty: this.#expectedBatchNumber === undefined,
      torn: this.#torn,
      damage: this.#damage,
      changes: this.#changes,
    };
  }

  // Applies the batch at the current offset if it is intact and has the expected number.
  #takeBatch(): boolean {
    const head = this.#headAt(this.#offset);
    if (head === undefined || !this.#isExpected(head)) return false;
    if (this.#firstBadRecord(head) !== undefined) return false;

    this.#applyBatch(head);
    this.#summary = head.summary;
    this.#expectedBatchNumber = head.number + 1;
    this.#offset += padToSector(head.bytes);
    return true;
  }

  #isExpected(head: BatchHead): boolean {
    return this.#expectedBatchNumber === undefined || head.number === this.#expectedBatchNumber;
  }

  #headAt(offset: number): BatchHead | undefined {
    const window = this.#window;
    if (!window.cover(offset, batchHeadBytes)) return undefined;
    return readBatchHead(
      window.bytes,
      window.view,
      offset - window.offset,
      this.#currentSegment.seed,
    );
  }

  /** Offset of the first damaged record; undefined if all are intact. */
  #firstBadRecord(head: BatchHead): number | undefined {
    const window = this.#window;
    const start = this.#offset;
    if (!window.cover(start, head.bytes)) return start;

    const { bytes, view, offset } = window;
    const { seed } = this.#currentSegment;
    const to = start + head.bytes;
    let at = start + batchHeadBytes;
    let last: RecordHead | undefined;
    for (let i = 0; i < head.recordCount; i++) {
      const record = readRecordHead(bytes, view, at - offset, seed);
      if (record === undefined || !payloadPasses(bytes, at - offset, record, seed)) return at;
      if (!belongsToBatch(record, last, head)) return at;
      if (record.type === RecordType.entry) last = record;
      at += recordHeadBytes + padTo8(record.payloadBytes);
      if (at > to) return at;
    }

    return last === undefined || matchesSummary(last, head) ? undefined : start + batchHeadBytes;
  }

  #applyBatch(head: BatchHead): void {
    const { bytes, view, offset } = this.#window;
    let at = this.#offset + batchHeadBytes;
    for (let i = 0; i < head.recordCount; i++) {
      const record = readRecordHead(bytes, view, at - offset, this.#currentSegment.seed);
      if (record === undefined) return;
      this.#applyRecord(record, at, at - offset);
      at += recordHeadBytes + padTo8(record.payloadBytes);
    }
  }

  #applyRecord(record: RecordHead, offset: number, inWindow: number): void {
    switch (record.type) {
      case RecordType.entry:
        this.#applyEntry(record, offset);
        if (record.entryKind === EntryKind.membership) this.#keepChange(record, inWindow);
        break;
      case RecordType.hardState:
        this.#applyHardState(record, inWindow);
        break;
      case RecordType.snapshot:
        this.#state.reset(this.#readSnapshotMeta(record, inWindow));
        break;
      case RecordType.repair:
        this.#state.repair = record.index === 0 ? undefined : floorOf(record);
        break;
      case RecordType.base:
        this.#state.trim(this.#readSnapshotMeta(record, inWindow));
        break;
      default:
        // The record is intact, but a release with a new type would have raised the format version.
        throw new LogFault({ kind: "damaged", file: this.#currentSegment.file.name, offset });
    }
  }

  #applyEntry(record: RecordHead, offset: number): void {
    const place = { sequence: this.#currentSegment.sequence, offset };
    const rejection = this.#state.append(record.index, record.term, place);
    if (rejection === undefined) return;
    throw new LogFault({
      kind: rejection,
      file: this.#currentSegment.file.name,
      index: record.index,
    });
  }

  #keepChange({ index, term, payloadBytes }: RecordHead, inWindow: number): void {
    const from = inWindow + recordHeadBytes;
    const data = Buffer.from(this.#window.bytes.subarray(from, from + payloadBytes));
    this.#changes.push({
      index: LogIndex(index),
      term: Term(term),
      kind: EntryKind.membership,
      data,
    });
  }

  #applyHardState(record: RecordHead, inWindow: number): void {
    const vote = readVote(this.#window.view, inWindow);
    const term = Term(record.term);
    this.#state.hardState = { term, vote, commit: LogIndex(record.index) };
  }

  #readSnapshotMeta(record: RecordHead, inWindow: number): SnapshotMeta {
    const membership = readMembership(this.#window.view, inWindow);
    return { index: LogIndex(record.index), term: Term(record.term), membership };
  }

  // If the segment was full, the next one starts with the expected batch.
  #nextSegmentContinues(): boolean {
    const next = this.#segments[this.#position + 1];
    if (next === undefined || this.#expectedBatchNumber === undefined) return false;

    const first = new Uint8Array(batchHeadBytes);
    if (next.file.read(first, segmentHeadBytes) < batchHeadBytes) return false;
    const head = readBatchHead(first, dataViewOf(first), 0, next.seed);
    if (head === undefined || head.number !== this.#expectedBatchNumber) return false;

    this.#position++;
    this.#currentSegment = next;
    this.#window.switchTo(next.file);
    this.#offset = segmentHeadBytes;
    return true;
  }

  // Applies the rule at the top of this file.
  #classifyTail(): void {
    const expected = this.#expectedBatchNumber ?? 1;
    const remainder = this.#scanRemainder();

    // Older segments are removed only after a batch in a newer one was synced, so the first batch
    // here cannot be torn.
    const neverTorn = this.#expectedBatchNumber === undefined && this.#currentSegment.sequence > 1;
    if (neverTorn || remainder.synced >= expected) {
      this.#damage = { failure: this.#describeDamage(), summary: remainder.newest?.summary };
      return;
    }

    this.#torn = this.#beginsBatch();
    if (remainder.newest !== undefined && remainder.newest.number >= expected) {
      this.#preserveVote(remainder.newest.summary);
    }
  }

  // Keeping a vote that was never sent is safe; losing one that was sent is not.
  #preserveVote({ term, vote }: LogSummary): void {
    const { hardState } = this.#state;
    const isNewer =
      term > hardState.term || (term === hardState.term && hardState.vote === noMember);
    if (isNewer) this.#state.hardState = { ...hardState, term, vote };
  }

  /** Reads all heads from here on, whether their batches are intact or not. */
  #scanRemainder(): Remainder {
    const remainder: Remainder = { synced: 0, newest: undefined };
    for (let i = this.#position; i < this.#segments.length; i++) {
      const segment = segmentAt(this.#segments, i);
      const from = i === this.#position ? this.#offset : segmentHeadBytes;
      const window = i === this.#position ? this.#window : new SegmentWindow(segment.file);
      scanSegment(segment, window, from, remainder);
    }
    return remainder;
  }

  #beginsBatch(): boolean {
    const window = this.#window;
    const count = Math.min(sectorBytes, this.#currentSegment.file.bytes - this.#offset);
    if (count === 0 || !window.cover(this.#offset, count)) return false;
    const from = this.#offset - window.offset;
    return window.bytes.subarray(from, from + count).some((byte) => byte !== 0);
  }

  #describeDamage(): LogFailure {
    const file = this.#currentSegment.file.name;
    const head = this.#headAt(this.#offset);
    const offset =
      head !== undefined && this.#isExpected(head)
        ? (this.#firstBadRecord(head) ?? this.#offset)
        : this.#offset;

    const record = this.#findEntryHead(offset);
    const identity = record ? { index: record.index, term: record.term } : {};
    const index = this.#state.lastIndex;
    const saved = { index, term: this.#state.term(index) ?? 0 };
    return { kind: "damaged", file, offset, ...identity, saved };
  }

  // The head of the entry at `offset`, or of the first one in the batch there.
  #findEntryHead(offset: number): RecordHead | undefined {
    for (const at of [offset, offset + batchHeadBytes]) {
      const window = this.#window;
      if (!window.cover(at, recordHeadBytes)) continue;
      const { bytes, view } = window;
      const record = readRecordHead(bytes, view, at - window.offset, this.#currentSegment.seed);
      if (record?.type === RecordType.entry) return record;
    }
    return undefined;
  }

  // The saved commit index may lie beyond entries that a crash took. The base is always committed.
  #clampCommit(): void {
    const { hardState, base, lastIndex } = this.#state;
    const commit = LogIndex(Math.max(base.index, Math.min(hardState.commit, lastIndex)));
    this.#state.hardState = { ...hardState, commit };
  }
}

// A misplaced write leaves valid records from another place in the segment. The summary in the
// batch's head exposes all of them.
function belongsToBatch(
  record: RecordHead,
  last: RecordHead | undefined,
  head: BatchHead,
): boolean {
  switch (record.type) {
    case RecordType.entry:
      return last === undefined || record.index === last.index + 1;
    case RecordType.hardState:
      return record.term === head.summary.term;
    default:
      return true;
  }
}

function matchesSummary({ index, term }: RecordHead, { summary }: BatchHead): boolean {
  const { last, isRepairing } = summary;
  // During a repair the floor may be higher than the last entry, but an entry above it is wrong.
  return isRepairing ? index <= last.index : index === last.index && term === last.term;
}

interface Remainder {
  /** Highest batch number that any head records as synced. */
  synced: number;
  newest: BatchHead | undefined;
}

function scanSegment(
  segment: OpenSegment,
  window: SegmentWindow,
  from: number,
  remainder: Remainder,
): void {
  if (segment.isNew === true) return;

  const last = segment.file.bytes - batchHeadBytes;
  for (let offset = from; offset <= last; offset += sectorBytes) {
    if (!window.cover(offset, batchHeadBytes)) return;
    const head = readBatchHead(window.bytes, window.view, offset - window.offset, segment.seed);
    if (head === undefined) continue;
    remainder.synced = Math.max(remainder.synced, head.synced);
    if (head.number > (remainder.newest?.number ?? 0)) remainder.newest = head;
  }
}

const floorOf = ({ index, term }: RecordHead): RepairFloor => {
  return { index: LogIndex(index), term: Term(term) };
};

function segmentAt(segments: readonly OpenSegment[], position: number): OpenSegment {
  const segment = segments[position];
  if (segment === undefined) throw new LogFault({ kind: "missing" });
  return segment;
}
