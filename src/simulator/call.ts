// Submits one operation to a member and passes the response to the checkers.

import { unreachable } from "../base/assert.ts";
import {
  EtcdError,
  errCompacted,
  errFutureRevision,
  errLeaderChanged,
  errNoLeader,
  errNoSpace,
  errUserEmpty,
  isOutcomeUnknown,
} from "../base/errors.ts";
import { defaultTiming, requestTicksMax } from "../member/events.ts";
import type { MemberService, ProposalCompletion } from "../member/service.ts";
import { decodeTxnRequest } from "../protocol/proto/decodeRequests.ts";
import { Malformed } from "../protocol/proto/reader.ts";
import { Writer } from "../protocol/proto/writer.ts";
import { CheckedTxn, wantComparedRows } from "../server/api/checkedTxn.ts";
import { Headers } from "../server/api/header.ts";
import { KvService } from "../server/api/kv.ts";
import { CommandKind } from "../state/apply/command.ts";
import {
  closeDeferred,
  firstDeferredOf,
  type Outcome,
  type RangeOutcome,
} from "../state/apply/outcome.ts";
import type { CheckerSet } from "./checkerSet.ts";
import { override } from "./doubles.ts";
import type { Features } from "./features.ts";
import { mayRunOutOfSpace } from "./features.ts";
import { callHandler, rejectRead } from "./handlerCall.ts";
import {
  describeOperation,
  isOldList,
  markerKey,
  type Operation,
  type OperationState,
} from "./operation.ts";
import { checkRangeGuard, guardedRead } from "./rangeGuard.ts";
import { listRequest, type Requests } from "./requests.ts";
import type { SimMember } from "./simMember.ts";
import type { Sites } from "./sites.ts";
import { readForms, readRest, StepwiseRead } from "./stepwiseRead.ts";
import { check, Violation } from "./violation.ts";

const name = "call";
/** Ticks of its member that a request may take: the time it has, and a tick at either end. */
const responseTicksMax = requestTicksMax(defaultTiming) + 2;

export interface CallParts {
  readonly checkers: CheckerSet;
  readonly requests: Requests;
  /** Highest revision that any client requested to compact. */
  readonly compacted: () => number;
  readonly features: Features;
  readonly sites: Sites;
  /** Called once, in the member's thread. `error` is set for a rejection. */
  readonly onEnd: (call: Call, state: OperationState, error: EtcdError | undefined) => void;
}

export class Call {
  readonly op: Operation;
  readonly at: SimMember;
  readonly #parts: CallParts;
  #hasResponded = false;
  #beginTick = 0;
  /** See `Serializable.lastRevisionOf`. */
  #revisionMin = 0;
  /** The state at the start of the call, which a snapshot replaces. */
  #applier: SimMember["applier"];

  constructor(op: Operation, at: SimMember, parts: CallParts) {
    this.op = op;
    this.at = at;
    this.#parts = parts;
  }

  begin(service: MemberService): void {
    this.#beginTick = this.at.ticks;
    this.#applier = this.at.applier;
    this.#revisionMin = this.#parts.checkers.serializable.lastRevisionOf(this.at.id);
    const { action, client } = this.op;
    const call = { cancelled: false, address: `client ${client}` };
    const more = this.#hasRangeGuard
      ? [{ kind: "txn", request: guardedRead(this.op, listRequest()) } as const]
      : [];
    const write = this.#parts.requests.write(action, more);
    if (write !== undefined && this.#usesHandler) {
      this.#callHandler(service, write.body);
      return;
    }
    if (write !== undefined) {
      const completion: ProposalCompletion = {
        call,
        onOutcome: (outcome) => this.#onOutcome(service, outcome),
        onRejected: (error) => this.#onRejected(error),
      };
      if (this.#hasRangeGuard) {
        this.#parts.sites.count("read.compares");
        const message = Buffer.from(write.body);
        service.readIndex(new CheckedTxn({ member: service, call, message, completion }));
      } else if (wantsComparedRows(service, write)) {
        this.#parts.sites.count("read.fetchedCompares");
        const parts = { member: service, call, message: Buffer.from(write.body), completion };
        service.continueRead(new CheckedTxn({ ...parts, hasWantedRows: true }));
      } else service.propose(write.kind, write.body, completion);
      return;
    }
    const form = this.#readForm;
    if (form !== "range") this.#parts.sites.count(`read.${form}`);
    const read = new StepwiseRead(
      readForms[form](service, this.op, this.#parts.sites),
      this.at.coverage,
      {
        onResult: (result) => this.#onRead(result),
        onRejected: (error) => this.#onRejected(error),
      },
    );
    read.call = call;
    // A third of the long reads use the queue of moderate ones.
    if (this.op.id % 6 < 2) read.keysToVisit = 1;
    const isStale = "serializable" in action && action.serializable;
    if (!isStale) service.readIndex(read);
    else {
      read.onReady();
      if (read.hasMore) service.continueRead(read);
    }
  }

  /** Half of these go through the KV service. The others read a long response in smaller steps. */
  get #usesHandler(): boolean {
    const { id, action } = this.op;
    return id % 2 === 1 && (action.kind === "clear" || action.kind === "pair");
  }

