// Format of a batch: the records of one write, each with two checksums.
//
//   batch, at a multiple of 512 bytes          record, at a multiple of 8 bytes
//    0 u32 magic                                0 u32 checksum of [4, 32): the identity
//    4 u32 checksum of [8, 64)                  4 u32 checksum of the payload
//    8 u32 bytes of the batch, padding aside    8 u32 bytes of the payload
//   12 u32 count of records; top bit: repair   12 u8  type   13 u8 entry kind   14 u16 0
//   16 u64 number of the batch                 16 u64 index  (hard state: commit)
//   24 u64 number of the last batch known      24 u64 term
//          to be synced when this was built    32 payload, zeros up to a multiple of 8
//   32 u64 term, 40 u64 vote,
//   48 u64 last index, 56 u64 its term: the log as it is behind this batch
//   64 records
//
// Numbers are little-endian. Each checksum starts from the seed of its segment, so that remains of
// an earlier use of the same blocks never pass. If only a payload is damaged, index and term of the
// lost entry are still known ("Protocol-Aware Recovery", FAST '18). Each head also summarizes the
// log, so that a later head reveals what a damaged batch contained: replay.ts. No sector holds
// parts of two batches, so a torn write cannot damage the previous batch.
import { assert } from "../../base/assert.ts";
import { LogIndex, MemberId, Term } from "../../base/brand.ts";
import { crc32c } from "../../base/crc.ts";
import type { Entry, HardState, Membership, RepairFloor, SnapshotMeta } from "../../raft/types.ts";

export const sectorBytes = 512;
export const batchHeadBytes = 64;
export const recordHeadBytes = 32;
/** No save comes close to this limit, since Raft limits its appends. */
const recordBatchBytesMax = 1 << 30;

const batchMagic = 0x32424c51;
const repairBit = 0x8000_0000;

/** These numbers are stored on disk, so never reuse one. */
export const RecordType = {
  entry: 1,
  hardState: 2,
  /** A snapshot replaced the whole log. */
  snapshot: 3,
  /** The log starts after this point; later entries stay. Each segment begins with this record. */
  base: 4,
  /** The repair floor while acknowledged entries are missing, or zeros once the repair is over. */
  repair: 5,
} as const;
export type RecordType = (typeof RecordType)[keyof typeof RecordType];

/** The end of a log: everything that it may have acknowledged. */
export interface LogSummary {
  readonly term: Term;
  readonly vote: MemberId;
  /** The last entry. During a repair, it is at least the repair floor. */
  readonly last: RepairFloor;
  readonly isRepairing: boolean;
}

export interface BatchHead {
  readonly bytes: number;
  readonly recordCount: number;
  readonly number: number;
  readonly synced: number;
  /** State of the log including this batch. */
  readonly summary: LogSummary;
}

export interface RecordHead {
  readonly type: number;
  readonly entryKind: number;
  readonly index: number;
  readonly term: number;
  readonly payloadBytes: number;
  readonly payloadCrc: number;
}

export const padTo8 = (count: number): number => (count + 7) & ~7;
export const padToSector = (count: number): number => Math.ceil(count / sectorBytes) * sectorBytes;
export const entryRecordBytes = (entry: Entry): number =>
  recordHeadBytes + padTo8(entry.data.length);
export const hardStateRecordBytes = recordHeadBytes + 8;
export const repairRecordBytes = recordHeadBytes;
export const baseRecordBytes = (meta: SnapshotMeta): number =>
  recordHeadBytes + membershipBytes(meta.membership);

export const dataViewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);

/** The head of the batch at `at`; undefined if there is none with this seed. */
export function readBatchHead(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  seed: number,
): BatchHead | undefined {
  if (at + batchHeadBytes > bytes.length) return undefined;
  if (view.getUint32(at, true) !== batchMagic) return undefined;
  if (view.getUint32(at + 4, true) !== crc32c(bytes, at + 8, at + batchHeadBytes, seed)) {
    return undefined;
  }

  const count = view.getUint32(at + 12, true);
  const isRepairing = count >= repairBit;
  return {
    bytes: view.getUint32(at + 8, true),
    recordCount: isRepairing ? count - repairBit : count,
    number: readInteger(view, at + 16),
    synced: readInteger(view, at + 24),
    summary: {
      term: Term(readInteger(view, at + 32)),
      vote: MemberId(view.getBigUint64(at + 40, true)),
      last: readFloor(view, at + 48),
      isRepairing,
    },
  };
}

/** Reads index and term, 16 bytes. */
export function readFloor(view: DataView, at: number): RepairFloor {
  return { index: LogIndex(readInteger(view, at)), term: Term(readInteger(view, at + 8)) };
}

/** Writes 16 bytes for `readFloor`. */
export function writeFloor(view: DataView, at: number, { index, term }: RepairFloor): void {
  writeInteger(view, at, index);
  writeInteger(view, at + 8, term);
}

