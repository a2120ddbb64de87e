// Commands on leases: they change the table in lease/, the keys in mvcc/ and the rows of both
// together.
import { type LeaseId, type LogIndex, noLease, type Term } from "../../base/brand.ts";
import {
  type EtcdError,
  errLeaseExists,
  errLeaseNotFound,
  errLeaseTtlTooLarge,
} from "../../base/errors.ts";
import type { LeaseGrantRequest } from "../../protocol/proto/lease.ts";
import { Table } from "../../storage/engine.ts";
import { type Lessor, leaseRow, leaseRowKey } from "../lease/lessor.ts";
import type { Store } from "../mvcc/store.ts";
import type { Checkpoints, Expiry, LeaseCommandHeader } from "./leaseCommands.ts";
import type { LeaseCommandResult, LeaseGrantResult, LeaseRevokeResult } from "./outcome.ts";

/** Longest TTL that etcd grants, in seconds: about 285 years. */
export const leaseTtlSecMax = 9_000_000_000;

export interface LeaseState {
  readonly store: Store;
  readonly lessor: Lessor;
  /** Index and term of the entry that is being applied. */
  readonly applied: LogIndex;
  readonly appliedTerm: Term;
}

/**
 * Returns the reason why a lease cannot be granted. The ID 0 is checked first, then the TTL, then
 * whether the ID is in use.
 */
export function grantRejection(
  { lessor }: LeaseState,
  { id, ttlSec }: LeaseGrantRequest,
): EtcdError | undefined {
  if (id === noLease) return errLeaseNotFound;
  if (ttlSec > leaseTtlSecMax) return errLeaseTtlTooLarge;
  return lessor.exists(id) ? errLeaseExists : undefined;
}

/**
 * The member that served the request has already chosen the ID and applied the minimum TTL.
 * @param isWindow see `LeaseSink`.
 */
export function grant(
  { store, lessor, applied }: LeaseState,
  { id, ttlSec }: LeaseGrantRequest,
  isWindow = false,
): LeaseGrantResult {
  const lease = lessor.grant(id, ttlSec, applied, isWindow);
  store.stage(Table.lease, leaseRowKey(id), leaseRow(lease));
  return { kind: "leaseGrant", revision: store.revision, id, ttlSec };
}

/**
 * Deletes the attached keys in byte order at one revision, then removes the lease, which must
 * exist.
 */
export function revoke({ store, lessor }: LeaseState, id: LeaseId): LeaseRevokeResult {
  const slots = lessor.copySlots(id);
  if (slots.length > 0) {
    store.write.begin();
    store.write.deleteSlots(slots);
    store.write.end();
  }

  lessor.remove(id);
  store.stage(Table.lease, leaseRowKey(id), undefined);
  return { kind: "leaseRevoke", revision: store.revision };
}

/**
 * Revokes leases that the leader found expired, each at its own revision. Does nothing if the term
 * has changed since the proposal.
 */
export function expire(state: LeaseState, expiry: Expiry): LeaseCommandResult {
  const inTerm = expiry.term === state.appliedTerm;
  if (inTerm) {
    for (const id of expiry.ids) {
      if (isUnchangedSinceProposal(state, expiry, id)) revoke(state, id);
    }
  }
  return { kind: "leaseDuty", revision: state.store.revision, inTerm };
}

/** Records the remaining time of leases, unless the term has changed since the proposal. */
export function checkpoint(state: LeaseState, proposal: Checkpoints): LeaseCommandResult {
  const { store, lessor, applied: index } = state;
  const { revision } = store;
  if (proposal.term !== state.appliedTerm) return { kind: "leaseDuty", revision, inTerm: false };

  for (const { id, remainingSec } of proposal.checkpoints) {
    if (!isUnchangedSinceProposal(state, proposal, id)) continue;
    const lease = lessor.checkpoint(id, { remainingSec, index });
    store.stage(Table.lease, leaseRowKey(id), leaseRow(lease));
  }
  return { kind: "leaseDuty", revision, inTerm: true };
}

/**
 * Whether the lease exists and has not changed since the leader's proposal. Without this check:
 * 1. A client proposes to revoke a lease, and to grant a new one with the same ID.
 * 2. Before it has applied either, the leader proposes the expiry of the old lease.
 * 3. The expiry is applied last, and removes the new lease.
 */
function isUnchangedSinceProposal(
  { lessor }: LeaseState,
  { seen }: LeaseCommandHeader,
  id: LeaseId,
): boolean {
  const lease = lessor.get(id);
  return lease !== undefined && lease.changedIndex <= seen;
}
