// The commands of locks and elections: enter the queue, proclaim a value, and leave.

import { unreachable } from "../../base/assert.ts";
import type { LeaseId } from "../../base/brand.ts";
import { emptyBytes } from "../../base/bytes.ts";
import {
  type EtcdError,
  errStopped,
  errTooManyLeases,
  errUnknownFrom,
  isPrefixQuota,
  StatusCode,
} from "../../base/errors.ts";
import { defaultRequestLimits, type RequestLimits } from "../../base/requestLimits.ts";
import type { ClientCall } from "../../member/requester.ts";
import type { MemberService, ProposalCompletion } from "../../member/service.ts";
import { encodeDeleteRangeRequest, encodeTxnRequest } from "../../protocol/proto/encodeRequests.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
} from "../../protocol/proto/kv.ts";
import { encodeLeaseGrantRequest, encodeLeaseIdRequest } from "../../protocol/proto/leaseCodec.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import type { Outcome } from "../../state/apply/outcome.ts";
import { requestFor } from "../../state/read/range.ts";
import { checkDeleteRange, checkSize } from "../kv/validate.ts";

/** TTL of the lease that is granted if a call has none, as in etcd. It is never renewed. */
const sessionTtlSec = 60;

/**
 * Exactly one of the two methods is called, once. Errors are those of the member; see
 * `toClientError`.
 */
export interface CommandCompletion<Kind extends Outcome["kind"]> {
  /** The client's call. Without it, the command bypasses the write queue. */
  readonly call?: ClientCall;
  onDone(outcome: OutcomeOf<Kind>): void;
  onRejected(error: EtcdError): void;
}

/** The generation of a key that this revision created. Commands have no effect on a later one. */
export interface KeyGeneration {
  readonly key: Uint8Array;
  readonly createRevision: number;
}

interface TaggedKey {
  readonly key: Uint8Array;
  readonly tag: number;
}

export interface ClaimFields {
  readonly value: Uint8Array | undefined;
  readonly lease: LeaseId;
  readonly condition: Compare;
}

export class QueueCommands {
  readonly #member: MemberService;
  readonly #writer: Writer;
  readonly #requestBytesMax: number;

  constructor(
    member: MemberService,
    writer: Writer,
    { requestBytesMax }: RequestLimits = defaultRequestLimits,
  ) {
    this.#member = member;
    this.#writer = writer;
    this.#requestBytesMax = requestBytesMax;
  }

