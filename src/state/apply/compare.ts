// Evaluates the compares of a txn: attributes of keys against operands
// (src/docs/reference/semantics.md, Txn).

import { noLease } from "../../base/brand.ts";
import { compareBytes, emptyBytes } from "../../base/bytes.ts";
import type { Task } from "../../base/task.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type RangeRequest,
  type TxnRequest,
} from "../../protocol/proto/kv.ts";
import { rowLease, rowValue } from "../../protocol/proto/row.ts";
import type { KeyVersion } from "../mvcc/index/keyHistory.ts";
import { keyRange } from "../mvcc/queries/rangeQuery.ts";
import type { StepBounds } from "../mvcc/rows/rowCursor.ts";
import type { Store } from "../mvcc/store.ts";
import { requestFor } from "../read/range.ts";

/** Whether all compares hold in the present state; true without any. */
export function allHold(store: Store, guards: readonly Compare[]): boolean {
  for (const guard of guards) {
    if (!holds(store, guard)) return false;
  }
  return true;
}

/** Like `allHold`, but works in steps, at a revision that the caller keeps from compaction. */
export function* allHoldAt(
  store: Store,
  guards: readonly Compare[],
  { revision, step }: { revision: number; step: StepBounds },
): Task<boolean> {
  let isFirstStep = true;
  for (const guard of guards) {
    const { to } = keyRange(guard.key, guard.rangeEnd);
    const at = { revision, keysMax: step.keys };
    let isEmpty = true;
    for (let from: Uint8Array | undefined = guard.key; from !== undefined;) {
      if (!isFirstStep) yield;
      isFirstStep = false;

      const { versions, next } = store.read.someVersions({ from, to }, at);
      if (!(yield* holdsForAll(store, guard, { versions, step }))) return false;
      isEmpty &&= versions.length === 0;
      from = next;
    }
    if (isEmpty && !holdsForMissingKey(guard)) return false;
  }
  return true;
}

function* holdsForAll(
  store: Store,
  guard: Compare,
  { versions, step }: { versions: readonly KeyVersion[]; step: StepBounds },
): Task<boolean> {
  if (!readsRows(guard)) return versions.every((version) => holdsFor(store, guard, version));

  let at = 0;
  const cursor = store.rows.cursor((list) => versions.slice(at).every(list));
  cursor.beginStep(step);
  for (const { modified, sub } of versions) {
    while (cursor.isStepOver) {
      yield;
      cursor.beginStep(step);
    }
    cursor.advance();
    at++;
    if (!holdsForRow(guard, cursor.read(modified, sub))) return false;
  }
  return true;
}

/** A compare over a range must hold for every key in it. */
export function holds(store: Store, guard: Compare): boolean {
  if (guard.rangeEnd.length === 0) {
    const version = store.read.version(guard.key);
    return version === undefined ? holdsForMissingKey(guard) : holdsFor(store, guard, version);
  }

  const range = keyRange(guard.key, guard.rangeEnd);
  return (
    store.read.every(range, (version) => holdsFor(store, guard, version)) ??
    holdsForMissingKey(guard)
  );
}

/** Attributes of a missing key are 0. It has no value, so no compare with a value holds. */
export function holdsForMissingKey(guard: Compare): boolean {
  switch (guard.target) {
    case CompareTarget.value:
      return false;
    case CompareTarget.lease:
      return satisfiesOperator(guard.result, order(noLease, leaseOperand(guard)));
    default:
      return satisfiesOperator(guard.result, order(0, numberOperand(guard)));
  }
}

export function holdsFor(store: Store, guard: Compare, version: KeyVersion): boolean {
  switch (guard.target) {
    case CompareTarget.version:
      return satisfiesOperator(guard.result, order(version.version, numberOperand(guard)));
    case CompareTarget.create:
      return satisfiesOperator(guard.result, order(version.created, numberOperand(guard)));
    case CompareTarget.mod:
      return satisfiesOperator(guard.result, order(version.modified, numberOperand(guard)));
    case CompareTarget.value:
    case CompareTarget.lease:
      return holdsForRow(guard, store.read.rowOf(version));
    default:
      return satisfiesOperator(guard.result, 0);
  }
}

/** Whether the compare needs more of a key than the index has. */
export const readsRows = ({ target }: Compare): boolean =>
  target === CompareTarget.value || target === CompareTarget.lease;

/** Evaluates a compare for which `readsRows` is true. */
export function holdsForRow(guard: Compare, row: Uint8Array): boolean {
  const ordered =
    guard.target === CompareTarget.value
      ? compareBytes(rowValue(row), valueOperand(guard))
      : order(rowLease(row), leaseOperand(guard));
  return satisfiesOperator(guard.result, ordered);
}

/**
 * Lists the compares of a txn, then those nested in its branches. Compare results in the log have
 * this order.
 */
export function collectCompares(request: TxnRequest, guards: Compare[] = []): readonly Compare[] {
  for (const guard of request.compare) guards.push(guard);
  for (const op of [...request.success, ...request.failure]) {
    if (op.kind === "txn") collectCompares(op.request, guards);
  }
  return guards;
}

/** The keys whose rows the compares of a txn read, for `StateReader.wantRows`. */
export const comparedRanges = (request: TxnRequest): readonly RangeRequest[] =>
  collectCompares(request).filter(readsRows).map(requestFor);

/** Returns the operand, or 0 if its kind does not match the target. */
function numberOperand({ target, operand }: Compare): number {
  switch (operand?.kind) {
    case "version":
      return target === CompareTarget.version ? operand.value : 0;
    case "create":
      return target === CompareTarget.create ? operand.value : 0;
    case "mod":
      return target === CompareTarget.mod ? operand.value : 0;
    default:
      return 0;
  }
}

const leaseOperand = ({ operand }: Compare): bigint =>
  operand?.kind === "lease" ? operand.value : noLease;

const valueOperand = ({ operand }: Compare): Uint8Array =>
  operand?.kind === "value" ? operand.value : emptyBytes;

function order<T extends number | bigint>(a: T, b: T): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

/** A compare with an unknown operator (`result`) always holds. */
function satisfiesOperator(result: number, ordered: number): boolean {
  switch (result) {
    case CompareResult.equal:
      return ordered === 0;
    case CompareResult.notEqual:
      return ordered !== 0;
    case CompareResult.greater:
      return ordered > 0;
    case CompareResult.less:
      return ordered < 0;
    default:
      return true;
  }
}
