// The response to a write with very many or large rows, from `prev_kv` or the ranges of a txn. The
// rows are read in steps after the write.
import { totalBytes } from "../../base/bytes.ts";
import { errResponseTooLarge, errTimeoutLeaderFail } from "../../base/errors.ts";
import { encodeWriteParts } from "../../protocol/proto/rangeParts.ts";
import { RowsTag } from "../../protocol/proto/rowEncoder.ts";
import type { OpOutcome, WriteOutcome } from "../../state/apply/outcome.ts";
import { ResponseBytes } from "../../state/mvcc/queries/responseBytes.ts";
import type { HeldRows } from "../../state/mvcc/queries/rowSource.ts";
import { ResponseRows } from "../../state/read/responseRows.ts";
import type { UnaryCall } from "../call.ts";
import type { ReadDriver, ReadSteps } from "../reads/readDriver.ts";
import { memoryOfParts, respondWithParts } from "../reads/streamedResponse.ts";
import type { ReadContext } from "../reads/unaryRead.ts";

/** A step within these bounds takes about a millisecond. */
const stepBounds = { keys: 128, rows: 128, bytes: 524_288 };

export function* longWriteResponse(
  read: ReadDriver<UnaryCall>,
  { member, headers, writer }: ReadContext,
  outcome: WriteOutcome,
  heldByOp: ReadonlyMap<OpOutcome, HeldRows>,
): ReadSteps {
  const { call } = read;
  const ops = [...heldByOp].map(([op, held]) => ({
    op,
    held,
    rows: new ResponseRows(held.source, op.kind === "deleteRange" ? RowsTag.deleted : RowsTag.read),
  }));
  const dropRows = (): void => {
    read.isStreamed = true;
    for (const { rows } of ops) rows.drop();
  };

  // The second hold expires if the client delays a compaction.
  const releases = ops.flatMap(({ held }) => [held.release, held.source.hold(read)]);
  try {
    read.isWrite = true;
    read.keysToVisit = ops.reduce((sum, { held }) => sum + held.keysToVisit, 0);
    // A read that waits for a fetch takes its first step without waiting for large reads.
    ops[0]?.held.steps.wantRows();

    const size = new ResponseBytes(call.responseBytesMax);
    for (const { held, rows } of ops) {
      const bounds = { ...stepBounds, keys: held.keysPerStep ?? stepBounds.keys };
      while (!rows.isMeasured) {
        yield "step";
        if (held.source.isLost()) throw errTimeoutLeaderFail;
        rows.measure(held.steps, bounds, size);
        requireAtMost(rows.sortBytes, member.limits.bufferedResponseBytes);
        if (size.bytes > member.limits.keptResponseBytes) dropRows();
      }
    }

    const memoryBytes = (): number => memoryOfParts(ops.flatMap(({ rows }) => rows.parts));
    while (call.mustWait(memoryBytes(), read)) {
      dropRows();
      call.onCancel(() => read.onCapacity());
      yield "client";
    }

    const partsByOp = new Map(ops.map(({ op, rows }) => [op, rows.parts]));
    const parts = encodeWriteParts(writer, headers.at(outcome.revision), outcome, partsByOp);
    requireAtMost(totalBytes(parts), call.responseBytesMax);
    respondWithParts(member, call, parts, true);
  } finally {
    for (const release of releases) release();
  }
}

function requireAtMost(bytes: number, bytesMax: number): void {
  if (bytes > bytesMax) throw errResponseTooLarge(bytes, bytesMax);
}
