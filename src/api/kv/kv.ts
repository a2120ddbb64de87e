// The KV service: decodes and checks requests, then passes them to the member. A write enters the
// log with the client's original bytes. A read waits for a quorum round unless it is serializable.
// Each call creates only one small object.

import { unreachable } from "../../base/assert.ts";
import {
  type EtcdError,
  errCompacted,
  errMalformed,
  errResponseTooLarge,
  errTooManyOps,
} from "../../base/errors.ts";
import { defaultRequestLimits, type RequestLimits } from "../../base/requestLimits.ts";
import type { MemberService, ProposalCompletion } from "../../member/service.ts";
import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
} from "../../protocol/proto/decodeRequests.ts";
import {
  encodeCompactionResponse,
  encodeDeleteRangeResponse,
  encodePutResponse,
  encodeTxnResponse,
} from "../../protocol/proto/encodeResponses.ts";
import type { RequestOp, TxnRequest } from "../../protocol/proto/kv.ts";
import { isReadOnlyTxn } from "../../protocol/proto/kv.ts";
import { PlainPut } from "../../protocol/proto/plainPut.ts";
import { Malformed, nestedTooDeep } from "../../protocol/proto/reader.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import {
  collectHeldRows,
  type Outcome,
  type RejectedResult,
  sumRowBytes,
} from "../../state/apply/outcome.ts";
import { mayHaveLongCompares } from "../../state/read/longCompares.ts";
import type { StreamMethod, UnaryCall, UnaryMethod } from "../call.ts";
import { selectLearnerError } from "../clientKinds.ts";
import { unaryMethod } from "../handlers.ts";
import type { Headers } from "../header.ts";
import { etcdErrorOrRethrow, ReadDriver } from "../reads/readDriver.ts";
import type { ReadContext } from "../reads/unaryRead.ts";
import { WriteCall } from "../writeCall.ts";
import { checkedTxn, wantComparedRows } from "./checkedTxn.ts";
import { RangeRead, TxnRead } from "./kvReads.ts";
import { longWriteResponse } from "./longWriteResponse.ts";
import { rangeStream } from "./rangeStream.ts";
import { checkDeleteRange, checkPut, checkRange, checkSize, checkTxn } from "./validate.ts";

/**
 * All services share this reader, since it retains its last request and each user has a service.
 */
const plainPut = new PlainPut();

export class KvService {
  readonly #member: MemberService;
  readonly #responses: ResponseEncoder;
  readonly #readContext: ReadContext;
  readonly #limits: RequestLimits;

  constructor(
    member: MemberService,
    headers: Headers,
    writer: Writer,
    limits: RequestLimits = defaultRequestLimits,
  ) {
    this.#member = member;
    this.#limits = limits;
    this.#readContext = { member, headers, writer };
    this.#responses = new ResponseEncoder(this.#readContext);
  }

