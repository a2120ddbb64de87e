// Every acknowledged write is in the history at its revision, and every write in the history was
// requested. None is applied twice, before its request, or after a definite rejection.
import { type Action, describeOperation, type Operation } from "../clients/operation.ts";
import type { AppliedChange } from "./history.ts";
import { check, Violation } from "./violation.ts";

const name = "writes";

interface Tombstone {
  readonly key: string;
  readonly revision: number;
  readonly appliedUs: number;
}

export class Writes {
  readonly #byValue = new Map<string, Operation>();
  /** The revision at which each operation was applied, by operation ID. */
  readonly #revisions: (number | undefined)[] = [];
  /** The operation that created each revision. */
  readonly #operations = new Map<number, Operation>();
  readonly #deletes: Operation[] = [];
  /** Revisions that deleted a key and put nothing: only responses identify their operations. */
  readonly #tombstones: Tombstone[] = [];

  onCall(op: Operation): void {
    const value = writtenValue(op.action);
    if (value !== undefined) this.#byValue.set(value, op);
    if (op.action.kind === "delete") this.#deletes.push(op);
  }

  /** Returns the revision of a write, acknowledged or not. Some are known only after `finish`. */
  revisionOf(op: Operation): number | undefined {
    return this.#revisions[op.id];
  }

  /** A revision was applied for the first time. */
  onRevision(revision: number, changes: readonly AppliedChange[], nowUs: number): void {
    const put = changes.find(({ state }) => state !== undefined);
    if (put?.state === undefined) {
      const [first] = changes;
      check(changes.length === 1 && first !== undefined, name, () => `${revision} deletes no key`);
      this.#tombstones.push({ key: first.key, revision, appliedUs: nowUs });
      return;
    }

    const op = this.#byValue.get(put.state.value);
    check(op !== undefined, name, () => `revision ${revision} puts a value that no client sent`);
    this.#claim(op, revision);
  }

  /** A write was acknowledged with the revision at which it happened. */
  onDone(op: Operation, revision: number): void {
    this.#claim(op, revision);
  }

  /** Call it at the end of the run, when no further write can be applied. */
  finish(): void {
    for (const [revision, op] of this.#operations) {
      check(
        op.state !== "failed",
        name,
        () => `${describeOperation(op)} was rejected but happened at ${revision}`,
      );
    }
    this.#explainTombstones();
  }

  #claim(op: Operation, revision: number): void {
    const reason = this.#findConflict(op, revision);
    if (reason !== undefined) throw new Violation(name, reason);
    this.#revisions[op.id] = revision;
    this.#operations.set(revision, op);
  }

  #findConflict(op: Operation, revision: number): string | undefined {
    const before = this.#revisions[op.id];
    if (before !== undefined && before !== revision) {
      return `${describeOperation(op)} happens at ${before} and at ${revision}`;
    }

    const other = this.#operations.get(revision);
    if (other !== undefined && other !== op) {
      return `revision ${revision} belongs to ${describeOperation(op)} and ${describeOperation(other)}`;
    }

    if (revision <= op.floor) {
      return `${describeOperation(op)} happens at ${revision}, before it was requested`;
    }
    if (op.state === "failed") {
      return `${describeOperation(op)} was rejected but happens at ${revision}`;
    }
    return undefined;
  }

  // Each deletion without a response must belong to a different delete with an unknown outcome.
  // All of these may happen arbitrarily late, so the earliest call that fits is as good as any.
  #explainTombstones(): void {
    const unknown = this.#deletes.filter(
      (op) => op.state === "unknown" && this.revisionOf(op) === undefined,
    );
    for (const { key, revision, appliedUs } of this.#tombstones) {
      if (this.#operations.has(revision)) continue;

      const at = unknown.findIndex(
        ({ action, callUs, floor }) =>
          action.kind === "delete" && action.key === key && callUs <= appliedUs && floor < revision,
      );
      check(at >= 0, name, () => `no client deleted ${key} at ${revision}`);
      for (const op of unknown.splice(at, 1)) this.#revisions[op.id] = revision;
    }
  }
}

function writtenValue(action: Action): string | undefined {
  return "value" in action ? action.value : undefined;
}
