// Encoders of the KV answers, for the server. Each returns a view into the writer, valid until the
// writer is used again. Fields are written from the last to the first: see writer.ts.
import type {
  DeleteRangeReply,
  OpReply,
  PutReply,
  RangeReply,
  RangeStreamEnd,
  ReplyHeader,
  TxnReply,
} from "./responses.ts";
import { Writer } from "./writer.ts";

/**
 * Encodes fields 1 and 2 of ResponseHeader, for `ReplyHeader.ids`. Both are unsigned 64-bit
 * numbers.
 */
export function encodeHeaderIds(clusterId: bigint, memberId: bigint): Uint8Array {
  const writer = new Writer();
  writer.id(0x10, memberId);
  writer.id(0x08, clusterId);
  return Uint8Array.from(writer.finish());
}

/** Writes field 1 of every answer, even if it is empty. */
export function writeHeader(writer: Writer, header: ReplyHeader): void {
  const mark = writer.mark();
  writer.integer(0x20, header.raftTerm);
  writer.integer(0x18, header.revision);
  writer.raw(header.ids);
  writer.message(0x0a, mark);
}

export function encodeRangeResponse(
  writer: Writer,
  header: ReplyHeader,
  answer: RangeReply,
): Uint8Array {
  writeRangeBody(writer, answer);
  writeHeader(writer, header);
  return writer.finish();
}

/**
 * Encodes one message of the stream.
 * @param last fields that only the last message contains.
 */
export function encodeRangeStreamResponse(
  writer: Writer,
  rows: readonly Uint8Array[],
  last: RangeStreamEnd | undefined,
): Uint8Array {
  const mark = writer.mark();
  if (last === undefined) writeRows(writer, 0x12, rows);
  else {
    writeRangeBody(writer, { ...last, rows });
    writeHeader(writer, last.header);
  }
  writer.message(0x0a, mark);
  return writer.finish();
}

export function encodePutResponse(
  writer: Writer,
  header: ReplyHeader,
  answer: PutReply,
): Uint8Array {
  writePutBody(writer, answer);
  writeHeader(writer, header);
  return writer.finish();
}

export function encodeDeleteRangeResponse(
  writer: Writer,
  header: ReplyHeader,
  answer: DeleteRangeReply,
): Uint8Array {
  writeDeleteRangeBody(writer, answer);
  writeHeader(writer, header);
  return writer.finish();
}

export function encodeTxnResponse(
  writer: Writer,
  header: ReplyHeader,
  answer: TxnReply,
): Uint8Array {
  writeTxnBody(writer, answer);
  writeHeader(writer, header);
  return writer.finish();
}

/** Also encodes all other answers that consist of a header. */
export function encodeCompactionResponse(writer: Writer, header: ReplyHeader): Uint8Array {
  writeHeader(writer, header);
  return writer.finish();
}

function writeRangeBody(writer: Writer, answer: Pick<RangeReply, "rows" | "more" | "count">): void {
  writer.integer(0x20, answer.count);
  writer.bool(0x18, answer.more);
  writeRows(writer, 0x12, answer.rows);
}

function writePutBody(writer: Writer, answer: PutReply): void {
  if (answer.prevRow !== undefined) writer.bytesPresent(0x12, answer.prevRow);
}

function writeDeleteRangeBody(writer: Writer, answer: DeleteRangeReply): void {
  writeRows(writer, 0x1a, answer.prevRows);
  writer.integer(0x10, answer.deleted);
}

function writeTxnBody(writer: Writer, answer: TxnReply): void {
  for (let i = answer.results.length - 1; i >= 0; i--) {
    const result = answer.results[i];
    if (result === undefined) continue;
    const mark = writer.mark();
    writeOp(writer, result);
    writer.message(0x1a, mark);
  }
  writer.bool(0x10, answer.succeeded);
}

function writeRows(writer: Writer, tag: number, rows: readonly Uint8Array[]): void {
  for (let i = rows.length - 1; i >= 0; i--) {
    const row = rows[i];
    if (row !== undefined) writer.bytesPresent(tag, row);
  }
}

export function writeOp(writer: Writer, answer: OpReply): void {
  const mark = writer.mark();
  switch (answer.kind) {
    case "range":
      writeRangeBody(writer, answer);
      writeNestedHeader(writer, answer.revision);
      writer.message(0x0a, mark);
      break;
    case "put":
      writePutBody(writer, answer);
      writeNestedHeader(writer, answer.revision);
      writer.message(0x12, mark);
      break;
    case "deleteRange":
      writeDeleteRangeBody(writer, answer);
      writeNestedHeader(writer, answer.revision);
      writer.message(0x1a, mark);
      break;
    case "txn":
      writeTxnBody(writer, answer);
      // As in etcd, the header of a nested txn is present but empty.
      writeNestedHeader(writer, 0);
      writer.message(0x22, mark);
      break;
  }
}

/** Headers within a txn contain only a revision. */
export function writeNestedHeader(writer: Writer, revision: number): void {
  const mark = writer.mark();
  writer.integer(0x18, revision);
  writer.message(0x0a, mark);
}
