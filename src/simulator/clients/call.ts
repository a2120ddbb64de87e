// Sends one operation to a member's KV service, and passes the response to the checkers.

import { Headers } from "../../api/header.ts";
import { KvService } from "../../api/kv/kv.ts";
import {
  type EtcdError,
  errCompacted,
  errFutureRevision,
  errLeaderChanged,
  errNoSpace,
  errUserEmpty,
  isOutcomeUnknown,
  isPrefixQuota,
} from "../../base/errors.ts";
import { defaultTiming, requestTicksMax } from "../../member/events.ts";
import type { MemberService, StateReader } from "../../member/service.ts";
import {
  decodeCompactionResponse,
  decodeDeleteRangeResponse,
  decodePutResponse,
  decodeTxnResponse,
} from "../../protocol/proto/decodeResponses.ts";
import { SortOrder } from "../../protocol/proto/kv.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import type { Outcome } from "../../state/apply/outcome.ts";
import type { CheckerSet } from "../checkers/checkerSet.ts";
import { check } from "../checkers/violation.ts";
import { override } from "../doubles.ts";
import { mayRunOutOfSpace } from "../features.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import {
  callHandler,
  callStreamHandler,
  isUnavailable,
  rejectRead,
  type Wait,
} from "./handlerCall.ts";
import {
  describeOperation,
  isOldList,
  markerKey,
  type Operation,
  type OperationState,
} from "./operation.ts";
import { checkRangeGuard, guardedRead } from "./rangeGuard.ts";
import { decodeRead, drawReadForm, encodeRead, type ReadForm, wellFormed } from "./readForms.ts";
import { type KvRequest, kvPaths, listRequest, type Requests } from "./requests.ts";

const name = "call";
/** The number of ticks that a request may take: its timeout, plus one tick at either end. */
const responseTicksMax = requestTicksMax(defaultTiming) + 2;
/** Clients wait or cancel after up to 2^17 µs. All orders of magnitude are equally likely. */
const delayBitsMax = 17;

export interface CallParts {
  readonly world: World;
  readonly checkers: CheckerSet;
  readonly requests: Requests;
  /** All calls share one writer, as they do in a server. */
  readonly writer: Writer;
  /** Returns the highest revision that any client requested to compact. */
  readonly compacted: () => number;
  /** This runs once, in the member's thread. `error` is set for a rejection. */
  readonly onEnd: (call: Call, state: OperationState, error: EtcdError | undefined) => void;
}

export class Call {
  readonly op: Operation;
  readonly at: SimMember;
  readonly #parts: CallParts;
  readonly #world: World;
  readonly #isSlow: boolean;
  readonly #willCancel: boolean;

  /** How a read is sent. It is undefined for a write. */
  #form: ReadForm | undefined;
  #cancelHandler = (): void => {};
  #isApplied = false;
  #hasSteps = false;
  #hasWaited = false;
  #hasEnded = false;
  #beginTick = 0;
  /** See `Serializable.lastRevisionOf`. */
  #revisionMin = 0;
  /** The state at the start of the call, which a snapshot replaces. */
  #applier: SimMember["applier"];

  /** @param isPrompt whether the client reads its response at once, and never cancels. */
  constructor(op: Operation, at: SimMember, parts: CallParts, isPrompt: boolean) {
    const { random, config } = parts.world;
    this.op = op;
    this.at = at;
    this.#parts = parts;
    this.#world = parts.world;
    this.#isSlow = !isPrompt && random.oneIn(config.features.slowCalls);
    this.#willCancel = !isPrompt && random.oneIn(config.features.cancelledCalls);
  }