  readonly range: UnaryMethod = (call, message) => {
    // Copy the request, since it may be needed after this method returns.
    const request = decodeRangeRequest(Buffer.from(message));
    if (request instanceof Malformed) return call.fail(errMalformed(request.reason));
    const rejection = checkRange(request);
    if (rejection !== undefined) return call.fail(rejection);

    const read = new RangeRead(this.#readContext, call, request);
    if (request.serializable) read.readNow();
    else if (this.#member.rejectsClients) call.fail(selectLearnerError(call));
    else this.#member.readIndex(read);
  };

  readonly rangeStream: StreamMethod = (call) => rangeStream(this.#readContext, call);

  readonly put: UnaryMethod = (call, message) => {
    // A put of only a key and a value is valid.
    if (plainPut.read(message, 0, message.length)) {
      return this.#propose(call, CommandKind.put, message);
    }

    const request = decodePutRequest(message);
    if (request instanceof Malformed) return call.fail(errMalformed(request.reason));
    const rejection = checkPut(request);
    if (rejection !== undefined) return call.fail(rejection);

    const copiedKeys = collectCopiedKeys({ kind: "put", request });
    this.#propose(new WriteCall(call, false), CommandKind.put, message, copiedKeys);
  };

  readonly deleteRange: UnaryMethod = (call, message) => {
    const request = decodeDeleteRangeRequest(message);
    if (request instanceof Malformed) return call.fail(errMalformed(request.reason));
    const rejection = checkDeleteRange(request);
    if (rejection !== undefined) return call.fail(rejection);

    this.#propose(call, CommandKind.deleteRange, message);
  };

  readonly txn: UnaryMethod = (call, message) => {
    const request = decodeTxnRequest(message);
    // Nesting this deep exceeds the limit of operations, so refuse it as etcd does.
    if (request === nestedTooDeep) return call.fail(errTooManyOps);
    if (request instanceof Malformed) return call.fail(errMalformed(request.reason));
    const rejection = checkTxn(request, this.#limits.txnOpsMax);
    if (rejection !== undefined) return call.fail(rejection);

    if (!isReadOnlyTxn(request)) {
      this.#proposeTxn(call, request, message);
    } else if (isSerializable(request)) {
      new TxnRead(this.#readContext, call, Buffer.from(message)).readNow();
    } else {
      this.#member.readIndex(new TxnRead(this.#readContext, call, Buffer.from(message)));
    }
  };

  readonly compact = unaryMethod(decodeCompactionRequest, (call, request, message) => {
    const rejection = checkSize(message, this.#limits.requestBytesMax);
    if (rejection !== undefined) return call.fail(rejection);

    const { revision, physical } = request;
    const completion: ProposalCompletion = {
      onOutcome: (outcome) => {
        // A client that compacts to free space in a quota expects to have it afterwards.
        const respond = (): void =>
          this.#member.config.whenCounted(() => this.#responses.outcome(call, outcome));
        // A physical compaction waits for the store, even if the revision was compacted earlier.
        const isCompacted = outcome.kind !== "rejected" || outcome.error === errCompacted;
        if (physical && isCompacted) this.#member.compactionSettled(revision, respond);
        else respond();
      },
      onRejected: (error) => call.fail(error),
      // A compaction overtakes the queued writes, unless they may have to create its revision.
      ...(revision > this.#member.status().revision && { call, user: this.#responses.user }),
    };
    this.#member.propose(CommandKind.compact, message, completion);
  });

  #proposeTxn(call: UnaryCall, request: TxnRequest, message: Uint8Array): void {
    const member = this.#member;
    const completion = new Proposal(
      this.#responses,
      call,
      collectCopiedKeys({ kind: "txn", request }),
    );

    const rejection = checkSize(message, this.#limits.requestBytesMax);
    if (rejection !== undefined) {
      call.fail(rejection);
      return;
    }

    const isLong = mayHaveLongCompares(request) && member.state.hasLongCompares(request);
    if (isLong || wantComparedRows(member.state, request)) {
      const read = new ReadDriver(member, call);
      read.start(checkedTxn(read, Buffer.from(message), completion, !isLong));
    } else {
      member.propose(CommandKind.txn, message, completion);
    }
  }

  #propose(
    call: UnaryCall,
    kind: CommandKind,
    message: Uint8Array,
    copiedKeys?: readonly Uint8Array[],
  ): void {
    const rejection = checkSize(message, this.#limits.requestBytesMax);
    if (rejection !== undefined) call.fail(rejection);
    else this.#member.propose(kind, message, new Proposal(this.#responses, call, copiedKeys));
  }
}

class Proposal implements ProposalCompletion {
  readonly #responses: ResponseEncoder;
  readonly call: UnaryCall;
  readonly copiedKeys: readonly Uint8Array[] | undefined;

  constructor(responses: ResponseEncoder, call: UnaryCall, copiedKeys?: readonly Uint8Array[]) {
    this.copiedKeys = copiedKeys;
    this.#responses = responses;
    this.call = call;
  }

  get user(): string {
    return this.#responses.user;
  }

  onOutcome(outcome: Outcome): void {
    this.#responses.outcome(this.call, outcome);
  }

  onRejected(error: EtcdError): void {
    this.call.fail(error);
  }
}

/** Encodes the outcomes of commands as responses. */
class ResponseEncoder {
  readonly #context: ReadContext;

  constructor(context: ReadContext) {
    this.#context = context;
  }

  get user(): string {
    return this.#context.member.access.userName;
  }

  outcome(call: UnaryCall, outcome: Outcome): void {
    const isWrite =
      outcome.kind === "put" || outcome.kind === "deleteRange" || outcome.kind === "txn";
    const held = collectHeldRows(outcome);

    if (isWrite && held !== undefined) {
      const read = new ReadDriver(this.#context.member, call);
      read.start(longWriteResponse(read, this.#context, outcome, held));
    } else {
      this.#respondAtOnce(call, outcome);
    }
  }

  #respondAtOnce(call: UnaryCall, outcome: Outcome): void {
    try {
      if (outcome.kind === "rejected") {
        call.fail(outcome.error);
        return;
      }

      // The command is already executed, since the log does not know the listener's limit.
      const rowBytes = outcome.kind === "txn" ? sumRowBytes(outcome) : 0;
      if (rowBytes > 0 && rowBytes > call.responseBytesMax) {
        call.fail(errResponseTooLarge(rowBytes, call.responseBytesMax));
      } else {
        call.respond(this.#encode(outcome));
      }
    } catch (error) {
      call.fail(etcdErrorOrRethrow(error));
    }
  }

  #encode(outcome: Exclude<Outcome, RejectedResult>): Uint8Array {
    const { writer, headers } = this.#context;
    switch (outcome.kind) {
      case "put":
        return encodePutResponse(writer, headers.at(outcome.revision), outcome);
      case "deleteRange":
        return encodeDeleteRangeResponse(writer, headers.at(outcome.revision), outcome);
      case "txn":
        return encodeTxnResponse(writer, headers.at(outcome.revision), outcome);
      case "compact":
        // The store may have changed while old rows were removed. etcd returns the latest revision.
        return encodeCompactionResponse(writer, headers.current());
      default:
        return unreachable(`${outcome.kind} is no answer of the KV service`);
    }
  }
}

/**
 * Adds the keys of the puts with `ignore_value` in all branches.
 * @returns undefined if there are none.
 */
function collectCopiedKeys(op: RequestOp, found?: Uint8Array[]): Uint8Array[] | undefined {
  let keys = found;
  if (op.kind === "txn") {
    for (const each of op.request.success) keys = collectCopiedKeys(each, keys);
    for (const each of op.request.failure) keys = collectCopiedKeys(each, keys);
  } else if (op.kind === "put" && op.request.ignoreValue) {
    keys ??= [];
    keys.push(Buffer.from(op.request.key));
  }
  return keys;
}

/** Whether all ranges are serializable. Also true for a transaction that only compares. */
function isSerializable(request: TxnRequest): boolean {
  return request.success.every(isSerializableRange) && request.failure.every(isSerializableRange);
}

const isSerializableRange = (op: RequestOp): boolean =>
  op.kind === "range" && op.request.serializable;
