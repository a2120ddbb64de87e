// A txn that writes, and whose compares are long or need rows from the disk. They are checked
// first, and the txn is then proposed with the compare results
// (src/docs/internals/background-work.md).

import { unreachable } from "../../base/assert.ts";
import type { ProposalCompletion, StateReader } from "../../member/service.ts";
import { withCompareResults } from "../../protocol/proto/compareResults.ts";
import { decodeTxnRequest } from "../../protocol/proto/decodeRequests.ts";
import type { TxnRequest } from "../../protocol/proto/kv.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { comparedRanges } from "../../state/apply/compare.ts";
import { LongCompares } from "../../state/read/longCompares.ts";
import type { UnaryCall } from "../call.ts";
import type { ReadDriver, ReadSteps } from "../reads/readDriver.ts";

/**
 * @param message the valid request; it must own its bytes.
 * @param hasWantedRows the compares are short, and `wantComparedRows` has asked for their rows.
 */
export function* checkedTxn(
  read: ReadDriver<UnaryCall>,
  message: Uint8Array,
  completion: ProposalCompletion,
  hasWantedRows: boolean,
): ReadSteps {
  const { member } = read;
  read.isWrite = true;
  // Long compares wait for a quorum round, since a lagging member's results would leave many
  // changes to check.
  yield hasWantedRows ? "step" : "quorum";

  // Only a read at the head of its queue gets a step in every turn, so this first attempt keeps no
  // partial results.
  let results = hasWantedRows ? member.state.step(createLongCompares(message, true)) : undefined;
  let compares: LongCompares | undefined;
  while (results === undefined) {
    yield "step";
    compares ??= createLongCompares(message, hasWantedRows);
    results = member.state.step(compares);
  }

  member.propose(CommandKind.txn, withCompareResults(message, results), completion);
}

/**
 * With compare results, no member reads these rows when it applies the txn, which would delay later
 * writes.
 * @returns whether any must be fetched.
 */
export const wantComparedRows = (state: StateReader, request: TxnRequest): boolean =>
  state.wantRows?.({ ranges: () => comparedRanges(request) }) === true;

function createLongCompares(message: Uint8Array, hasWantedRows: boolean): LongCompares {
  const request = decodeTxnRequest(message);
  if (request instanceof Malformed) return unreachable("it was checked");
  return new LongCompares(request, hasWantedRows);
}
