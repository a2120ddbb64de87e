// The Lease service. Grants and revocations enter the log. Renewals and queries of the remaining
// time go to the leader, because only the leader tracks that time.

import { unreachable } from "../../base/assert.ts";
import { type LeaseId, noLease, type Revision } from "../../base/brand.ts";
import { type EtcdError, errLearnerRejects, errMalformed } from "../../base/errors.ts";
import type { LeaseTimeToLive, RenewSink } from "../../member/leases/leaseRequests.ts";
import type { MemberService } from "../../member/service.ts";
import { encodeCompactionResponse as encodeHeaderOnly } from "../../protocol/proto/encodeResponses.ts";
import {
  decodeLeaseGrantRequest,
  decodeLeaseIdRequest,
  decodeLeaseTimeToLiveRequest,
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
  encodeLeaseLeasesResponse,
  encodeLeaseTimeToLiveResponse,
  encodeLeaseTtlResponse,
} from "../../protocol/proto/leaseCodec.ts";
import { decodeEmptyRequest } from "../../protocol/proto/maintenanceCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import type { Outcome } from "../../state/apply/outcome.ts";
import {
  noopStreamHandler,
  type StreamCall,
  type StreamHandler,
  type StreamMethod,
  type UnaryCall,
} from "../call.ts";
import { respondOrFail, unaryMethod } from "../handlers.ts";
import type { Headers } from "../header.ts";
import { type CallObservers, identifyClient } from "../observers/callObservers.ts";
import type { ClientId } from "../observers/clientId.ts";
import type { ReadContext } from "../reads/unaryRead.ts";
import { Service } from "../service.ts";
import { LeaseKeysRead, LeaseListRead, requireReadableLeases } from "./leaseReads.ts";

export class LeaseService extends Service {
  readonly #readContext: ReadContext;
  readonly #observers: CallObservers;

  constructor(member: MemberService, headers: Headers, writer: Writer, observers: CallObservers) {
    super(member, headers, writer);
    this.#observers = observers;
    this.#readContext = { member, headers, writer };
  }

  readonly grant = unaryMethod(decodeLeaseGrantRequest, (call, request) => {
    const { leases } = this.member;
    // Record the chosen id and the raised TTL in the log, so that all members use the same ones.
    const id = request.id === noLease ? leases.pickId(request.isDisposable) : request.id;
    const ttlSec = Math.max(request.ttlSec, leases.ttlSecMin);
    const body = encodeLeaseGrantRequest(this.writer, { id, ttlSec });
    this.#propose(call, CommandKind.leaseGrant, body);
  });

  readonly revoke = unaryMethod(decodeLeaseIdRequest, (call, request) => {
    this.#propose(call, CommandKind.leaseRevoke, encodeLeaseIdRequest(this.writer, request));
  });

