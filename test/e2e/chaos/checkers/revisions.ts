// Checks that responses match the state at their revision, that each write is applied once, and
// that revisions respect real time.
//
// After a round, the state at each of its revisions is read back from the members. Revisions order
// all writes, and the header of a read names the state that it saw. A response must match the state
// at its revision. That revision must be above (writes) or at least equal to (reads) every revision
// that any client had seen when the call began. Each revision must be explained by exactly one
// call.

import { check } from "../../../../src/simulator/checkers/violation.ts";
import { describeOperation } from "../../../../src/simulator/clients/operation.ts";
import {
  type Call,
  describePair,
  isSamePair,
  type KeySpace,
  type ObservedKeyValue,
} from "../call.ts";
import type { History } from "../probe.ts";

const name = "revisions";

type State = ReadonlyMap<string, ObservedKeyValue>;

/** @throws {Violation} */
export function checkRevisions(calls: readonly Call[], space: KeySpace, history: History): void {
  const check = new RevisionChecker(calls, space, history);
  for (const call of calls) {
    if (call.state === "done") check.checkResponse(call);
  }
  check.explainAll();
}

class RevisionChecker {
  readonly #calls: readonly Call[];
  readonly #space: KeySpace;
  readonly #history: History;
  readonly #byValue = new Map<string, Call>();
  /** Whose revision it is. */
  readonly #callByRevision = new Map<number, Call>();
  readonly #appliedAt = new Map<Call, number>();

  constructor(calls: readonly Call[], space: KeySpace, history: History) {
    this.#calls = calls;
    this.#space = space;
    this.#history = history;
    for (const call of calls) {
      if ("value" in call.action) this.#byValue.set(call.action.value, call);
    }
  }

  checkResponse(call: Call): void {
    const { action, revision } = call;
    switch (action.kind) {
      case "put":
        this.#checkPut(call, [action.key], action.value);
        break;
      case "pair":
        this.#checkPut(call, action.keys, action.value);
        break;
      case "delete":
        this.#checkDelete(call, action.key);
        break;
      case "swap": {
        const before = this.#at(call.swapped ? revision - 1 : revision, call).get(action.key);
        const { guard } = action;
        const holds =
          guard.kind === "mod"
            ? (before?.modified ?? 0) === guard.revision
            : before?.value === (guard.kind === "value" ? guard.value : undefined);
        check(
          holds === call.swapped,
          name,
          () => `${describeOperation(call)}: the guard decides wrongly at ${revision}`,
        );
        if (call.swapped) this.#checkPut(call, [action.key], action.value);
        else this.#read(call, [action.key], { stale: false });
        break;
      }
      case "get":
        this.#read(call, [action.key], { stale: action.serializable });
        break;
      case "list":
        this.#read(call, this.#space.keys, { stale: action.serializable });
        break;
    }
  }

