// Encodes each raft message as counters and payload; frame.ts puts them into a frame.
//
// Each message starts with its `Kind` and term. These counters follow:
//
//   append          previous index, previous term, commit, entries (see `writeEntries`)
//   appendReply     rejected, index, hint index, hint term
//   heartbeat       commit, read id
//   heartbeatReply  read id
//   vote            pre, last index, last term, transfer
//   voteReply       pre, granted
//   forward         proposals, total bytes, lengths
//   readIndex       request id
//   readIndexReply  request id, index
//   timeoutNow
//   snapshot        index, term, voters, outgoing, learners; the ids are u64 in the payload
//
// An append with `mayHold` is followed by `holdMark`.
//
// A snapshot message is never accepted from a peer. The receiver creates it after the last chunk.
import { LogIndex, MemberId, Term } from "../../base/brand.ts";
import { asBuffer, totalBytes } from "../../base/bytes.ts";
import type { AppendMessage, Message } from "../../raft/message.ts";
import { type Entry, EntryKind, type Membership } from "../../raft/types.ts";
import { rejectFrame } from "./counters.ts";
import {
  endPart,
  type FrameReader,
  readCount,
  readCounter,
  readFlag,
  readPart,
  readPiece,
} from "./frameReader.ts";

/** These numbers are on the wire, so never reuse one. */
export const Kind = {
  append: 1,
  appendReply: 2,
  heartbeat: 3,
  heartbeatReply: 4,
  vote: 5,
  voteReply: 6,
  forward: 7,
  readIndex: 8,
  readIndexReply: 9,
  timeoutNow: 10,
  snapshot: 11,
} as const;

/**
 * The counters of a heartbeatReply of term 0, which no member sends. Raft drops such a message, so
 * a member that does not know the mark accepts the frame, and writes the entries at once.
 */
const holdMark: readonly number[] = [Kind.heartbeatReply, 0, 0];

/** The maximum number of counters for one message without its entries, and for one entry. */
export const messageCountersMax = 7 + holdMark.length;
export const entryCountersMax = 4;
const idBytes = 8;

/** The parts of a frame, in the order of its messages. */
export interface FrameParts {
  readonly counters: number[];
  readonly payload: Uint8Array[];
}

/** @returns the number of entries and forwarded proposals in the message. */
export function writeMessage(parts: FrameParts, message: Message): number {
  const { counters, payload } = parts;
  counters.push(Kind[message.kind], message.term);

  switch (message.kind) {
    case "append":
      counters.push(message.prevIndex, message.prevTerm, message.commit);
      writeEntries(parts, message.entries);
      if (message.mayHold) counters.push(...holdMark);
      return message.entries.length;
    case "appendReply":
      counters.push(Number(message.rejected), message.index, message.hintIndex, message.hintTerm);
      return 0;
    case "heartbeat":
      counters.push(message.commit, message.readId);
      return 0;
    case "heartbeatReply":
      counters.push(message.readId);
      return 0;
    case "vote":
      counters.push(Number(message.pre), message.lastIndex, message.lastTerm);
      counters.push(Number(message.transfer));
      return 0;
    case "voteReply":
      counters.push(Number(message.pre), Number(message.granted));
      return 0;
    case "forward":
      counters.push(message.datas.length, totalBytes(message.datas));
      for (const data of message.datas) counters.push(data.length);
      for (const data of message.datas) payload.push(data);
      return message.datas.length;
    case "readIndex":
      counters.push(message.requestId);
      return 0;
    case "readIndexReply":
      counters.push(message.requestId, message.index);
      return 0;
    case "timeoutNow":
      return 0;
    case "snapshot":
      counters.push(message.meta.index, message.meta.term);
      return writeMembership(parts, message.meta.membership);
  }
}

// All entries:  | count | total bytes | runs |
// One run:      | term | kind | count | count × length |
//
// The entries of a run share their term and kind. Indexes are consecutive, so they are not sent.
function writeEntries({ counters, payload }: FrameParts, entries: readonly Entry[]): void {
  // The total and the count of each run are filled in as they become known.
  counters.push(entries.length, 0);
  const totalAt = counters.length - 1;

  let payloadBytes = 0;
  let countAt = 0;
  let previous: Entry | undefined;
  for (const entry of entries) {
    if (previous === undefined || entry.term !== previous.term || entry.kind !== previous.kind) {
      counters.push(entry.term, entry.kind, 0);
      countAt = counters.length - 1;
    }
    counters[countAt] = (counters[countAt] ?? 0) + 1;
    counters.push(entry.data.length);
    payload.push(entry.data);
    payloadBytes += entry.data.length;
    previous = entry;
  }

  counters[totalAt] = payloadBytes;
}

// Ids have 64 bits, so they go into the payload. Each counts as an entry against the limits.
function writeMembership({ counters, payload }: FrameParts, membership: Membership): number {
  const { voters, outgoing, learners } = membership;
  counters.push(voters.length, outgoing.length, learners.length);

  const ids = [...voters, ...outgoing, ...learners];
  const bytes = Buffer.alloc(idBytes * ids.length);
  ids.forEach((id, i) => {
    bytes.writeBigUInt64LE(id, idBytes * i);
  });
  payload.push(bytes);
  return ids.length;
}

