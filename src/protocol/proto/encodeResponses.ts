// Encoders of the KV responses, for the server. Each returns a view into the writer, valid until
// the writer is used again. Fields are written from the last to the first: see writer.ts.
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

/** Encodes fields 1 and 2 of ResponseHeader, both unsigned 64-bit, for `ReplyHeader.ids`. */
export function encodeHeaderIds(clusterId: bigint, memberId: bigint): Uint8Array {
  const writer = new Writer();
  writer.id(0x10, memberId);
  writer.id(0x08, clusterId);
  return Uint8Array.from(writer.finish());
}

/** Writes field 1 of every response, even if it is empty. */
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
  reply: RangeReply,
): Uint8Array {
  writeRangeBody(writer, reply);
  writeHeader(writer, header);
  return writer.finish();
}

/**
 * Encodes one message of the stream.
 * @param rows from a `RowEncoder`.
 * @param last fields that only the last message contains.
 */
export function encodeRangeStreamResponse(
  writer: Writer,
  rows: Uint8Array,
  last: RangeStreamEnd | undefined,
): Uint8Array {
  const mark = writer.mark();
  if (last !== undefined) writeRangeBody(writer, { ...last, rows: [] });
  writer.raw(rows);
  if (last !== undefined) writeHeader(writer, last.header);
  writer.message(0x0a, mark);
  return writer.finish();
}

export function encodePutResponse(
  writer: Writer,
  header: ReplyHeader,
  reply: PutReply,
): Uint8Array {
  writePutBody(writer, reply);
  writeHeader(writer, header);
  return writer.finish();
}

export function encodeDeleteRangeResponse(
  writer: Writer,
  header: ReplyHeader,
  reply: DeleteRangeReply,
): Uint8Array {
  writeDeleteRangeBody(writer, reply);
  writeHeader(writer, header);
  return writer.finish();
}

export function encodeTxnResponse(
  writer: Writer,
  header: ReplyHeader,
  reply: TxnReply,
): Uint8Array {
  writeTxnBody(writer, reply);
  writeHeader(writer, header);
  return writer.finish();
}

/** Also encodes all other responses that consist of a header. */
export function encodeCompactionResponse(writer: Writer, header: ReplyHeader): Uint8Array {
  writeHeader(writer, header);
  return writer.finish();
}

function writeRangeBody(writer: Writer, reply: Pick<RangeReply, "rows" | "more" | "count">): void {
  writer.integer(0x20, reply.count);
  writer.bool(0x18, reply.more);
  writeRows(writer, 0x12, reply.rows);
}

function writePutBody(writer: Writer, reply: PutReply): void {
  if (reply.prevRow !== undefined) writer.bytesPresent(0x12, reply.prevRow);
}

function writeDeleteRangeBody(writer: Writer, reply: DeleteRangeReply): void {
  writeRows(writer, 0x1a, reply.prevRows);
  writer.integer(0x10, reply.deleted);
}

function writeTxnBody(writer: Writer, reply: TxnReply): void {
  for (let i = reply.results.length - 1; i >= 0; i--) {
    const result = reply.results[i];
    if (result === undefined) continue;
    const mark = writer.mark();
    writeOp(writer, result);
    writer.message(0x1a, mark);
  }
  writer.bool(0x10, reply.succeeded);
}

export function writeRows(writer: Writer, tag: number, rows: readonly Uint8Array[]): void {
  for (let i = rows.length - 1; i >= 0; i--) {
    const row = rows[i];
    if (row !== undefined) writer.bytesPresent(tag, row);
  }
}

export function writeOp(writer: Writer, reply: OpReply): void {
  const mark = writer.mark();
  switch (reply.kind) {
    case "range":
      writeRangeBody(writer, reply);
      writeNestedHeader(writer, reply.revision);
      writer.message(0x0a, mark);
      break;
    case "put":
      writePutBody(writer, reply);
      writeNestedHeader(writer, reply.revision);
      writer.message(0x12, mark);
      break;
    case "deleteRange":
      writeDeleteRangeBody(writer, reply);
      writeNestedHeader(writer, reply.revision);
      writer.message(0x1a, mark);
      break;
    case "txn":
      writeTxnBody(writer, reply);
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
