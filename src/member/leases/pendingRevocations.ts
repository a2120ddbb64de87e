// The revocations in a leader's log that it has not applied yet. Its proof of leadership does not
// wait for the applied index, so it must not renew these leases. Otherwise:
// 1. A revocation is committed, while the leader's applying is paused for its slow store.
// 2. A follower applies it, and gives the lease's lock to another client.
// 3. The leader confirms the renewals of the former holder for as long as the pause lasts.
import type { LeaseId, LogIndex } from "../../base/brand.ts";
import { decodeLeaseIdRequest } from "../../protocol/proto/leaseCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { type Entry, EntryKind } from "../../raft/types.ts";
import { forEachUnwrappedCommand } from "../../state/apply/authenticatedCommand.ts";
import { CommandKind } from "../../state/apply/command.ts";

export class PendingRevocations {
  /** The index of the last entry that revokes each lease. */
  readonly #indexes = new Map<LeaseId, LogIndex>();

  has(id: LeaseId, applied: LogIndex): boolean {
    return (this.#indexes.get(id) ?? 0) > applied;
  }

  add({ kind, index, data }: Entry): void {
    if (kind !== EntryKind.normal) return;
    forEachUnwrappedCommand(data, (command, from, to) => {
      if (command !== CommandKind.leaseRevoke) return;
      const request = decodeLeaseIdRequest(data.subarray(from, to));
      if (!(request instanceof Malformed)) this.#indexes.set(request.id, index);
    });
  }

  removeApplied(applied: LogIndex): void {
    for (const [id, index] of this.#indexes) {
      if (index <= applied) this.#indexes.delete(id);
    }
  }
}
