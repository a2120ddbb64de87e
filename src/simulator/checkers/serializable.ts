// A serializable read returns a consistent past state, and never goes back within an incarnation.

import type { MemberId } from "../../base/brand.ts";
import type { RangeResponse } from "../../protocol/proto/responses.ts";
import { describeOperation, type Operation } from "../clients/operation.ts";
import type { ResponseChecker } from "./responses.ts";
import { check } from "./violation.ts";

const name = "serializable";

export class Serializable {
  readonly #responses: ResponseChecker;
  readonly #revisionMin = new Map<MemberId, number>();

  constructor(responses: ResponseChecker) {
    this.#responses = responses;
  }

  /** A new incarnation starts from its store, which may be older than the previous state. */
  onStart(id: MemberId): void {
    this.#revisionMin.delete(id);
  }

  /** Newest revision that the member has returned; a read that begins now must not be older. */
  lastRevisionOf(id: MemberId): number {
    return this.#revisionMin.get(id) ?? 0;
  }

  /**
   * @param options.revisionMin `lastRevisionOf` at the start of the read, which may outlast newer
   * ones.
   * @param options.key is undefined for a read of all keys.
   */
  read(
    id: MemberId,
    op: Operation,
    result: RangeResponse,
    { revisionMin, key }: { readonly revisionMin: number; readonly key: string | undefined },
  ): void {
    const { revision } = result.header;
    check(
      revision >= revisionMin,
      name,
      () => `${describeOperation(op)}: m${id} goes back from ${revisionMin} to ${revision}`,
    );

    this.#revisionMin.set(id, Math.max(this.lastRevisionOf(id), revision));
    this.#responses.read(op, result, { key, at: 0, stale: true });
  }
}
