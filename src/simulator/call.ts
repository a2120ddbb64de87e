// One operation at one member: hands it over, and lets the checkers judge what comes back.

import {
  EtcdError,
  errCompacted,
  errFutureRevision,
  errNoLeader,
  errTooManyRequests,
  errUserEmpty,
} from "../base/errors.ts";
import { defaultTiming, requestTicksMax } from "../member/events.ts";
import type { MemberService, ProposalCompletion } from "../member/service.ts";
import { CheckedTxn } from "../server/api/checkedTxn.ts";
import type { Outcome, RangeOutcome } from "../state/apply/outcome.ts";
import type { CheckerSet } from "./checkerSet.ts";
import {
  describeOperation,
  isOldList,
  markerKey,
  type Operation,
  type OperationState,
} from "./operation.ts";
import { checkRangeGuard, rangeGuardOp } from "./rangeGuard.ts";
import { listRequest, type Requests, rangeRequestOf } from "./requests.ts";
import type { SimMember } from "./simMember.ts";
import { StepwiseRead } from "./stepwiseRead.ts";
import { check, Violation } from "./violation.ts";

const name = "call";
/** Ticks of its member that a request may take: the time it has, and a tick at either end. */
const answerTicksMax = requestTicksMax(defaultTiming) + 2;

export interface CallParts {
  readonly judges: CheckerSet;
  readonly requests: Requests;
  /** Highest revision that anybody asked to compact. */
  readonly compacted: () => number;
  /** Users are switched on in the middle of the run. */
  readonly hasUsers: boolean;
  readonly hasRangeGuards: boolean;
  /** What became of it; called once, in the member's thread. `error` when it was refused. */
  readonly onEnd: (call: Call, state: OperationState, error: EtcdError | undefined) => void;
}

export class Call {
  readonly op: Operation;
  readonly at: SimMember;
  readonly #parts: CallParts;
  #answered = false;
  #beginTick = 0;
  /** See `Serializable.shownBy`. */
  #shown = 0;

  constructor(op: Operation, at: SimMember, parts: CallParts) {
    this.op = op;
    this.at = at;
    this.#parts = parts;
  }

  begin(service: MemberService): void {
    this.#beginTick = this.at.ticks;
    this.#shown = this.#parts.judges.serializable.shownBy(this.at.id);
    const { action } = this.op;
    const more = this.#hasRangeGuard ? [rangeGuardOp(this.op, listRequest())] : [];
    const write = this.#parts.requests.write(action, more);
    if (write !== undefined) {
      const completion: ProposalCompletion = {
        onOutcome: (outcome) => this.#onOutcome(outcome),
        onRefused: (error) => this.#onRefused(error),
      };
      if (this.#hasRangeGuard) {
        const [call, message] = [{ cancelled: false }, Buffer.from(write.body)];
        service.readIndex(new CheckedTxn({ member: service, call, message, completion }));
      } else service.propose(write.kind, write.body, completion);
      return;
    }
    const read = new StepwiseRead(service, rangeRequestOf(action), {
      onResult: (result) => this.#onRead(result),
      onRefused: (error) => this.#onRefused(error),
    });
    const isStale = "serializable" in action && action.serializable;
    if (!isStale) service.readIndex(read);
    else {
      read.onReady();
      if (read.hasMore) service.readOn(read);
    }
  }

