// From the first moment at which a member would serve clients, its state has every write that any
// member had applied before its first start, and every entry that its log has recorded as
// committed.

import type { MemberId } from "../../base/brand.ts";
import type { Member } from "../../member/member.ts";
import { check } from "./violation.ts";

const name = "served data";

export class ServedData {
  readonly #firstRevisions = new Map<MemberId, number>();
  readonly #storedCommits = new Map<MemberId, number>();
  readonly #onMark: (mark: string) => void;

  constructor(onMark: (mark: string) => void) {
    this.#onMark = onMark;
  }

  /** @param latestRevision the highest that any member has reached. */
  onStart(id: MemberId, latestRevision: number, storedCommit: number): void {
    if (!this.#firstRevisions.has(id)) this.#firstRevisions.set(id, latestRevision);
    this.#storedCommits.set(id, storedCommit);
  }

  /** Call it after the start and after each turn. */
  poll({ id, internals, service }: Member): void {
    const { catchUp, applier, writeObstacle } = internals;
    if (catchUp.step !== undefined) {
      this.#onMark(`clientWait.${catchUp.step}`);
      return;
    }

    // The state only advances, so the first moment decides.
    const storedCommit = this.#storedCommits.get(id);
    if (storedCommit === undefined) return;
    this.#storedCommits.delete(id);

    const { revision, applied } = applier;
    const firstRevision = this.#firstRevisions.get(id) ?? 0;
    check(
      revision >= firstRevision,
      name,
      () => `m${id} serves revision ${revision}, but has joined at ${firstRevision}`,
    );
    check(
      applied >= storedCommit || service.isStateUnreliable || writeObstacle === "disk full",
      name,
      () => `m${id} serves index ${applied}, but had committed ${storedCommit}`,
    );
  }
}
