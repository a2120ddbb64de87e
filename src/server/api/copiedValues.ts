// A put with `ignore_value` stores another copy of the key's value, although its request is tiny. The
// write window, replication and the backlog of the store measure a command by its length, so thousands of
// such puts could be applied at once. With a small memory budget, the command is therefore padded to the
// length of an ordinary put. The padding is an unknown field, which every release skips.
import { type EtcdError, errCopiesTooLarge } from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import type { RequestOp } from "../../protocol/proto/kv.ts";
import { rowValue } from "../../protocol/proto/row.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { internalCaller } from "../../state/auth/access.ts";
import { plainRange } from "./queueCommands.ts";

/** Field 15, which neither PutRequest nor TxnRequest has. */
const paddingTag = 0x7a;
/** The tag and the length. */
const paddingHeadBytesMax = 6;

export const copiesValues = (op: RequestOp): boolean =>
  op.kind === "txn"
    ? op.request.success.some(copiesValues) || op.request.failure.some(copiesValues)
    : op.kind === "put" && op.request.ignoreValue;

/**
 * @param message the encoded request of `op`.
 * @returns the body of the command, or an error if the copies do not fit into the memory budget.
 */
export function padForCopies(
  member: MemberService,
  op: RequestOp,
  message: Uint8Array,
  requestBytesMax: number,
): Uint8Array | EtcdError {
  const bytesMax = Math.max(member.limits.writeWindowBytes, requestBytesMax);
  const bytes = copiedBytes(member, [op], bytesMax);
  if (bytes > bytesMax) return errCopiesTooLarge(bytesMax);
  const length = Math.min(bytes, requestBytesMax - message.length - paddingHeadBytesMax);
  if (length <= 0) return message;
  const writer = new Writer();
  writer.lengthOf(paddingTag, length);
  const head = writer.finish();
  // `concat` fills the rest with zeros.
  return Buffer.concat([message, head], message.length + head.length + length);
}

/** Measures the present values, and stops above `bytesMax`. */
function copiedBytes(member: MemberService, ops: readonly RequestOp[], bytesMax: number): number {
  let bytes = 0;
  for (const op of ops) {
    if (bytes > bytesMax) break;
    if (op.kind === "txn") {
      bytes += Math.max(
        copiedBytes(member, op.request.success, bytesMax - bytes),
        copiedBytes(member, op.request.failure, bytesMax - bytes),
      );
    } else if (op.kind === "put" && op.request.ignoreValue) {
      // The caller needs no permission to read the key.
      const { state } = member.as(internalCaller);
      const [row] = state.range({ ...plainRange, key: op.request.key }).rows;
      if (row !== undefined) bytes += rowValue(row).length;
    }
  }
  return bytes;
}