/** The head of the record at `at`; undefined if it is damaged. */
export function readRecordHead(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  seed: number,
): RecordHead | undefined {
  if (at + recordHeadBytes > bytes.length) return undefined;
  if (view.getUint32(at, true) !== crc32c(bytes, at + 4, at + recordHeadBytes, seed)) {
    return undefined;
  }

  return {
    payloadCrc: view.getUint32(at + 4, true),
    payloadBytes: view.getUint32(at + 8, true),
    type: view.getUint8(at + 12),
    entryKind: view.getUint8(at + 13),
    index: readInteger(view, at + 16),
    term: readInteger(view, at + 24),
  };
}

/** Whether the payload after the record head at `at` is intact. */
export function payloadPasses(
  bytes: Uint8Array,
  at: number,
  head: RecordHead,
  seed: number,
): boolean {
  const from = at + recordHeadBytes;
  const to = from + head.payloadBytes;
  return to <= bytes.length && crc32c(bytes, from, to, seed) === head.payloadCrc;
}

/** @param at start of the record; its payload must have been verified. */
export function readVote(view: DataView, at: number): MemberId {
  return MemberId(view.getBigUint64(at + recordHeadBytes, true));
}

/** @param at start of the record; its payload must have been verified. */
export function readMembership(view: DataView, at: number): Membership {
  let from = at + recordHeadBytes;
  const voterCount = view.getUint16(from, true);
  const outgoingCount = view.getUint16(from + 2, true);
  const learnerCount = view.getUint32(from + 4, true);
  from += 8;

  const take = (count: number): MemberId[] => {
    const ids: MemberId[] = [];
    for (let i = 0; i < count; i++) {
      ids.push(MemberId(view.getBigUint64(from, true)));
      from += 8;
    }
    return ids;
  };
  return { voters: take(voterCount), outgoing: take(outgoingCount), learners: take(learnerCount) };
}

const bufferBytesMin = 8 * 1024;

/** Below this size, copying an entry costs less than writing it as a part of its own. */
const defaultUncopiedBytesMin = 32 * 1024;

/** Builds batches one after the other in its own buffer, without copying large entries. */
export class RecordBuilder {
  /** The batch so far, without the data of large entries. Valid up to `#end`. */
  bytes = new Uint8Array(bufferBytesMin);
  #view = dataViewOf(this.bytes);
  #end = 0;
  /** The data of large entries. Each belongs before the byte at its position in `bytes`. */
  #uncopied: { readonly position: number; readonly data: Uint8Array }[] = [];
  readonly #uncopiedBytesMin: number;
  /** The length of the whole batch, which `finish` pads to a multiple of the sector size. */
  length = 0;
  #recordCount = 0;
  #seed = 0;

  constructor(uncopiedBytesMin = defaultUncopiedBytesMin) {
    this.#uncopiedBytesMin = uncopiedBytesMin;
  }

