// The response to a range with very many keys, in parts that are encoded while the rows are read:
//
//   head: header | rows | rows | … | tail: more, count
//
// In the response to a txn, each range starts a part of its own:
//
//   header, succeeded | lengths, header | rows | … | more, count | lengths, header | rows | …
import { copyBytes, totalBytes } from "../../base/bytes.ts";
import { errResponseTooLarge } from "../../base/errors.ts";
import { writeHeader, writeNestedHeader, writeOp } from "./encodeResponses.ts";
import type {
  DeleteRangeReply,
  OpReply,
  RangePartsReply,
  ReplyHeader,
  TxnPartsReply,
  TxnReply,
} from "./responses.ts";
import { RowEncoder, RowsTag } from "./rowEncoder.ts";
import { sendBytesMax, type Writer } from "./writer.ts";

/** Encoded rows, or a placeholder for them. */
interface Sized {
  readonly length: number;
}

const opTag = 0x1a;
/** A part ends with the row that reaches this size. */
export const partBytesMin = 524_288;

/** The result owns its memory. */
function encodeRows(rows: readonly Uint8Array[], tag: RowsTag): Uint8Array {
  const encoder = new RowEncoder(tag);
  for (const row of rows) encoder.push(row);
  return copyBytes(encoder.finish());
}

/** From this size on, sending a row from its own memory is cheaper than copying it. */
export const sharedRowBytesMin = 32_768;

/** Like `encodeRows`, without a copy: each row is a part, behind a part with its tag and length. */
export function shareRows(writer: Writer, rows: readonly Uint8Array[]): readonly Uint8Array[] {
  return rows.flatMap((row) => {
    writer.lengthOf(RowsTag.read, row.length);
    return [copyBytes(writer.finish()), row];
  });
}

/**
 * @returns the parts of the message, in order.
 * @throws {EtcdError} if the message is too large.
 */
export function encodeRangeParts<Rows extends Sized>(
  writer: Writer,
  header: ReplyHeader,
  reply: RangePartsReply<Rows>,
): readonly (Uint8Array | Rows)[] {
  writeHeader(writer, header);
  const head = copyBytes(writer.finish());
  return withinSendLimit([head, ...reply.parts, encodeTail(writer, reply)]);
}

/** Like `encodeRangeParts`, for a txn of ranges. */
export function encodeTxnParts<Rows extends Sized>(
  writer: Writer,
  header: ReplyHeader,
  { succeeded, results }: TxnPartsReply<Rows>,
): readonly (Uint8Array | Rows)[] {
  writer.bool(0x10, succeeded);
  writeHeader(writer, header);
  const head = copyBytes(writer.finish());
  return withinSendLimit([head, ...results.flatMap((result) => encodeNestedRange(writer, result))]);
}

/** The encoded rows of those operations that were read in steps. */
export type RowParts<Rows> = ReadonlyMap<OpReply, readonly Rows[]>;

type WriteReply = Extract<OpReply, { readonly kind: "put" }> | DeleteRangeReply | TxnReply;

/** Like `encodeRangeParts`, for a deletion, any txn, or a put whose previous row is in `rows`. */
export function encodeWriteParts<Rows extends Sized>(
  writer: Writer,
  header: ReplyHeader,
  reply: WriteReply,
  rows: RowParts<Rows>,
): readonly (Uint8Array | Rows)[] {
  const rest = beginWrite(writer, reply, rows);
  writeHeader(writer, header);
  return withinSendLimit([copyBytes(writer.finish()), ...rest]);
}

/** Writes the field after the header. @returns the parts that follow it. */
function beginWrite<Rows extends Sized>(
  writer: Writer,
  reply: WriteReply,
  rows: RowParts<Rows>,
): readonly (Uint8Array | Rows)[] {
  if (reply.kind === "put") return rows.get(reply) ?? [];
  if (reply.kind === "deleteRange") {
    writer.integer(0x10, reply.deleted);
    return rows.get(reply) ?? [encodeRows(reply.prevRows, RowsTag.deleted)];
  }

  const rest = reply.results.flatMap((result) => encodeNestedOp(writer, result, rows));
  writer.bool(0x10, reply.succeeded);
  return rest;
}

function encodeNestedOp<Rows extends Sized>(
  writer: Writer,
  reply: OpReply,
  rows: RowParts<Rows>,
): readonly (Uint8Array | Rows)[] {
  switch (reply.kind) {
    case "put": {
      const previous = rows.get(reply);
      if (previous) return wrapOperation(writer, { tag: 0x12, revision: reply.revision }, previous);
      writeOp(writer, reply);
      writer.message(opTag, 0);
      return [copyBytes(writer.finish())];
    }
    case "range": {
      const { revision, more, count } = reply;
      const parts: readonly (Uint8Array | Rows)[] = rows.get(reply) ?? [
        encodeRows(reply.rows, RowsTag.read),
      ];
      return encodeNestedRange(writer, { revision, more, count, parts });
    }
    case "deleteRange":
      return wrapOperation(
        writer,
        { tag: 0x1a, revision: reply.revision },
        beginWrite(writer, reply, rows),
      );
    case "txn":
      return wrapOperation(writer, { tag: 0x22, revision: 0 }, beginWrite(writer, reply, rows));
  }
}

function encodeNestedRange<Rows extends Sized>(
  writer: Writer,
  reply: RangePartsReply<Rows>,
): readonly (Uint8Array | Rows)[] {
  const rest = [...reply.parts, encodeTail(writer, reply)];
  return wrapOperation(writer, { tag: 0x0a, revision: reply.revision }, rest);
}

function encodeTail(writer: Writer, { more, count }: RangePartsReply<unknown>): Uint8Array {
  writer.integer(0x20, count);
  writer.bool(0x18, more);
  return copyBytes(writer.finish());
}

/** Encodes an operation of a txn: type, length and header, what the writer holds, then `rest`. */
function wrapOperation<Part extends Sized>(
  writer: Writer,
  { tag, revision }: { readonly tag: number; readonly revision: number },
  rest: readonly Part[],
): readonly (Uint8Array | Part)[] {
  const restBytes = totalBytes(rest);
  writeNestedHeader(writer, revision);
  writer.lengthOf(tag, writer.mark() + restBytes);
  writer.lengthOf(opTag, writer.mark() + restBytes);
  return [copyBytes(writer.finish()), ...rest];
}

/** @throws {EtcdError} if the message is too large. */
export function withinSendLimit<Part extends Sized>(parts: readonly Part[]): readonly Part[] {
  const length = totalBytes(parts);
  if (length > sendBytesMax) throw errResponseTooLarge(length, sendBytesMax);
  return parts;
}
