// A txn that writes, and whose compares are long or need rows from the disk. They are checked first,
// and the txn is then proposed with the compare results (src/docs/internals/background-work.md).

import { unreachable } from "../../../base/assert.ts";
import { type EtcdError, errCanceled } from "../../../base/errors.ts";
import type { ClientCall } from "../../../member/requester.ts";
import type {
  MemberService,
  ProposalCompletion,
  ReadCompletion,
  StateReader,
} from "../../../member/service.ts";
import { withCompareResults } from "../../../protocol/proto/compareResults.ts";
import { decodeTxnRequest } from "../../../protocol/proto/decodeRequests.ts";
import type { TxnRequest } from "../../../protocol/proto/kv.ts";
import { Malformed } from "../../../protocol/proto/reader.ts";
import { CommandKind } from "../../../state/apply/command.ts";
import { comparedRanges } from "../../../state/apply/compare.ts";
import { LongCompares } from "../../../state/read/longCompares.ts";
import { rejectionOf } from "../reads/unaryRead.ts";

interface CheckedTxnParts {
  readonly member: MemberService;
  readonly call: ClientCall;
  /** The valid request; it must own its bytes. */
  readonly message: Uint8Array;
  readonly completion: ProposalCompletion;
  /** The compares are short, and `wantComparedRows` has asked for their rows. */
  readonly hasWantedRows?: boolean;
}

/** Pass it to `readIndex`: compare results of a member that lags would leave many changes to check. */
export class CheckedTxn implements ReadCompletion {
  readonly #parts: CheckedTxnParts;
  #compares: LongCompares | undefined;
  readonly isWrite = true;
  hasMore = false;

  constructor(parts: CheckedTxnParts) {
    this.#parts = parts;
  }

  get call(): ClientCall {
    return this.#parts.call;
  }

  get user(): string {
    return this.#parts.member.access.userName;
  }

  onReady(): void {
    try {
      if (this.#parts.call.cancelled) throw errCanceled;
      const { message, hasWantedRows = false } = this.#parts;
      // Only the long reads get a step in every turn, so the first call keeps no partial results.
      if (!this.hasMore) this.hasMore = !hasWantedRows || this.#step(longComparesOf(message, true));
      else {
        this.#compares ??= longComparesOf(message, hasWantedRows);
        this.hasMore = this.#step(this.#compares);
      }
    } catch (error) {
      this.onRejected(rejectionOf(error));
    }
  }

  onRejected(error: EtcdError): void {
    this.hasMore = false;
    this.#parts.completion.onRejected(error);
  }

  /** @returns whether there is more to check. */
  #step(compares: LongCompares): boolean {
    const { member, message, completion } = this.#parts;
    const results = member.state.step(compares);
    if (results === undefined) return true;
    member.propose(CommandKind.txn, withCompareResults(message, results), completion);
    return false;
  }
}

/**
 * With compare results, no member reads these rows when it applies the txn, which would delay later writes.
 * @returns whether any must be fetched. Pass a `CheckedTxn` to `continueRead` then.
 */
export const wantComparedRows = (state: StateReader, request: TxnRequest): boolean =>
  state.wantRows?.({ ranges: () => comparedRanges(request) }) === true;

function longComparesOf(message: Uint8Array, hasWantedRows: boolean): LongCompares {
  const request = decodeTxnRequest(message);
  return request instanceof Malformed
    ? unreachable("it was checked")
    : new LongCompares(request, hasWantedRows);
}
