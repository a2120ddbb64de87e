// Chooses the leases to checkpoint. The remaining time of a long lease is regularly written to the
// log, so that it survives a change of leader.
import type { LeaseId } from "../../base/brand.ts";
import type { GrantedLease } from "./lessor.ts";

/**
 * After a change of leader, a lease may last longer by this interval and a few seconds. It is
 * etcd's interval.
 */
export const checkpointPeriodSec = 300;
/** The maximum number of leases in one command. */
export const checkpointsPerCommandMax = 1_000;

export interface Checkpoint {
  readonly id: LeaseId;
  /** A value of 0 means that the lease was renewed since the last checkpoint. */
  readonly remainingSec: number;
}

/**
 * Returns the long leases whose remaining time has fallen by at least one period since the last
 * checkpoint. Leases that are renewed more often than that never qualify.
 *
 * @param leftMs remaining time by the leader's clock; undefined if unknown.
 */
export function dueCheckpoints(
  leases: Iterable<GrantedLease>,
  leftMs: (id: LeaseId) => number | undefined,
  periodSec: number,
): readonly LeaseId[] {
  const due: LeaseId[] = [];
  for (const { id, ttlSec, remainingSec } of leases) {
    if (ttlSec <= periodSec) continue;
    const left = leftMs(id);
    if (left === undefined || left <= 0) continue;
    const knownSec = remainingSec || ttlSec;
    if (left <= (knownSec - periodSec) * 1_000) due.push(id);
  }
  return due;
}