  #callHandler(service: MemberService, message: Uint8Array): void {
    const { id, client } = this.op;
    let outcome: Outcome | undefined;
    const member = override(service, {
      propose: (kind, body, completion) => {
        const onOutcome = (applied: Outcome): void => {
          outcome = applied;
          completion.onOutcome(applied);
        };
        service.propose(kind, body, override(completion, { onOutcome }));
      },
      continueRead: (read) => {
        if (id % 3 > 0) return service.continueRead(read);
        this.#parts.sites.count("write.responseLost");
        rejectRead(read, id >> 1);
      },
    });
    callHandler(member, {
      path: "/etcdserverpb.KV/Txn",
      handler: new KvService(member, new Headers(member), new Writer()).txn,
      message,
      address: `client ${client}`,
      onEnd: (error) => {
        if (outcome !== undefined && (error === undefined || outcome.kind === "rejected"))
          this.#onOutcome(service, outcome);
        else this.#onRejected(error ?? unreachable("a response needs an outcome"));
      },
    });
  }

  get #readForm(): keyof typeof readForms {
    if (this.#parts.features.readForms === 0 || this.op.id % 3 === 0) return "range";
    return this.op.id % 3 === 1 ? "txn" : "stream";
  }

  /** Such a call is a read and then a write, each with its own time limit. */
  get #hasRangeGuard(): boolean {
    return this.#parts.features.rangeGuards > 0 && this.op.action.kind === "swap";
  }

  /** A member must respond to each call exactly once, and in time. */
  #recordResponse(): void {
    check(!this.#hasResponded, name, () => `${describeOperation(this.op)} receives two responses`);
    this.#hasResponded = true;
    const ticks = this.at.ticks - this.#beginTick;
    check(
      ticks <= (this.#hasRangeGuard ? 2 : 1) * responseTicksMax,
      name,
      () => `m${this.at.id} lets ${describeOperation(this.op)} wait for ${ticks} ticks`,
    );
  }

  #onRejected(error: EtcdError): void {
    this.#recordResponse();
    this.#parts.onEnd(this, isOutcomeUnknown(error) ? "unknown" : "failed", error);
  }

  #onRead(result: RangeOutcome | EtcdError): void {
    this.#recordResponse();
    if (result instanceof EtcdError) {
      this.#checkRejectedRead(result);
      this.#parts.onEnd(this, "failed", result);
      return;
    }
    // A member must not serve reads during log repair.
    const isIntact = this.at.member?.service.status().isRepairing !== true;
    check(
      isIntact,
      name,
      () => `m${this.at.id} serves ${describeOperation(this.op)} during log repair`,
    );
    this.#checkRead(result);
    this.op.revision = result.revision;
    this.#parts.onEnd(this, "done", undefined);
  }

  #checkRead(result: RangeOutcome): void {
    const { op } = this;
    const { responses, serializable } = this.#parts.checkers;
    const { action } = op;
    const key = "key" in action && !isOldList(action) ? action.key : undefined;
    const at = action.kind === "old" ? action.revision : 0;
    if ("serializable" in action && action.serializable) {
      serializable.read(this.at.id, op, result, { revisionMin: this.#revisionMin, key });
    } else op.seen = responses.read(op, result, { key, at, stale: false });
  }

  /** A read may fail only if its revision was compacted, or for the reasons below. */
  #checkRejectedRead(error: EtcdError): void {
    const { action } = this.op;
    const isCompacted =
      error === errCompacted && action.kind === "old" && action.revision < this.#parts.compacted();
    // A stream holds no revision.
    const isStreamEnded =
      this.#readForm === "stream" &&
      ((error === errCompacted && this.#revisionMin < this.#parts.compacted()) ||
        (error === errLeaderChanged && this.at.applier !== this.#applier));
    // Rows that are read a second time must come from the same store.
    const isReplaced =
      this.#parts.features.memoryBytes > 0 &&
      error === errLeaderChanged &&
      this.at.applier !== this.#applier;
    // During log repair, historical reads are rejected too.
    const isRepairing =
      error === errNoLeader && this.at.member?.service.status().isRepairing === true;
    check(
      isCompacted || isStreamEnded || isReplaced || isRepairing,
      name,
      () => `${describeOperation(this.op)} is rejected: ${error.message}`,
    );
  }

  #onOutcome(service: MemberService, outcome: Outcome): void {
    this.#recordResponse();
    if (outcome.kind === "rejected") {
      this.#checkRejectedWrite(outcome.error);
      this.#parts.onEnd(this, "failed", outcome.error);
      return;
    }
    if (firstDeferredOf(outcome) === undefined) {
      this.#onWritten(outcome);
      return;
    }
    if (this.op.action.kind === "clear") this.#parts.sites.count("read.prevKv");
    const onRejected = (error: EtcdError): void => {
      // The task has not closed them if it was rejected before its first step.
      closeDeferred(outcome);
      this.#parts.onEnd(this, "unknown", error);
    };
    service.continueRead(
      new StepwiseRead(readRest(outcome), this.at.coverage, {
        onResult: (result) =>
          result instanceof EtcdError ? onRejected(result) : this.#onWritten(result),
        onRejected,
      }),
    );
  }

  #onWritten(outcome: Exclude<Outcome, { kind: "rejected" }>): void {
    this.#checkWrite(outcome);
    this.op.revision = outcome.revision;
    this.#parts.onEnd(this, "done", undefined);
  }

  #checkRejectedWrite(error: EtcdError): void {
    const isOverQuota = error.message.includes("quota exceeded for prefix");
    if (isOverQuota) this.#parts.sites.count("prefixQuota.rejected");
    const isExpected =
      (isOverQuota && this.op.action.kind !== "delete") ||
      (this.op.action.kind === "compact" &&
        (error === errCompacted || error === errFutureRevision)) ||
      // It was proposed before authentication was enabled, and applied afterwards.
      (error === errUserEmpty && this.#parts.features.userClients > 0) ||
      (error === errNoSpace && mayRunOutOfSpace(this.#parts.features));
    check(isExpected, name, () => `${describeOperation(this.op)} is rejected: ${error.message}`);
  }

  #checkWrite(outcome: Exclude<Outcome, { kind: "rejected" }>): void {
    const { op } = this;
    const { action } = op;
    const { responses } = this.#parts.checkers;
    const { revision } = outcome;
    if (action.kind === "put" && outcome.kind === "put") {
      responses.put(op, action.key, action.value, revision);
      responses.previous(op, action.key, outcome.prevRow ?? outcome.deferred?.rows[0], revision);
    } else if (action.kind === "delete" && outcome.kind === "deleteRange") {
      responses.deleted(op, action.key, { count: outcome.deleted, revision });
      if (outcome.deleted > 0) responses.previous(op, action.key, outcome.prevRows[0], revision);
    } else if (action.kind === "clear" && outcome.kind === "txn") {
      responses.cleared(op, markerKey, action.value, outcome);
      // The handler has taken the rows for its response.
      if (this.#parts.features.clearPrevKv > 0 && !this.#usesHandler)
        responses.clearedRows(op, outcome);
    } else if (action.kind === "pair" && outcome.kind === "txn") {
      for (const key of action.keys) responses.put(op, key, action.value, revision);
    } else if (action.kind === "swap" && outcome.kind === "txn") {
      if (this.#hasRangeGuard) checkRangeGuard(op, outcome);
      op.swapped = outcome.succeeded;
      op.seen = responses.swap(op, action, outcome);
    } else if (action.kind !== "compact" || outcome.kind !== "compact") {
      throw new Violation(
        name,
        `${describeOperation(op)} receives a response of type ${outcome.kind}`,
      );
    }
  }
}

function wantsComparedRows(
  { state }: MemberService,
  { kind, body }: { readonly kind: CommandKind; readonly body: Uint8Array },
): boolean {
  if (kind !== CommandKind.txn) return false;
  const request = decodeTxnRequest(body);
  return !(request instanceof Malformed) && wantComparedRows(state, request);
}
