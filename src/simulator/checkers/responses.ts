// Checks linearizability exactly: each response matches the state at its header's revision, and
// that revision was current between the call and its return.
//
// Revisions order all writes, and a read's header names the state that it saw. Sort the operations
// by revision, with the reads of a revision after its write, in the order of their calls. This
// order is legal if each response matches the state at its position. It respects real time if no
// operation precedes one that had returned before it was called. `floor` is stricter: it is the
// highest revision that any member had applied at the call, even if no client had seen it.
import type { KeyValue } from "../../protocol/proto/kv.ts";
import type { RangeResponse, TxnResponse } from "../../protocol/proto/responses.ts";
import {
  describeOperation,
  type Guard,
  keysFrom,
  keysTo,
  type Operation,
} from "../clients/operation.ts";
import { type History, type KeyState, splitKeyValue } from "./history.ts";
import { check, Violation } from "./violation.ts";
import type { Writes } from "./writes.ts";

const name = "responses";

export class ResponseChecker {
  readonly #history: History;
  readonly #writes: Writes;

  constructor(history: History, writes: Writes) {
    this.#history = history;
    this.#writes = writes;
  }

  /** Checks a put, alone or in a txn, that was acknowledged at `revision`. */
  put(op: Operation, key: string, value: string, revision: number): void {
    const state = this.#history.at(key, revision);
    check(
      state?.modified === revision && state.value === value,
      name,
      () => `${describeOperation(op)} is acknowledged at ${revision}, which is not there`,
    );
    this.#writes.onDone(op, revision);
  }

  /** `row` is the key-value before a put or delete at `revision`. */
  previous(op: Operation, key: string, row: KeyValue | undefined, revision: number): void {
    this.#checkRow(op, key, row, revision - 1);
  }

  deleted(
    op: Operation,
    key: string,
    { count, revision }: { count: number; revision: number },
  ): void {
    if (count === 0) {
      this.#checkRow(op, key, undefined, revision);
      this.#checkFresh(op, revision);
      return;
    }

    check(
      count === 1 && this.#history.deletes(key, revision),
      name,
      () => `${describeOperation(op)} deletes ${count} at ${revision}, which is not there`,
    );
    this.#writes.onDone(op, revision);
  }

  /** Checks the txn of a clear, which deletes all keys and then puts the marker. */
  cleared(op: Operation, markerKey: string, value: string, result: TxnResponse): void {
    this.put(op, markerKey, value, result.header.revision);

    const [first] = result.responses;
    const count = first?.kind === "deleteRange" ? first.response.deleted : -1;
    const before = this.#liveKeys(result.header.revision - 1).length;
    check(
      count === before && this.#liveKeys(result.header.revision).length === 0,
      name,
      () =>
        `${describeOperation(op)} says it deleted ${count} of ${before} at ${result.header.revision}`,
    );
  }

  /** Checks the previous key-values that a clear returned. */
  clearedRows(op: Operation, { responses: [first], header }: TxnResponse): void {
    const { revision } = header;
    const kvs = first?.kind === "deleteRange" ? first.response.prevKvs : [];
    const range = { header, kvs, count: kvs.length, more: false };
    this.#checkRows(op, this.#liveKeys(revision - 1).sort(), range, revision - 1);
  }

  /** @returns what the failed swap read. */
  swap(
    op: Operation,
    { key, guard, value }: { key: string; guard: Guard; value: string },
    result: TxnResponse,
  ): ReadonlyMap<string, string> | undefined {
    const { succeeded } = result;
    const { revision } = result.header;
    const before = this.#history.at(key, succeeded ? revision - 1 : revision);
    check(
      holds(guard, before) === succeeded,
      name,
      () => `${describeOperation(op)}: the compare has the wrong result at ${revision}`,
    );

    if (succeeded) {
      this.put(op, key, value, revision);
      return undefined;
    }

    const [first] = result.responses;
    if (first?.kind !== "range") {
      throw new Violation(name, `${describeOperation(op)} reads nothing`);
    }
    this.#checkFresh(op, revision);
    return this.#checkRows(op, [key], first.response, revision);
  }

  /** Checks a read of one key or all, linearizable unless `stale`. @returns the values by key. */
  read(
    op: Operation,
    result: RangeResponse,
    options: { key: string | undefined; at: number; stale: boolean },
  ): ReadonlyMap<string, string> {
    const { key, at, stale } = options;
    if (!stale) this.#checkFresh(op, result.header.revision);
    check(
      result.header.revision <= this.#history.latest,
      name,
      () => `${describeOperation(op)} returns a future revision, ${result.header.revision}`,
    );

    const revision = at > 0 ? at : result.header.revision;
    const keys = key === undefined ? this.#liveKeys(revision).sort() : [key];
    return this.#checkRows(op, keys, result, revision);
  }

  #checkFresh(op: Operation, revision: number): void {
    check(
      revision >= op.floor,
      name,
      () => `${describeOperation(op)} returns a stale revision, ${revision}`,
    );
  }

  #liveKeys(revision: number): string[] {
    return this.#history.liveKeys({ from: keysFrom, to: keysTo, revision });
  }

  /** The rows must be exactly the existing ones of `keys`, in this order. */
  #checkRows(
    op: Operation,
    keys: readonly string[],
    result: RangeResponse,
    revision: number,
  ): ReadonlyMap<string, string> {
    const liveKeys = keys.filter((key) => this.#history.at(key, revision) !== undefined);
    const seen = new Map<string, string>();
    check(
      result.kvs.length === liveKeys.length && result.count === liveKeys.length && !result.more,
      name,
      () =>
        `${describeOperation(op)} finds ${result.kvs.length} of ${liveKeys.length} at ${revision}`,
    );

    for (const [i, key] of liveKeys.entries()) {
      const value = this.#checkRow(op, key, result.kvs[i], revision);
      if (value !== undefined) seen.set(key, value);
    }
    return seen;
  }

  #checkRow(
    op: Operation,
    key: string,
    row: KeyValue | undefined,
    revision: number,
  ): string | undefined {
    const want = this.#history.at(key, revision);
    const found = row === undefined ? undefined : splitKeyValue(row);

    const matches =
      found === undefined
        ? want === undefined
        : found.key === key && isSameState(found.state, want);
    check(
      matches,
      name,
      () =>
        `${describeOperation(op)} sees ${describe(found?.state)} at ${revision}, it is ${describe(want)}`,
    );
    return want?.value;
  }
}

function holds(guard: Guard, state: KeyState | undefined): boolean {
  switch (guard.kind) {
    case "value":
      return state?.value === guard.value;
    case "mod":
      return (state?.modified ?? 0) === guard.revision;
    case "absent":
      return state === undefined;
  }
}

function isSameState(a: KeyState, b: KeyState | undefined): boolean {
  return (
    b !== undefined &&
    a.value === b.value &&
    a.created === b.created &&
    a.modified === b.modified &&
    a.version === b.version
  );
}

const describe = (state: KeyState | undefined): string =>
  state === undefined
    ? "nothing"
    : `${state.value.slice(0, 12)} (${state.created}, ${state.modified}, ${state.version})`;