  grant(completion: CommandCompletion<"leaseGrant">): void {
    const request = { id: this.#member.leases.pickId(), ttlSec: sessionTtlSec };
    const body = encodeLeaseGrantRequest(this.#writer, request);
    this.#propose(CommandKind.leaseGrant, body, expectOutcome("leaseGrant", completion));
  }

  revoke(id: LeaseId, completion: CommandCompletion<"leaseRevoke">): void {
    const body = encodeLeaseIdRequest(this.#writer, { id });
    this.#propose(CommandKind.leaseRevoke, body, expectOutcome("leaseRevoke", completion));
  }

  /** Puts the key as a claim; see claim.ts. Without a value, the key keeps its own. */
  claim(
    tagged: TaggedKey,
    { value, lease, condition }: ClaimFields,
    completion: CommandCompletion<"txn">,
  ): void {
    const put = buildPut(
      { key: tagged.key, value: value ?? emptyBytes, lease },
      value === undefined,
    );
    this.#txn([condition, buildTagCompare(tagged)], put, completion);
  }

  /** Deletes the key of a failed call. */
  withdraw(tagged: TaggedKey, conditions: Compare[], completion: CommandCompletion<"txn">): void {
    this.#txn([...conditions, buildTagCompare(tagged)], buildDeletion(tagged.key), completion);
  }

  setValue(
    generation: KeyGeneration,
    fields: Omit<PutFields, "key">,
    completion: CommandCompletion<"txn">,
  ): void {
    this.#txn([isCreated(generation)], buildPut({ ...fields, key: generation.key }), completion);
  }

  dequeue(generation: KeyGeneration, completion: CommandCompletion<"txn">): void {
    this.#txn([isCreated(generation)], buildDeletion(generation.key), completion);
  }

  /** Deletes the key, whichever revision created it. */
  remove(key: Uint8Array, completion: CommandCompletion<"deleteRange">): void {
    const request = { key, rangeEnd: emptyBytes, prevKv: false };
    const rejection = checkDeleteRange(request);
    if (rejection !== undefined) {
      completion.onRejected(rejection);
      return;
    }

    const body = encodeDeleteRangeRequest(this.#writer, request);
    this.#propose(CommandKind.deleteRange, body, expectOutcome("deleteRange", completion));
  }

  #txn(compare: Compare[], op: RequestOp, completion: CommandCompletion<"txn">): void {
    const request = { compare, success: [op], failure: [] };
    this.#propose(
      CommandKind.txn,
      encodeTxnRequest(this.#writer, request),
      expectOutcome("txn", completion),
    );
  }

  #propose(kind: CommandKind, body: Uint8Array, completion: ProposalCompletion): void {
    const rejection = checkSize(body, this.#requestBytesMax);
    if (rejection !== undefined) completion.onRejected(rejection);
    else this.#member.propose(kind, body, { ...completion, user: this.#member.access.userName });
  }
}

type PutFields = Pick<PutRequest, "key" | "value" | "lease">;
type OutcomeOf<Kind extends Outcome["kind"]> = Extract<Outcome, { readonly kind: Kind }>;

function expectOutcome<Kind extends Outcome["kind"]>(
  kind: Kind,
  completion: CommandCompletion<Kind>,
): ProposalCompletion {
  return {
    ...(completion.call && { call: completion.call }),
    onOutcome: (outcome) => {
      if (outcome.kind === "rejected") completion.onRejected(outcome.error);
      else if (isOutcome(kind, outcome)) completion.onDone(outcome);
      else unreachable("outcome does not match the command");
    },
    onRejected: (error) => completion.onRejected(error),
  };
}

function isOutcome<Kind extends Outcome["kind"]>(
  kind: Kind,
  outcome: Outcome,
): outcome is OutcomeOf<Kind> {
  return outcome.kind === kind;
}

/**
 * Converts a member's error to the one that the services return. `errStopped` stays unchanged, so
 * that clients try another member. So do the errors of quotas and leases that etcd does not have.
 * @param mayRunAgain whether to keep the cause, by which denials.ts recognizes a denial.
 */
export function toClientError(error: EtcdError, { mayRunAgain = true } = {}): EtcdError {
  const isOwn = isPrefixQuota(error) || error === errTooManyLeases;
  if (error === errStopped || error.code === StatusCode.unknown || isOwn) return error;
  return errUnknownFrom(error, mayRunAgain ? { cause: error } : {});
}

export const buildPut = ({ key, value, lease }: PutFields, ignoreValue = false): RequestOp => ({
  kind: "put",
  request: { key, value, lease, prevKv: false, ignoreValue, ignoreLease: false },
});

const buildDeletion = (key: Uint8Array): RequestOp => ({
  kind: "deleteRange",
  request: { key, rangeEnd: emptyBytes, prevKv: false },
});

export const isUnchanged = (key: Uint8Array, modRevision: number): Compare => ({
  result: CompareResult.equal,
  target: CompareTarget.mod,
  key,
  rangeEnd: emptyBytes,
  operand: { kind: "mod", value: modRevision },
});

const buildTagCompare = ({ key, tag }: TaggedKey): Compare => ({
  ...isUnchanged(key, tag),
  result: CompareResult.notEqual,
});

export const isCreated = ({ key, createRevision }: KeyGeneration): Compare => ({
  result: CompareResult.equal,
  target: CompareTarget.create,
  key,
  rangeEnd: emptyBytes,
  operand: { kind: "create", value: createRevision },
});

/** A range over a single key in the current state. The caller sets `key`. */
export const plainRange: RangeRequest = {
  ...requestFor({ key: emptyBytes, rangeEnd: emptyBytes }),
  serializable: true,
};
