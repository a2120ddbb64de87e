// The reference history, recorded from the first member to apply each revision. Every incarnation
// of every member, and everything that clients observe, must match it.

import { type MemberId, Revision } from "../../base/brand.ts";
import { copyBytes, equalBytes, toLatin1 } from "../../base/bytes.ts";
import { decodeKeyValue } from "../../protocol/proto/keyValue.ts";
import type { KeyValue } from "../../protocol/proto/kv.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { Change } from "../../state/mvcc/state.ts";
import { check, Violation } from "./violation.ts";

const name = "history";

/** The state of a key after a revision. */
export interface KeyState {
  readonly value: string;
  readonly created: number;
  readonly modified: number;
  readonly version: number;
}

interface KeyVersion {
  readonly revision: number;
  /** The new state, or undefined if the key was deleted. */
  readonly state: KeyState | undefined;
}

/** A listener that is called once for each revision. */
export type OnRevision = (revision: number, changes: readonly AppliedChange[]) => void;

export interface AppliedChange {
  readonly key: string;
  /** The new state, or undefined if the key was deleted. */
  readonly state: KeyState | undefined;
}

/** The revision of a store without changes. */
const firstRevision = 1;

export class History {
  readonly #onRevision: OnRevision;
  /** The changes of each revision that was not skipped. */
  readonly #changes = new Map<number, readonly Change[]>();
  readonly #applied = new Map<number, readonly AppliedChange[]>();
  #latest = firstRevision;
  readonly #versions = new Map<string, KeyVersion[]>();
  readonly #lastRevisions = new Map<MemberId, number>();

  constructor(onRevision: OnRevision) {
    this.#onRevision = onRevision;
  }

  /** The highest revision that any member has applied. */
  get latest(): Revision {
    return Revision(this.#latest);
  }

  /** An incarnation starts with a store at `revision`. */
  onStart(id: MemberId, revision: number): void {
    check(revision <= this.latest, name, () => `m${id} starts at unknown revision ${revision}`);
    this.#lastRevisions.set(id, revision);
  }

  onChanges(id: MemberId, revision: number, changes: readonly Change[]): void {
    const last = this.#lastRevisions.get(id) ?? 0;
    if (revision !== last + 1) {
      throw new Violation(name, `m${id} applies revision ${revision} after ${last}`);
    }

    this.#lastRevisions.set(id, revision);
    if (revision > this.latest) this.#record(revision, changes);
    else this.#compare(id, revision, changes);
  }

  /** A member skips to a revision after a restore. */
  onRaised(id: MemberId, revision: number): void {
    const last = this.#lastRevisions.get(id);
    check(last === firstRevision, name, () => `m${id} raises revision ${last} to ${revision}`);

    this.#lastRevisions.set(id, revision);
    this.#latest = Math.max(this.#latest, revision);
  }

  /** The key's state as of `revision`; undefined when there is none. */
  at(key: string, revision: number): KeyState | undefined {
    const versions = this.#versions.get(key);
    if (versions === undefined) return undefined;

    // The search runs backwards, because the version is nearly always among the last few.
    let i = versions.length - 1;
    while (i >= 0 && (versions[i]?.revision ?? 0) > revision) i--;
    return versions[i]?.state;
  }

  /** Keys in [from, to) that exist as of `revision`, in no order. */
  liveKeys({ from, to, revision }: { from: string; to: string; revision: number }): string[] {
    return [...this.#versions.keys()].filter(
      (key) => key >= from && key < to && this.at(key, revision) !== undefined,
    );
  }

  /** Returns the exact number of rows that a store must hold after a compaction at `floor`. */
  rowCountAfterCompaction(floor: number): number {
    let count = 0;
    for (const versions of this.#versions.values()) {
      const kept = versions.filter(({ revision }) => revision > floor).length;
      const visible = versions[versions.length - kept - 1];
      // Compaction keeps the last put, and a tombstone at exactly the compacted revision.
      const isVisible = visible?.state !== undefined || (floor > 0 && visible?.revision === floor);
      count += kept + (isVisible ? 1 : 0);
    }
    return count;
  }

  /** Whether this very revision deleted the key. */
  deletes(key: string, revision: number): boolean {
    return this.changesOf(revision).some((change) => change.key === key && !change.state);
  }

  /** What a revision changed, in the order of its txn. */
  changesOf(revision: number): readonly AppliedChange[] {
    return this.#applied.get(revision) ?? [];
  }

  #record(revision: number, changes: readonly Change[]): void {
    this.#latest = revision;
    this.#changes.set(
      revision,
      changes.map(({ kind, key, row, rowBytes }) => ({ kind, key, row: copyBytes(row), rowBytes })),
    );
    const applied = changes.map((change) => ({
      key: change.key,
      state: this.#decodeState(change),
    }));

    for (const { key, state } of applied) {
      check(
        state === undefined || state.modified === revision,
        name,
        () => `revision ${revision} puts ${key} with mod revision ${state?.modified}`,
      );
      const versions = this.#versions.get(key) ?? [];
      this.#checkGeneration(key, versions.at(-1)?.state, state);
      versions.push({ revision, state });
      this.#versions.set(key, versions);
    }

    this.#applied.set(revision, applied);
    this.#onRevision(revision, applied);
  }

  #decodeState({ kind, row }: Change): KeyState | undefined {
    if (kind === "delete") return undefined;
    return decodeRow(row).state;
  }

  /** The create revision and version continue within a generation, and restart after a deletion. */
  #checkGeneration(key: string, before: KeyState | undefined, after: KeyState | undefined): void {
    if (after === undefined) return;

    const created = before?.created ?? after.modified;
    const version = (before?.version ?? 0) + 1;
    check(
      after.created === created && after.version === version,
      name,
      () => `${key} at ${after.modified}: created ${after.created} version ${after.version}`,
    );
  }

  #compare(id: MemberId, revision: number, changes: readonly Change[]): void {
    const known = this.#changes.get(revision) ?? [];
    let agrees = known.length === changes.length;
    for (let i = 0; i < known.length; i++) agrees &&= isSameChange(known[i], changes[i]);
    if (agrees) return;
    throw new Violation(name, `m${id} differs from other members at revision ${revision}`);
  }
}

function isSameChange(a: Change | undefined, b: Change | undefined): boolean {
  if (a === undefined || b === undefined) return false;
  return a.kind === b.kind && a.key === b.key && equalBytes(a.row, b.row);
}

/** @throws {Violation} for bytes that are not a key-value. */
export function decodeRow(row: Uint8Array): { readonly key: string; readonly state: KeyState } {
  const kv = decodeKeyValue(row);
  if (kv instanceof Malformed) {
    throw new Violation(name, `a row is not a valid key-value: ${kv.reason}`);
  }
  return splitKeyValue(kv);
}

export function splitKeyValue(kv: KeyValue): { readonly key: string; readonly state: KeyState } {
  const { createRevision: created, modRevision: modified, version } = kv;
  const value = toLatin1(kv.value);
  return { key: toLatin1(kv.key), state: { value, created, modified, version } };
}
