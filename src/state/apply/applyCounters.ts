// Counters of the state machine, at the cost of a few additions per command. They survive when a
// snapshot replaces the state.
import { exponentialBounds, Histogram } from "../../base/histogram.ts";
import type { CommandKind } from "./command.ts";
import type { Outcome } from "./outcome.ts";

const kindsMax = 16;
const ttlBoundsSec = exponentialBounds(1, 2, 24);

export class ApplyCounters {
  /** Number of commands by kind. */
  readonly done = new Float64Array(kindsMax);
  readonly rejected = new Float64Array(kindsMax);
  leasesGranted = 0;
  /** Including expired leases. */
  leasesRevoked = 0;
  leasesExpired = 0;
  readonly leaseTtlSec = new Histogram(ttlBoundsSec);

  /** @param removedLeaseCount number of leases that the command removed. */
  note(kind: CommandKind, outcome: Outcome | undefined, removedLeaseCount: number): void {
    const isRejected = outcome?.kind === "rejected";
    const counts = isRejected ? this.rejected : this.done;
    counts[kind] = (counts[kind] ?? 0) + 1;
    this.leasesRevoked += removedLeaseCount;
    if (outcome?.kind === "leaseDuty") this.leasesExpired += removedLeaseCount;
    if (outcome?.kind !== "leaseGrant") return;
    this.leasesGranted++;
    this.leaseTtlSec.observe(outcome.ttlSec);
  }
}