  /**
   * Each revision that changed the keys of the round is the doing of one call, done or unanswered.
   */
  explainAll(): void {
    const { from, states } = this.#history;
    const deletes = this.#calls.filter(
      ({ action, state }) => action.kind === "delete" && state === "unknown",
    );
    for (let i = 1; i < states.length; i++) {
      const revision = from + i;
      const before = states[i - 1];
      const after = states[i];
      if (before === undefined || after === undefined) continue;
      const changed = this.#space.keys.filter(
        (key) => !isSamePair(before.get(key), after.get(key)),
      );
      if (changed.length === 0) continue;
      for (const key of changed) {
        this.#checkGeneration(revision, key, before.get(key), after.get(key));
      }
      this.#explain(revision, changed, after, deletes);
    }
  }

  #explain(revision: number, changed: readonly string[], after: State, deletes: Call[]): void {
    const put = changed.map((key) => after.get(key)).find((pair) => pair !== undefined);
    const [first = ""] = changed;
    if (put !== undefined) {
      const call = this.#byValue.get(put.value);
      check(call !== undefined, name, () => `nobody asked for ${put.value} at ${revision}`);
      this.#claim(call, revision);
      const { action } = call;
      const wanted = action.kind === "pair" ? action.keys : "key" in action ? [action.key] : [];
      const fits =
        [...wanted].sort().join() === [...changed].sort().join() &&
        changed.every((key) => after.get(key)?.value === put.value);
      check(fits, name, () => `${describeOperation(call)} did ${changed.join()} at ${revision}`);
      return;
    }
    if (this.#callByRevision.has(revision)) return;
    // Only a response identifies the call behind a deletion. Calls without one may apply late, so
    // any match will do.
    const at = deletes.findIndex(
      ({ action, floor }) => action.kind === "delete" && action.key === first && floor < revision,
    );
    check(changed.length === 1 && at >= 0, name, () => `nobody deleted ${changed} at ${revision}`);
    deletes.splice(at, 1);
  }

  /**
   * Create revision and version continue within a generation of a key, and restart after its
   * deletion.
   */
  #checkGeneration(
    revision: number,
    key: string,
    before: ObservedKeyValue | undefined,
    after: ObservedKeyValue | undefined,
  ): void {
    if (after === undefined) return;
    const { value } = after;
    const created = before?.created ?? revision;
    const wanted = { value, created, modified: revision, version: (before?.version ?? 0) + 1 };
    check(
      isSamePair(after, wanted),
      name,
      () => `${key} at ${revision} is ${describePair(after)}, not ${describePair(wanted)}`,
    );
  }

  #checkPut(call: Call, keys: readonly string[], value: string): void {
    const { revision } = call;
    for (const key of keys) {
      const pair = this.#at(revision, call).get(key);
      check(
        pair?.modified === revision && pair.value === value,
        name,
        () =>
          `${describeOperation(call)} is acknowledged at ${revision}, where ${key} is ${describePair(pair)}`,
      );
    }
    this.#claim(call, revision);
  }

  #checkDelete(call: Call, key: string): void {
    const { revision, deleted } = call;
    const after = this.#at(revision, call).get(key);
    check(
      after === undefined,
      name,
      () => `${describeOperation(call)} leaves ${describePair(after)} at ${revision}`,
    );
    if (deleted === 0) {
      this.#checkNotStale(call);
      return;
    }
    const before = this.#at(revision - 1, call).get(key);
    check(
      deleted === 1 && before !== undefined,
      name,
      () => `${describeOperation(call)} deletes ${deleted} at ${revision}, where nothing was`,
    );
    this.#claim(call, revision);
  }

  #read(call: Call, keys: readonly string[], { stale }: { stale: boolean }): void {
    if (!stale) this.#checkNotStale(call);
    // Older than the round: none of its keys was there.
    const isOld = stale && call.revision < this.#history.from;
    const state = isOld ? new Map<string, ObservedKeyValue>() : this.#at(call.revision, call);
    for (const key of keys) {
      const found = call.pairs?.get(key);
      const want = state.get(key);
      check(
        isSamePair(found, want),
        name,
        () =>
          `${describeOperation(call)} sees ${key} as ${describePair(found)} at ${call.revision}, it is ${describePair(want)}`,
      );
    }
  }

  #claim(call: Call, revision: number): void {
    const before = this.#appliedAt.get(call);
    check(
      before === undefined || before === revision,
      name,
      () => `${describeOperation(call)} happens at ${before} and at ${revision}`,
    );
    const owner = this.#callByRevision.get(revision);
    check(
      owner === undefined || owner === call,
      name,
      () =>
        `revision ${revision} belongs to ${describeOperation(call)} and ${owner && describeOperation(owner)}`,
    );
    check(
      revision > call.floor,
      name,
      () => `${describeOperation(call)} happens at ${revision}, before it was asked for`,
    );
    check(
      call.state !== "failed",
      name,
      () => `${describeOperation(call)} was never sent and happens at ${revision}`,
    );
    this.#appliedAt.set(call, revision);
    this.#callByRevision.set(revision, call);
  }

  #checkNotStale(call: Call): void {
    check(
      call.revision >= call.floor,
      name,
      () => `${describeOperation(call)} is answered from the past, at ${call.revision}`,
    );
  }

  #at(revision: number, call: Call): State {
    const state = this.#history.states[revision - this.#history.from];
    check(
      state !== undefined,
      name,
      () => `${describeOperation(call)} is answered at ${revision}, which is lost`,
    );
    return state;
  }
}