  begin(service: MemberService): void {
    this.#beginTick = this.at.ticks;
    this.#applier = this.at.applier;
    this.#revisionMin = this.#parts.checkers.serializable.lastRevisionOf(this.at.id);

    const { method, message } = this.#encodeRequest();
    const member = this.#observed(service);
    const kv = new KvService(member, new Headers(service), this.#parts.writer);
    const request = {
      path: kvPaths[method],
      message,
      address: `client ${this.op.client}`,
      delays: (wait: Wait, resume: () => void) => this.#delays(wait, resume),
      onEnd: (error: EtcdError | undefined, bytes: Uint8Array) => this.#onResponse(error, bytes),
    };

    this.#cancelHandler =
      method === "rangeStream"
        ? callStreamHandler(member, { ...request, handler: kv.rangeStream })
        : callHandler(member, { ...request, handler: kv[method] });
    if (this.#willCancel && this.#world.random.oneIn(2)) this.#afterDelay(() => this.#cancel());
  }

  #encodeRequest(): KvRequest {
    const { op } = this;
    const more = this.#hasRangeGuard
      ? [{ kind: "txn", request: guardedRead(op, listRequest()) } as const]
      : [];
    const write = this.#parts.requests.write(op.action, more);
    if (write !== undefined) return write;

    this.#form = drawReadForm(this.#world, op);
    return { method: this.#form.method, message: encodeRead(this.#parts.writer, op, this.#form) };
  }

  /** The member as the handler sees it. */
  #observed(service: MemberService): MemberService {
    const { sites } = this.#world;
    const step: StateReader["step"] = (read) => {
      this.#onStep();
      return service.state.step(read);
    };

    return override(service, {
      // Every learner serves the workload, as a read replica does.
      rejectsClients: false,
      get state() {
        return override(service.state, { step });
      },
      propose: (kind, body, completion) => {
        const onOutcome = (outcome: Outcome): void => {
          this.#onOutcome(outcome);
          completion.onOutcome(outcome);
        };
        service.propose(kind, body, override(completion, { onOutcome }));
      },
      readIndex: (read) => {
        if (this.#form === undefined) sites.count("read.compares");
        service.readIndex(read);
      },
      continueRead: (read) => {
        const { id, action } = this.op;
        if (this.#isApplied) this.#onStep();
        else if (this.#form === undefined) sites.count("read.fetchedCompares");
        if (action.kind === "clear") sites.count("read.prevKv");

        if (action.kind === "clear" && id % 5 === 0) {
          sites.count("write.responseLost");
          rejectRead(read, id);
        } else {
          service.continueRead(read);
        }
      },
    });
  }

  /** A call with a range guard is a read and then a write, each with its own time limit. */
  get #hasRangeGuard(): boolean {
    return this.#world.config.features.rangeGuards > 0 && this.op.action.kind === "swap";
  }

  #onStep(): void {
    if (this.#hasEnded) return;
    if (!this.#hasSteps) this.at.coverage.open.read++;
    this.#hasSteps = true;
    if (this.#willCancel && this.#world.random.oneIn(4)) this.at.later(0, () => this.#cancel());
  }

  #delays(wait: Wait, resume: () => void): boolean {
    const { random, sites } = this.#world;
    if (wait === "part") sites.count("read.twice");
    if (!this.#isSlow || !random.oneIn(3)) return false;

    sites.count(`call.awaited.${wait}`);
    this.#hasWaited = true;
    this.#afterDelay(resume);
    return true;
  }

  #afterDelay(run: () => void): void {
    const { random } = this.#world;
    this.at.later(random.integer(2 << random.integer(delayBitsMax)), run);
  }

  #cancel(): void {
    if (this.#hasEnded) return;
    this.#world.sites.count(this.#hasSteps ? "call.cancelledInSteps" : "call.cancelled");
    this.#end("unknown");
    this.#cancelHandler();
  }

  #end(state: OperationState, error?: EtcdError): void {
    this.#hasEnded = true;
    if (this.#hasSteps) this.at.coverage.open.read--;
    this.#parts.onEnd(this, state, error);
  }

  #onOutcome(outcome: Outcome): void {
    check(!this.#isApplied, name, () => `${describeOperation(this.op)} has two outcomes`);
    this.#isApplied = true;
    this.#checkInTime();
    if (outcome.kind === "rejected") this.#checkRejectedWrite(outcome.error);
  }

  #onResponse(error: EtcdError | undefined, bytes: Uint8Array): void {
    // The client has cancelled the call.
    if (this.#hasEnded) return;

    if (!this.#isApplied && !this.#hasWaited) this.#checkInTime();
    if (error === undefined) {
      this.op.revision = this.#form ? this.#checkRead(this.#form, bytes) : this.#checkWrite(bytes);
      this.#end("done");
    } else {
      if (this.#form) this.#checkRejectedRead(this.#form, error);
      this.#end(isOutcomeUnknown(error) ? "unknown" : "failed", error);
    }
  }

  #checkInTime(): void {
    const ticks = this.at.ticks - this.#beginTick;
    check(
      ticks <= (this.#hasRangeGuard ? 2 : 1) * responseTicksMax,
      name,
      () => `m${this.at.id} lets ${describeOperation(this.op)} wait for ${ticks} ticks`,
    );
  }

  /** @returns the revision of the response. */
  #checkRead(form: ReadForm, bytes: Uint8Array): number {
    const { op } = this;
    const { action } = op;
    const { history, responses, serializable } = this.#parts.checkers;
    check(
      this.#hasWaited || this.at.member?.service.status().isRepairing !== true,
      name,
      () => `m${this.at.id} serves ${describeOperation(op)} during log repair`,
    );

    const response = decodeRead(op, form, bytes, history);
    const key = "key" in action && !isOldList(action) ? action.key : undefined;
    if (form.request.serializable) {
      serializable.read(this.at.id, op, response, { revisionMin: this.#revisionMin, key });
    } else {
      op.seen = responses.read(op, response, { key, at: form.request.revision, stale: false });
    }

    if (form.method !== "range") this.#world.sites.count(`read.${form.method}`);
    if (form.request.keysOnly) this.#world.sites.count("read.keysOnly");
    if (form.request.sortOrder !== SortOrder.none && response.kvs.length > 1) {
      this.#world.sites.count("read.sorted");
    }
    return response.header.revision;
  }

  #checkRejectedRead({ method, request }: ReadForm, error: EtcdError): void {
    const isStream = method === "rangeStream";
    // A compaction can also end a stream of the current revision.
    const oldestRevision = request.revision || (isStream ? this.#revisionMin : Infinity);
    const isCompacted = error === errCompacted && oldestRevision < this.#parts.compacted();
    // All parts of a response must come from the same store.
    const hasParts = isStream || this.#world.config.features.memoryBytes > 0;
    const isReplaced = error === errLeaderChanged && hasParts && this.at.applier !== this.#applier;

    check(
      isCompacted || isReplaced || isUnavailable(error),
      name,
      () => `${describeOperation(this.op)} is rejected: ${error.message}`,
    );
  }

  #checkRejectedWrite(error: EtcdError): void {
    const { sites, config } = this.#world;
    const isOverQuota = isPrefixQuota(error);
    if (isOverQuota) sites.count("prefixQuota.rejected");

    const { kind } = this.op.action;
    const isInvalidCompaction =
      kind === "compact" && (error === errCompacted || error === errFutureRevision);
    // A write can be proposed before authentication is enabled, and be applied afterwards.
    const isUnauthenticated = error === errUserEmpty && config.features.userClients > 0;
    const isOutOfSpace = error === errNoSpace && mayRunOutOfSpace(config.features);
    const isExpected =
      (isOverQuota && kind !== "delete") ||
      isInvalidCompaction ||
      isUnauthenticated ||
      isOutOfSpace;
    check(isExpected, name, () => `${describeOperation(this.op)} is rejected: ${error.message}`);
  }

  /** @returns the revision of the response. */
  #checkWrite(bytes: Uint8Array): number {
    const { op } = this;
    const { action } = op;
    const { responses } = this.#parts.checkers;
    const { revision } = wellFormed(decodeCompactionResponse(bytes)).header;

    if (action.kind === "put") {
      responses.put(op, action.key, action.value, revision);
      responses.previous(op, action.key, wellFormed(decodePutResponse(bytes)).prevKv, revision);
    } else if (action.kind === "delete") {
      const { deleted, prevKvs } = wellFormed(decodeDeleteRangeResponse(bytes));
      responses.deleted(op, action.key, { count: deleted, revision });
      if (deleted > 0) responses.previous(op, action.key, prevKvs[0], revision);
    } else if (action.kind === "clear") {
      const response = wellFormed(decodeTxnResponse(bytes));
      responses.cleared(op, markerKey, action.value, response);
      if (this.#world.config.features.clearPrevKv > 0) responses.clearedRows(op, response);
    } else if (action.kind === "pair") {
      for (const key of action.keys) responses.put(op, key, action.value, revision);
    } else if (action.kind === "swap") {
      const response = wellFormed(decodeTxnResponse(bytes));
      if (this.#hasRangeGuard) checkRangeGuard(op, response);
      op.swapped = response.succeeded;
      op.seen = responses.swap(op, action, response);
    }
    return revision;
  }
}