  readonly timeToLive = unaryMethod(decodeLeaseTimeToLiveRequest, (call, request) => {
    const { id, keys } = request;
    const { access, leases } = this.#readContext.member;
    const onRejected = (error: EtcdError): void => call.fail(error);
    const onResponse = ({ manyKeys, ...times }: LeaseTimeToLive): void => {
      if (manyKeys !== undefined) {
        const response = { id, ...times };
        new LeaseKeysRead(this.#readContext, call, { response, keys: manyKeys }).readNow();
        return;
      }

      // Check again: keys may have been attached or permissions revoked in the meantime.
      const rejection = keys ? access.readLease(id) : undefined;
      if (rejection !== undefined) {
        call.fail(rejection);
      } else {
        respondOrFail(call, () =>
          encodeLeaseTimeToLiveResponse(this.writer, this.headers.current(), { id, ...times }),
        );
      }
    };

    // If there are many keys, permissions are checked while they are listed.
    const denied = keys && !leases.hasManyKeys(id) ? access.readLease(id) : undefined;
    if (denied !== undefined) call.fail(denied);
    else leases.timeToLive(id, { keys }, { onResponse, onRejected });
  });

  /** Responds from the local state even without a leader, as etcd does. */
  readonly leases = unaryMethod(decodeEmptyRequest, (call) => {
    const { access, leases } = this.#readContext.member;
    const many = leases.longList();
    if (many !== undefined) {
      new LeaseListRead(this.#readContext, call, many).readNow();
      return;
    }

    respondOrFail(call, () => {
      const ids = leases.list();
      requireReadableLeases(access, ids);
      return encodeLeaseLeasesResponse(this.writer, this.headers.current(), ids);
    });
  });

  readonly keepAlive: StreamMethod = (call) => {
    if (!this.member.rejectsClients) {
      return new KeepAliveCall(call, this.member, this.#encodeRenewal, this.#observers);
    }
    call.fail(errLearnerRejects);
    return noopStreamHandler;
  };

  readonly #encodeRenewal: EncodeRenewal = (id, { ttlSec, revision }) =>
    encodeLeaseTtlResponse(this.writer, this.headers.at(revision), { id, ttlSec });

  #propose(call: UnaryCall, kind: CommandKind, body: Uint8Array): void {
    this.member.propose(kind, body, {
      call,
      // Without the revocation, the lease would keep its locks until it expires.
      outlivesCall: kind === CommandKind.leaseRevoke,
      user: this.member.access.userName,
      onOutcome: (outcome) => {
        if (outcome.kind === "leaseGrant") {
          const client = identifyClient(call, this.member.access);
          this.#observers.leaseHolders.hold(outcome.id, outcome.ttlSec, client, "grant");
        }
        if (outcome.kind === "rejected") call.fail(outcome.error);
        else call.respond(this.#encode(outcome));
      },
      onRejected: (error) => call.fail(error),
    });
  }

  #encode(outcome: Outcome): Uint8Array {
    if (outcome.kind === "leaseRevoke") {
      return encodeHeaderOnly(this.writer, this.headers.at(outcome.revision));
    }
    if (outcome.kind !== "leaseGrant") return unreachable("outcome does not match the command");
    return encodeLeaseTtlResponse(this.writer, this.headers.at(outcome.revision), outcome);
  }
}

type Renewal = Parameters<RenewSink["onRenewed"]>[1];
/** The bytes are valid until the next call. */
type EncodeRenewal = (id: LeaseId, renewal: Renewal) => Uint8Array;

/**
 * The renewals of one stream. The responses keep the order of the requests, except for leases that
 * are about to expire.
 */
class KeepAliveCall implements StreamHandler, RenewSink {
  readonly #call: StreamCall;
  readonly #member: MemberService;
  readonly #encode: EncodeRenewal;
  readonly #observers: CallObservers;
  readonly #client: ClientId;

  #pendingRenewals = 0;
  #isHalfClosed = false;
  /** This error ends the call once earlier requests, perhaps for other leases, have responses. */
  #denial: EtcdError | undefined;
  #isOver = false;

  constructor(
    call: StreamCall,
    member: MemberService,
    encode: EncodeRenewal,
    observers: CallObservers,
  ) {
    this.#observers = observers;
    this.#client = identifyClient(call, member.access);
    this.#call = call;
    this.#member = member;
    this.#encode = encode;
  }

  onMessage(message: Uint8Array): void {
    if (this.#isOver || this.#denial !== undefined) return;

    const request = decodeLeaseIdRequest(message);
    if (request instanceof Malformed) {
      this.#end(errMalformed(request.reason));
      return;
    }

    this.#denial = this.#member.access.anyUser() ?? this.#member.access.writeLease(request.id);
    if (this.#denial !== undefined) {
      this.#endIfDone();
      return;
    }

    this.#pendingRenewals++;
    this.#member.leases.renew(request.id, this);
  }

  /** Ends the call after the last response. */
  onHalfClose(): void {
    this.#isHalfClosed = true;
    this.#endIfDone();
  }

  /** Nothing needs to resume: a client that does not read its responses is not read from either. */
  onDrain(): void {}

  onCancel(): void {
    this.#isOver = true;
  }

  onRenewed(id: LeaseId, renewal: { readonly ttlSec: number; readonly revision: Revision }): void {
    this.#pendingRenewals--;
    if (this.#isOver) return;

    const response = this.#encode(id, renewal);
    const { leaseHolders } = this.#observers;
    if (renewal.ttlSec > 0) leaseHolders.hold(id, renewal.ttlSec, this.#client, "renewal");
    this.#observers.load?.onLeaseRenewal(this.#client, response.length);

    this.#call.write(response);
    this.#endIfDone();
  }

  onRejected(error: EtcdError): void {
    this.#pendingRenewals--;
    if (!this.#isOver) this.#end(error);
  }

  #endIfDone(): void {
    if (this.#isOver || this.#pendingRenewals > 0) return;

    if (this.#denial !== undefined) {
      this.#end(this.#denial);
    } else if (this.#isHalfClosed) {
      this.#isOver = true;
      this.#call.end();
    }
  }

  #end(error: EtcdError): void {
    this.#isOver = true;
    this.#call.fail(error);
  }
}
