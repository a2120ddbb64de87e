// A serializable read shows some past state whole, and one life of a member never goes back in time.

import type { MemberId } from "../../base/brand.ts";
import type { RangeOutcome } from "../../state/apply/outcome.ts";
import { describeOperation, type Operation } from "../operation.ts";
import { check } from "../violation.ts";
import type { ResponseChecker } from "./responses.ts";

const name = "serializable";

export class Serializable {
  readonly #responses: ResponseChecker;
  readonly #shown = new Map<MemberId, number>();

  constructor(responses: ResponseChecker) {
    this.#responses = responses;
  }

  /** A new life reads its store, which is older than what the last one held in memory. */
  onStart(id: MemberId): void {
    this.#shown.delete(id);
  }

  /** Newest revision that the member has answered with; a read that begins now must not be older. */
  shownBy(id: MemberId): number {
    return this.#shown.get(id) ?? 0;
  }

  /**
   * @param asked.shown what `shownBy` was when the read began: a long one may end after newer ones.
   * @param asked.key   undefined: all keys.
   */
  read(
    id: MemberId,
    op: Operation,
    result: RangeOutcome,
    { shown, key }: { readonly shown: number; readonly key: string | undefined },
  ): void {
    check(
      result.revision >= shown,
      name,
      () => `${describeOperation(op)}: m${id} goes back from ${shown} to ${result.revision}`,
    );
    this.#shown.set(id, Math.max(this.shownBy(id), result.revision));
    this.#responses.read(op, result, { key, at: 0, stale: true });
  }
}
