// Gives a counter a lease again. A refund after the end of its window, or a put, leaves it without
// one, and it would then refuse its callers for ever.

import type { LeaseId } from "../../base/brand.ts";
import { emptyBytes } from "../../base/bytes.ts";
import type { MemberService } from "../../member/service.ts";
import { encodeTxnRequest } from "../../protocol/proto/encodeRequests.ts";
import { CompareResult, type TxnRequest } from "../../protocol/proto/kv.ts";
import { encodeLeaseGrantRequest, encodeLeaseIdRequest } from "../../protocol/proto/leaseCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import type { Outcome } from "../../state/apply/outcome.ts";
import type { UnaryCall } from "../call.ts";
import { buildPut, isUnchanged } from "../locks/queueCommands.ts";

export interface RefusedCounter {
  readonly key: Uint8Array;
  /** The revision of the refusal. A counter that has changed since then is left alone. */
  readonly revision: number;
  readonly ttlSec: number;
}

/** `onEnd` is also called after a failure, because the next refusal tries again. */
export function restoreExpiry(
  member: MemberService,
  call: UnaryCall,
  counter: RefusedCounter,
  onEnd: () => void,
): void {
  const writer = new Writer();
  const id = member.leases.pickId(true);
  const ttlSec = Math.max(counter.ttlSec, member.leases.ttlSecMin);
  const user = member.access.userName;

  const propose = (kind: CommandKind, body: Uint8Array, onOutcome: (outcome: Outcome) => void) =>
    member.propose(kind, body, { call, user, onOutcome, onRejected: onEnd });
  const onAttached = (outcome: Outcome): void => {
    if (outcome.kind === "txn" && outcome.succeeded) onEnd();
    else propose(CommandKind.leaseRevoke, encodeLeaseIdRequest(writer, { id }), onEnd);
  };
  const onGranted = (outcome: Outcome): void => {
    if (outcome.kind === "rejected") onEnd();
    else propose(CommandKind.txn, encodeTxnRequest(writer, buildAttach(counter, id)), onAttached);
  };

  propose(CommandKind.leaseGrant, encodeLeaseGrantRequest(writer, { id, ttlSec }), onGranted);
}

function buildAttach({ key, revision }: RefusedCounter, lease: LeaseId): TxnRequest {
  const isNotLater = { ...isUnchanged(key, revision + 1), result: CompareResult.less };
  const put = buildPut({ key, value: emptyBytes, lease }, true);
  return { compare: [isNotLater], success: [put], failure: [] };
}
