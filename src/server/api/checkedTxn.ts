// A txn that writes and has long compares: they are checked in steps, and the txn is then proposed
// with the findings (src/docs/internals/background-work.md).

import { unreachable } from "../../base/assert.ts";
import { type EtcdError, errCanceled } from "../../base/errors.ts";
import type { ClientCall } from "../../member/requester.ts";
import type { MemberService, ProposalCompletion, ReadCompletion } from "../../member/service.ts";
import { withCompareResults } from "../../protocol/proto/compareResults.ts";
import { decodeTxnRequest } from "../../protocol/proto/decodeRequests.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { LongCompares } from "../../state/apply/longCompares.ts";
import { rejectionOf } from "./read.ts";

interface CheckedTxnParts {
  readonly member: MemberService;
  readonly call: ClientCall;
  /** The valid request; it must own its bytes. */
  readonly message: Uint8Array;
  readonly completion: ProposalCompletion;
}

/** Pass it to `readIndex`: findings of a member that lags would leave many changes to check. */
export class CheckedTxn implements ReadCompletion {
  readonly #parts: CheckedTxnParts;
  #compares: LongCompares | undefined;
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
      // The first call only joins the long reads, since no turn may be left out between two steps.
      this.hasMore = !this.hasMore || this.#step();
    } catch (error) {
      this.onRejected(rejectionOf(error));
    }
  }

  onRejected(error: EtcdError): void {
    this.hasMore = false;
    this.#parts.completion.onRejected(error);
  }

  /** @returns whether there is more to check. */
  #step(): boolean {
    const { member, message, completion } = this.#parts;
    this.#compares ??= longComparesOf(message);
    const findings = member.state.step(this.#compares);
    if (findings === undefined) return true;
    member.propose(CommandKind.txn, withCompareResults(message, findings), completion);
    return false;
  }
}

function longComparesOf(message: Uint8Array): LongCompares {
  const request = decodeTxnRequest(message);
  return request instanceof Malformed ? unreachable("it was checked") : new LongCompares(request);
}