  /** Such a call is a read and then a write, each with its own time limit. */
  get #hasRangeGuard(): boolean {
    return this.#parts.hasRangeGuards && this.op.action.kind === "swap";
  }

  /** A member promises exactly one answer to each call, in time. */
  #answer(): void {
    check(!this.#answered, name, () => `${describeOperation(this.op)} is answered twice`);
    this.#answered = true;
    const ticks = this.at.ticks - this.#beginTick;
    check(
      ticks <= (this.#hasRangeGuard ? 2 : 1) * answerTicksMax,
      name,
      () => `m${this.at.id} lets ${describeOperation(this.op)} wait for ${ticks} ticks`,
    );
  }

  #onRefused(error: EtcdError): void {
    this.#answer();
    // The only refusal that says for certain that nothing was proposed.
    const state = error === errTooManyRequests ? "failed" : "unknown";
    this.#parts.onEnd(this, state, error);
  }

  #onRead(result: RangeOutcome | EtcdError): void {
    this.#answer();
    if (result instanceof EtcdError) {
      this.#judgeRefusedRead(result);
      this.#parts.onEnd(this, "failed", result);
      return;
    }
    // Who lost what it had acknowledged serves nothing until it has it again.
    const isWhole = this.at.member?.status().isRefilling !== true;
    check(
      isWhole,
      name,
      () => `m${this.at.id} answers ${describeOperation(this.op)} from a refill`,
    );
    this.#judgeRead(result);
    this.op.revision = result.revision;
    this.#parts.onEnd(this, "done", undefined);
  }

  #judgeRead(result: RangeOutcome): void {
    const { op } = this;
    const { answers, serializable } = this.#parts.judges;
    const { action } = op;
    const key = "key" in action && !isOldList(action) ? action.key : undefined;
    const at = action.kind === "old" ? action.revision : 0;
    if ("serializable" in action && action.serializable) {
      serializable.read(this.at.id, op, result, { shown: this.#shown, key });
    } else op.seen = answers.read(op, result, { key, at, stale: false });
  }

  /** Only the past can be out of reach: when somebody compacted it. */
  #judgeRefusedRead(error: EtcdError): void {
    const { action } = this.op;
    const isGone =
      error === errCompacted && action.kind === "old" && action.revision < this.#parts.compacted();
    // Nor even the past.
    const isRefilling = error === errNoLeader && this.at.member?.status().isRefilling === true;
    check(
      isGone || isRefilling,
      name,
      () => `${describeOperation(this.op)} is refused: ${error.message}`,
    );
  }

  #onOutcome(outcome: Outcome): void {
    this.#answer();
    if (outcome.kind === "refused") {
      this.#judgeRefusedWrite(outcome.error);
      this.#parts.onEnd(this, "failed", outcome.error);
      return;
    }
    this.#judgeWrite(outcome);
    this.op.revision = outcome.revision;
    this.#parts.onEnd(this, "done", undefined);
  }

  #judgeRefusedWrite(error: EtcdError): void {
    const isExpected =
      (this.op.action.kind === "compact" &&
        (error === errCompacted || error === errFutureRevision)) ||
      // It was proposed before users counted, and applied behind that.
      (error === errUserEmpty && this.#parts.hasUsers);
    check(isExpected, name, () => `${describeOperation(this.op)} is refused: ${error.message}`);
  }

  #judgeWrite(outcome: Exclude<Outcome, { kind: "refused" }>): void {
    const { op } = this;
    const { action } = op;
    const { answers } = this.#parts.judges;
    const { revision } = outcome;
    if (action.kind === "put" && outcome.kind === "put") {
      answers.put(op, action.key, action.value, revision);
      answers.previous(op, action.key, outcome.prevRow, revision);
    } else if (action.kind === "delete" && outcome.kind === "deleteRange") {
      answers.deleted(op, action.key, { count: outcome.deleted, revision });
      if (outcome.deleted > 0) answers.previous(op, action.key, outcome.prevRows[0], revision);
    } else if (action.kind === "clear" && outcome.kind === "txn") {
      answers.cleared(op, markerKey, action.value, outcome);
    } else if (action.kind === "pair" && outcome.kind === "txn") {
      for (const key of action.keys) answers.put(op, key, action.value, revision);
    } else if (action.kind === "swap" && outcome.kind === "txn") {
      if (this.#hasRangeGuard) checkRangeGuard(op, outcome);
      op.swapped = outcome.succeeded;
      op.seen = answers.swap(op, action, outcome);
    } else if (action.kind !== "compact" || outcome.kind !== "compact") {
      throw new Violation(name, `${describeOperation(op)} is answered by ${outcome.kind}`);
    }
  }
}