  /**
   * @param recordsBytes total size of the records to come.
   * @param seed the checksum seed of their segment.
   * @param entries the entries among those records.
   */
  start(recordsBytes: number, seed: number, entries?: readonly Entry[]): void {
    let bytes = padToSector(batchHeadBytes + recordsBytes);
    assert(bytes <= recordBatchBytesMax, "a log batch is too large");
    if (entries !== undefined && bytes > this.#uncopiedBytesMin) {
      for (const { data } of entries) {
        if (this.#isUncopied(data)) bytes -= data.length;
      }
    }

    const capacity = this.bytes.length;
    // A rare huge buffer is released with the next batch of ordinary size.
    if (bytes > capacity || (capacity > keptBytesMax && bytes <= keptBytesMax)) {
      this.#allocate(bytes);
    }

    this.length = batchHeadBytes;
    this.#end = batchHeadBytes;
    this.#recordCount = 0;
    if (this.#uncopied.length > 0) this.#uncopied = [];
    // The seed is signed, so that V8 sees the same type of number in every segment.
    this.#seed = seed | 0;
  }

  addEntry(entry: Entry): void {
    const position = this.#end + recordHeadBytes;
    const { data } = entry;
    const uncopied = this.#isUncopied(data) ? data : undefined;
    if (uncopied === undefined) this.bytes.set(data, position);
    else this.#uncopied.push({ position, data });

    this.#view.setUint8(this.#end + 13, entry.kind);
    this.#endRecord(RecordType.entry, entry.index, entry.term, data.length, uncopied);
  }

  addHardState(state: HardState): void {
    const at = this.#end;
    this.#view.setBigUint64(at + recordHeadBytes, state.vote, true);
    this.#view.setUint8(at + 13, 0);
    this.#endRecord(RecordType.hardState, state.commit, state.term, 8);
  }

  addBase(type: RecordType, meta: SnapshotMeta): void {
    const at = this.#end;
    const { voters, outgoing, learners } = meta.membership;
    let to = at + recordHeadBytes;
    this.#view.setUint16(to, voters.length, true);
    this.#view.setUint16(to + 2, outgoing.length, true);
    this.#view.setUint32(to + 4, learners.length, true);
    to += 8;

    for (const ids of [voters, outgoing, learners]) {
      for (const id of ids) {
        this.#view.setBigUint64(to, id, true);
        to += 8;
      }
    }

    this.#view.setUint8(at + 13, 0);
    this.#endRecord(type, meta.index, meta.term, to - at - recordHeadBytes);
  }

  /** @param floor undefined ends the repair. */
  addRepair(floor: RepairFloor | undefined): void {
    this.#view.setUint8(this.#end + 13, 0);
    this.#endRecord(RecordType.repair, floor?.index ?? 0, floor?.term ?? 0, 0);
  }

  /** Completes the batch: writes its head and pads it to whole sectors. */
  finish(head: Pick<BatchHead, "number" | "synced" | "summary">): void {
    const view = this.#view;
    const { term, vote, last, isRepairing } = head.summary;
    view.setUint32(0, batchMagic, true);
    view.setUint32(8, this.length, true);
    view.setUint32(12, this.#recordCount + (isRepairing ? repairBit : 0), true);
    writeInteger(view, 16, head.number);
    writeInteger(view, 24, head.synced);
    writeInteger(view, 32, term);
    view.setBigUint64(40, vote, true);
    writeFloor(view, 48, last);
    view.setUint32(4, crc32c(this.bytes, 8, batchHeadBytes, this.#seed), true);

    const paddingBytes = padToSector(this.length) - this.length;
    this.bytes.fill(0, this.#end, this.#end + paddingBytes);
    this.#end += paddingBytes;
    this.length += paddingBytes;
  }

  /**
   * The finished batch in parts that never change.
   * @returns undefined if the whole batch is in `bytes`.
   */
  parts(): readonly Uint8Array[] | undefined {
    if (this.#uncopied.length === 0) return undefined;

    const copy = this.bytes.slice(0, this.#end);
    const parts: Uint8Array[] = [];
    let from = 0;
    for (const { position, data } of this.#uncopied) {
      parts.push(copy.subarray(from, position), data);
      from = position;
    }
    if (from < copy.length) parts.push(copy.subarray(from));
    return parts;
  }

  #isUncopied(data: Uint8Array): boolean {
    return data.length >= this.#uncopiedBytesMin;
  }

  // Writes a record's head except the entry kind, its padding, and both checksums.
  #endRecord(
    type: RecordType,
    index: number,
    term: number,
    payloadBytes: number,
    uncopied?: Uint8Array,
  ): void {
    const at = this.#end;
    const view = this.#view;
    const payloadTo = at + recordHeadBytes + (uncopied === undefined ? payloadBytes : 0);
    const payloadCrc =
      uncopied === undefined
        ? crc32c(this.bytes, at + recordHeadBytes, payloadTo, this.#seed)
        : crc32c(uncopied, 0, payloadBytes, this.#seed);

    view.setUint32(at + 4, payloadCrc, true);
    view.setUint32(at + 8, payloadBytes, true);
    view.setUint8(at + 12, type);
    view.setUint16(at + 14, 0, true);
    writeInteger(view, at + 16, index);
    writeInteger(view, at + 24, term);
    view.setUint32(at, crc32c(this.bytes, at + 4, at + recordHeadBytes, this.#seed), true);

    const paddedBytes = padTo8(payloadBytes);
    this.length += recordHeadBytes + paddedBytes;
    this.#end = payloadTo + paddedBytes - payloadBytes;
    for (let pad = payloadTo; pad < this.#end; pad++) this.bytes[pad] = 0;
    this.#recordCount++;
  }

  #allocate(bytes: number): void {
    let want = bufferBytesMin;
    while (want < bytes) want *= 2;
    this.bytes = new Uint8Array(want);
    this.#view = dataViewOf(this.bytes);
  }
}

/** Buffers up to this size are kept for the next batch. */
const keptBytesMax = 8 * 1024 * 1024;

function membershipBytes(membership: Membership): number {
  const { voters, outgoing, learners } = membership;
  return 8 + 8 * (voters.length + outgoing.length + learners.length);
}

/** Builds an entry from its record; `data` is not copied. */
export function entryFromRecord(head: RecordHead, data: Uint8Array): Entry {
  const kind = head.entryKind as Entry["kind"];
  return { term: Term(head.term), index: LogIndex(head.index), kind, data };
}

function writeInteger(view: DataView, at: number, value: number): void {
  view.setUint32(at, value >>> 0, true);
  view.setUint32(at + 4, Math.floor(value / 0x1_0000_0000), true);
}

function readInteger(view: DataView, at: number): number {
  return view.getUint32(at, true) + view.getUint32(at + 4, true) * 0x1_0000_0000;
}
