// Executes a txn completely or not at all, in three steps: choose all branches by the state before
// it, check everything in the chosen ones, then execute them. The last step cannot fail.

import { Revision } from "../../base/brand.ts";
import { type EtcdError, errCompacted, errFutureRevision } from "../../base/errors.ts";
import type {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from "../../protocol/proto/kv.ts";
import { quotaRejection } from "../config/quotaChecks.ts";
import type { ReadBudget } from "../mvcc/queries/readBudget.ts";
import { errNeedsSteps, ReadAttempt, ResponseBytes } from "../mvcc/queries/responseBytes.ts";
import type { Store } from "../mvcc/store.ts";
import { heldRange } from "../read/heldRange.ts";
import { keysToScan } from "../read/longRange.ts";
import { range } from "../read/range.ts";
import type { ReadBounds } from "../read/readBounds.ts";
import { byCompareResults, type Decide } from "./checkedCompares.ts";
import { allHold } from "./compare.ts";
import type { OpOutcome, RejectedResult, TxnOutcome } from "./outcome.ts";
import { deleteRange, keyRejection, leaseRejection, put, putWithPrevious } from "./writes.ts";

/** The chosen branch, and the plans of the nested txns in it. */
interface Plan {
  readonly succeeded: boolean;
  readonly steps: readonly Step[];
}
type Step = Exclude<RequestOp, { kind: "txn" }> | { readonly kind: "txn"; readonly plan: Plan };

interface PlanOptions {
  /** Whether the results are needed. */
  readonly needsOutcome: boolean;
  /**
   * Counts the size of all ranges. Undefined for txns from the log, whose result must not depend on
   * a member's limits.
   */
  readonly responseBytes?: ResponseBytes;
  /** Only txns from the log have bounds. Ranges that exceed them are read after the txn. */
  readonly bounds?: ReadBounds;
  /** Only txns from the log whose results are needed have a budget. */
  readonly budget?: ReadBudget | undefined;
}

/** As in etcd, headers of nested txns are empty. */
const noRevision = Revision(0);

/**
 * A rejected txn has changed nothing.
 * @param budget undefined if the outcome is not needed.
 */
export function txn(
  store: Store,
  request: TxnRequest,
  budget: ReadBudget | undefined,
  bounds: ReadBounds,
): TxnOutcome | RejectedResult | undefined {
  const needsOutcome = budget !== undefined;
  const plan = buildPlan(store, request, byCompareResults(store, request));
  const error =
    putRejection(store, plan) ?? rangeRejection(store, plan) ?? spaceRejection(store, plan);
  if (error !== undefined) return needsOutcome ? { kind: "rejected", error } : undefined;

  store.write.begin();
  const results = execute(store, plan, { needsOutcome, bounds, budget });
  const revision = store.write.end();

  if (!needsOutcome) return undefined;
  return { kind: "txn", revision, succeeded: plan.succeeded, results };
}

/**
 * Executes a txn without writes on the present state.
 * @throws {EtcdError} for a compacted or future revision, or if the response becomes too large.
 */
export function readTxn(
  store: Store,
  request: TxnRequest,
  responseBytes: ResponseBytes,
): TxnOutcome {
  const plan = buildPlan(store, request);
  const error = rangeRejection(store, plan);
  if (error !== undefined) throw error;
  const results = execute(store, plan, { needsOutcome: true, responseBytes });
  return { kind: "txn", revision: store.revision, succeeded: plan.succeeded, results };
}

function buildPlan(store: Store, request: TxnRequest, decide?: Decide): Plan {
  const succeeded = decide ? request.compare.every(decide) : allHold(store, request.compare);
  const ops = succeeded ? request.success : request.failure;
  return { succeeded, steps: ops.map((op) => buildStep(store, op, decide)) };
}

function buildStep(store: Store, op: RequestOp, decide: Decide | undefined): Step {
  return op.kind === "txn" ? { kind: "txn", plan: buildPlan(store, op.request, decide) } : op;
}

/** As in etcd, all puts are checked before any range, and the key before the lease. */
function putRejection(store: Store, plan: Plan): EtcdError | undefined {
  for (const step of plan.steps) {
    let error: EtcdError | undefined;
    if (step.kind === "txn") {
      error = putRejection(store, step.plan);
    } else if (step.kind === "put") {
      error = keyRejection(store, step.request) ?? leaseRejection(store, step.request);
    }
    if (error !== undefined) return error;
  }
  return undefined;
}

function spaceRejection(store: Store, plan: Plan): EtcdError | undefined {
  if (store.quotas.isEmpty) return undefined;

  const puts: PutRequest[] = [];
  const deletions: DeleteRangeRequest[] = [];
  const collect = ({ steps }: Plan): void => {
    for (const step of steps) {
      if (step.kind === "txn") collect(step.plan);
      else if (step.kind === "put") puts.push(step.request);
      else if (step.kind === "deleteRange") deletions.push(step.request);
    }
  };
  collect(plan);

  return puts.length === 0 ? undefined : quotaRejection(store, puts, deletions);
}

function rangeRejection(store: Store, plan: Plan): EtcdError | undefined {
  for (const step of plan.steps) {
    let error: EtcdError | undefined;
    if (step.kind === "txn") error = rangeRejection(store, step.plan);
    else if (step.kind === "range") error = revisionRejection(store, step.request.revision);
    if (error !== undefined) return error;
  }
  return undefined;
}

/**
 * Unlike a separate range, one in a txn must not have a negative revision below the compacted one.
 */
export function revisionRejection(
  store: Pick<Store, "revision" | "compactedRevision">,
  revision: number,
): EtcdError | undefined {
  if (revision === 0) return undefined;
  if (revision > store.revision) return errFutureRevision;
  return revision < store.compactedRevision ? errCompacted : undefined;
}

/** @returns one result per step, or fewer if they are not needed. */
function execute(store: Store, plan: Plan, options: PlanOptions): readonly OpOutcome[] {
  const results: OpOutcome[] = [];
  for (const step of plan.steps) {
    const result = executeStep(store, step, options);
    if (result !== undefined) results.push(result);
  }
  return results;
}

function executeStep(store: Store, step: Step, options: PlanOptions): OpOutcome | undefined {
  const { needsOutcome, budget } = options;
  switch (step.kind) {
    case "range":
      return needsOutcome ? rangeWithin(store, step.request, options) : undefined;
    case "put":
      if (budget && step.request.prevKv) return putWithPrevious(store, step.request, budget);
      return put(store, step.request, needsOutcome);
    case "deleteRange":
      return deleteRange(store, step.request, budget);
    case "txn": {
      const results = execute(store, step.plan, options);
      return { kind: "txn", revision: noRevision, succeeded: step.plan.succeeded, results };
    }
    case "none":
      // The listeners reject an empty operation. In the log it carries compare results, and does
      // nothing.
      return undefined;
  }
}

function rangeWithin(store: Store, request: RangeRequest, options: PlanOptions): OpOutcome {
  const { responseBytes, bounds, budget } = options;
  if (bounds === undefined || budget === undefined) return range(store, request, responseBytes);

  const isOneKey = request.rangeEnd.length === 0;
  const keys = keysToScan(store, request);
  if (!store.read.mayWait(request) && budget.takeKeys(keys)) {
    const read = isOneKey
      ? new ResponseBytes(Number.POSITIVE_INFINITY)
      : new ReadAttempt(budget.bytes);
    try {
      return range(store, request, read);
    } catch (error) {
      if (error !== errNeedsSteps) throw error;
    } finally {
      budget.noteBytes(read.bytes);
    }
  } else {
    store.read.noteRange();
  }
  return heldRange(store, request, { keysPerStep: bounds.step.keys, keysToVisit: keys });
}