/**
 * The next message of a frame.
 * @throws {FrameFault} for bytes that no member sends.
 */
export function readMessage(reader: FrameReader): Message {
  const { from, to } = reader;
  const kind = readCounter(reader);
  const term = Term(readCounter(reader));

  switch (kind) {
    case Kind.append:
      return readAppend(reader, term);
    case Kind.appendReply: {
      const rejected = readFlag(reader);
      const index = LogIndex(readCounter(reader));
      const hintIndex = LogIndex(readCounter(reader));
      const hintTerm = Term(readCounter(reader));
      return { kind: "appendReply", from, to, term, rejected, index, hintIndex, hintTerm };
    }
    case Kind.heartbeat: {
      const commit = LogIndex(readCounter(reader));
      return { kind: "heartbeat", from, to, term, commit, readId: readCounter(reader) };
    }
    case Kind.heartbeatReply:
      return { kind: "heartbeatReply", from, to, term, readId: readCounter(reader) };
    case Kind.vote: {
      const pre = readFlag(reader);
      const lastIndex = LogIndex(readCounter(reader));
      const lastTerm = Term(readCounter(reader));
      return { kind: "vote", from, to, term, pre, lastIndex, lastTerm, transfer: readFlag(reader) };
    }
    case Kind.voteReply: {
      const pre = readFlag(reader);
      return { kind: "voteReply", from, to, term, pre, granted: readFlag(reader) };
    }
    case Kind.forward:
      return { kind: "forward", from, to, term, datas: readDatas(reader) };
    case Kind.readIndex:
      return { kind: "readIndex", from, to, term, requestId: readCounter(reader) };
    case Kind.readIndexReply: {
      const requestId = readCounter(reader);
      const index = LogIndex(readCounter(reader));
      return { kind: "readIndexReply", from, to, term, requestId, index };
    }
    case Kind.timeoutNow:
      return { kind: "timeoutNow", from, to, term };
    case Kind.snapshot: {
      const index = LogIndex(readCounter(reader));
      const metaTerm = Term(readCounter(reader));
      const membership = readMembership(reader);
      return { kind: "snapshot", from, to, term, meta: { index, term: metaTerm, membership } };
    }
    default:
      return rejectFrame(`unknown message kind ${kind}`);
  }
}

function readAppend(reader: FrameReader, term: Term): AppendMessage {
  const { from, to } = reader;
  const prevIndex = LogIndex(readCounter(reader));
  const prevTerm = Term(readCounter(reader));
  const commit = LogIndex(readCounter(reader));
  const entries = readEntries(reader, prevIndex);
  if (!readHoldMark(reader)) {
    return { kind: "append", from, to, term, prevIndex, prevTerm, commit, entries };
  }
  return { kind: "append", from, to, term, prevIndex, prevTerm, commit, entries, mayHold: true };
}

function readHoldMark(reader: FrameReader): boolean {
  const { counters, nextCounter } = reader;
  if (nextCounter + holdMark.length > counters.length) return false;
  if (!holdMark.every((counter, i) => counters[nextCounter + i] === counter)) return false;

  reader.nextCounter += holdMark.length;
  return true;
}

function readEntries(reader: FrameReader, prevIndex: LogIndex): readonly Entry[] {
  const count = readCount(reader);
  if (prevIndex > Number.MAX_SAFE_INTEGER - count) rejectFrame("an index is too large");
  const part = readPart(reader, readCounter(reader));

  const entries: Entry[] = [];
  while (entries.length < count) {
    const term = Term(readCounter(reader));
    const kind = entryKind(readCounter(reader));
    const runLength = readCounter(reader);
    const runEnd = entries.length + runLength;
    if (runLength === 0 || runEnd > count) rejectFrame("a run of entries has an invalid length");
    while (entries.length < runEnd) {
      const index = LogIndex(prevIndex + 1 + entries.length);
      entries.push({ term, index, kind, data: readPiece(part, readCounter(reader)) });
    }
  }

  endPart(part);
  return entries;
}

function entryKind(value: number): EntryKind {
  const { normal, barrier, membership } = EntryKind;
  const isKnown = value === normal || value === barrier || value === membership;
  return isKnown ? value : rejectFrame(`unknown entry kind ${value}`);
}

function readDatas(reader: FrameReader): readonly Uint8Array[] {
  const count = readCount(reader);
  const part = readPart(reader, readCounter(reader));
  const datas: Uint8Array[] = [];
  while (datas.length < count) datas.push(readPiece(part, readCounter(reader)));
  endPart(part);
  return datas;
}

function readMembership(reader: FrameReader): Membership {
  const voterCount = readCount(reader);
  const outgoingCount = readCount(reader);
  const learnerCount = readCount(reader);
  const count = voterCount + outgoingCount + learnerCount;

  const part = readPart(reader, idBytes * count);
  const ids: MemberId[] = [];
  while (ids.length < count) {
    ids.push(MemberId(asBuffer(readPiece(part, idBytes)).readBigUInt64LE()));
  }

  return {
    voters: ids.slice(0, voterCount),
    outgoing: ids.slice(voterCount, voterCount + outgoingCount),
    learners: ids.slice(voterCount + outgoingCount),
  };
}
