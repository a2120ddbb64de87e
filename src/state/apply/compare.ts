// Evaluates the compares of a txn: attributes of keys against operands (docs/semantics.md, Txn).

import { noLease } from "../../base/brand.ts";
import { compareBytes, emptyBytes } from "../../base/bytes.ts";
import type { Interval } from "../../base/rangeTree.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type TxnRequest,
} from "../../protocol/proto/kv.ts";
import { rowLease, rowValue } from "../../protocol/proto/row.ts";
import type { KeyVersion } from "../mvcc/keyHistory.ts";
import { keyRange } from "../mvcc/rangeQuery.ts";
import type { StepBounds } from "../mvcc/rangeSteps.ts";
import type { Store } from "../mvcc/store.ts";

/** Whether all compares hold in the present state; true without any. */
export function allHold(store: Store, guards: readonly Compare[]): boolean {
  for (const guard of guards) if (!holds(store, guard)) return false;
  return true;
}

/** The same at one revision, in steps with writes in between. */
export class GuardRun {
  readonly #store: Store;
  readonly #guards: readonly Compare[];
  readonly #revision: number;
  #guard = 0;
  /**
   * For a compare over a range: the key at which it continues, the versions found, and how many of
   * them were checked.
   */
  #next: Uint8Array | undefined;
  #found: readonly KeyVersion[] = [];
  #judged = 0;
  #isEmpty = true;

  /** @param revision must be held by the caller. */
  constructor(store: Store, guards: readonly Compare[], revision: number) {
    this.#store = store;
    this.#guards = guards;
    this.#revision = revision;
    this.#next = guards[0]?.key;
  }

  /** @returns whether all compares hold; undefined until that is known. */
  step(bounds: StepBounds): boolean | undefined {
    const guard = this.#guards[this.#guard];
    if (guard === undefined) return true;
    if (this.#judged === this.#found.length && this.#next !== undefined) {
      this.#look(guard, this.#next, bounds.keys);
    }
    if (!this.#judge(guard, bounds)) return false;
    if (this.#judged < this.#found.length || this.#next !== undefined) return undefined;
    if (this.#isEmpty && !holdsForNone(guard)) return false;
    this.#guard++;
    this.#next = this.#guards[this.#guard]?.key;
    this.#isEmpty = true;
    return this.#guard === this.#guards.length ? true : undefined;
  }

  #look({ key, rangeEnd }: Compare, from: Uint8Array, keysMax: number): void {
    const { to } = keyRange(key, rangeEnd);
    const at = { revision: this.#revision, keysMax };
    const { versions, next } = this.#store.read.someVersions({ from, to }, at);
    this.#found = versions;
    this.#judged = 0;
    this.#next = next;
    if (versions.length > 0) this.#isEmpty = false;
  }

  #judge(guard: Compare, { rows, bytes }: StepBounds): boolean {
    const to = readsRows(guard) ? this.#judged + rows : this.#found.length;
    let readBytes = 0;
    while (this.#judged < Math.min(to, this.#found.length) && readBytes < bytes) {
      const version = this.#found[this.#judged++];
      if (version === undefined) continue;
      const row = readsRows(guard) ? this.#store.read.rowOf(version) : undefined;
      readBytes += row?.length ?? 0;
      if (!(row ? holdsForRow(guard, row) : holdsFor(this.#store, guard, version))) return false;
    }
    return true;
  }
}

/** A compare over a range must hold for every key in it. */
export function holds(store: Store, guard: Compare): boolean {
  if (guard.rangeEnd.length === 0) {
    const version = store.read.version(guard.key);
    return version === undefined ? holdsForNone(guard) : holdsFor(store, guard, version);
  }
  const range = keyRange(guard.key, guard.rangeEnd);
  return (
    store.read.every(range, (version) => holdsFor(store, guard, version)) ?? holdsForNone(guard)
  );
}

/** Attributes of a missing key are 0. It has no value, so no compare with a value holds. */
export function holdsForNone(guard: Compare): boolean {
  switch (guard.target) {
    case CompareTarget.value:
      return false;
    case CompareTarget.lease:
      return verdict(guard.result, order(noLease, leaseOperand(guard)));
    default:
      return verdict(guard.result, order(0, numberOperand(guard)));
  }
}

export function holdsFor(store: Store, guard: Compare, version: KeyVersion): boolean {
  switch (guard.target) {
    case CompareTarget.version:
      return verdict(guard.result, order(version.version, numberOperand(guard)));
    case CompareTarget.create:
      return verdict(guard.result, order(version.created, numberOperand(guard)));
    case CompareTarget.mod:
      return verdict(guard.result, order(version.modified, numberOperand(guard)));
    case CompareTarget.value:
    case CompareTarget.lease:
      return holdsForRow(guard, store.read.rowOf(version));
    default:
      return verdict(guard.result, 0);
  }
}

/** Whether the compare needs more of a key than the index has. */
export const readsRows = ({ target }: Compare): boolean =>
  target === CompareTarget.value || target === CompareTarget.lease;

/** For a compare that reads rows. */
export function holdsForRow(guard: Compare, row: Uint8Array): boolean {
  const ordered =
    guard.target === CompareTarget.value
      ? compareBytes(rowValue(row), valueOperand(guard))
      : order(rowLease(row), leaseOperand(guard));
  return verdict(guard.result, ordered);
}

/** The compares of a txn, then those nested in its branches. Findings in the log have this order. */
export function comparesOf(request: TxnRequest, guards: Compare[] = []): readonly Compare[] {
  for (const guard of request.compare) guards.push(guard);
  for (const op of [...request.success, ...request.failure]) {
    if (op.kind === "txn") comparesOf(op.request, guards);
  }
  return guards;
}

export const isWithin = (key: string, { from, to }: Interval): boolean =>
  key >= from && (to === undefined || key < to);

/** The operand; 0 if it does not fit the target. */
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

/** Unknown results hold. */
function verdict(result: number, ordered: number): boolean {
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
