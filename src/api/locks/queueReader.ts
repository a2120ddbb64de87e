// Reads the queues of locks and elections from a member's current state. Each method throws an
// EtcdError if the caller has no permission, or the member serves no reads.

import { copyBytes, toLatin1 } from "../../base/bytes.ts";
import { queueEnd, queuePrefix } from "../../base/queueKeys.ts";
import type { MemberService } from "../../member/service.ts";
import { type RangeRequest, SortOrder, SortTarget } from "../../protocol/proto/kv.ts";
import { rowCreateRevision, rowKey } from "../../protocol/proto/row.ts";
import type { RangeOutcome } from "../../state/apply/outcome.ts";
import { type KeyGeneration, plainRange } from "./queueCommands.ts";

/** The maximum number of queues whose first key is remembered. */
const frontsMax = 64;

export class QueueReader {
  readonly #member: MemberService;
  /** The first key of each queue, by name. It remains the first for as long as it exists. */
  readonly #fronts = new Map<string, KeyGeneration>();

  constructor(member: MemberService) {
    this.#member = member;
  }

  readRow(key: Uint8Array, { keysOnly = false } = {}): Uint8Array | undefined {
    return this.#member.state.range({ ...plainRange, key, keysOnly }).rows[0];
  }

  /** The keys of a queue in the order of their create revisions. */
  readQueue(name: Uint8Array, options: Partial<RangeRequest> = {}): RangeOutcome {
    return this.#member.state.range({ ...queueRequest(name), keysOnly: true, ...options });
  }

  /** Reads the whole queue only if its first key has changed. */
  hasPredecessor(name: Uint8Array, createRevision: number): boolean {
    let front = this.#fronts.get(toLatin1(name));
    const row = front && this.readRow(front.key, { keysOnly: true });
    if (row === undefined || rowCreateRevision(row) !== front?.createRevision) {
      front = this.#readFirst(name, {});
      if (this.#fronts.size >= frontsMax) this.#fronts.clear();
      if (front !== undefined) this.#fronts.set(toLatin1(name), front);
    }

    return front !== undefined && front.createRevision < createRevision;
  }

  /** The key directly ahead, which is usually the last one to leave. */
  findPredecessor(name: Uint8Array, createRevision: number): KeyGeneration | undefined {
    const maxCreateRevision = createRevision - 1;
    return this.#readFirst(name, { maxCreateRevision, sortOrder: SortOrder.descend });
  }

  #readFirst(name: Uint8Array, options: Partial<RangeRequest>): KeyGeneration | undefined {
    const [row] = this.readQueue(name, { ...options, limit: 1 }).rows;
    return row && { key: copyBytes(rowKey(row)), createRevision: rowCreateRevision(row) };
  }
}

/** A request for the keys of a queue, with the oldest first. */
export const queueRequest = (name: Uint8Array): RangeRequest => ({
  ...plainRange,
  key: queuePrefix(name),
  rangeEnd: queueEnd(name),
  sortTarget: SortTarget.create,
  sortOrder: SortOrder.ascend,
});

/** The options of a watch that reports every event, and nothing else. */
export const plainWatch = {
  prevKv: false,
  noPut: false,
  noDelete: false,
  fragment: false,
  progress: false,
};
