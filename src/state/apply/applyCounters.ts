// Counters of the state machine, at the cost of a few additions per command. They survive when a
// snapshot replaces the state.
import { exponentialBounds, Histogram } from "../../base/collections/histogram.ts";
import { CommandKind } from "./command.ts";
import type { Outcome } from "./outcome.ts";

const kindsMax = 256;
const ttlBoundsSec = exponentialBounds(1, 2, 24);

const leaseKinds: readonly CommandKind[] = [
  CommandKind.leaseGrant,
  CommandKind.leaseRevoke,
  CommandKind.leaseCheckpoint,
  CommandKind.leaseExpire,
];

/** Whether a command is not a put, a deletion, a transaction or an increment. */
const isControl = (kind: CommandKind): boolean =>
  kind > CommandKind.txn && kind !== CommandKind.increment;

export class ApplyCounters {
  /** Number of commands in the present group of entries, and the kinds among them. */
  commands = 0;
  kinds: CommandKind[] = [];
  hasControlCommands = false;
  /** Number of the group's commands by kind. */
  readonly done = new Float64Array(kindsMax);
  readonly rejected = new Float64Array(kindsMax);

  leasesGranted = 0;
  /** The number of revoked leases, including expired ones. */
  leasesRevoked = 0;
  leasesExpired = 0;
  readonly leaseTtlSec = new Histogram(ttlBoundsSec);

  /** Whether the group has a control command that does not concern leases. */
  get hasAdminCommands(): boolean {
    return this.kinds.some((kind) => isControl(kind) && !leaseKinds.includes(kind));
  }

  startGroup(): void {
    for (const kind of this.kinds) {
      this.done[kind] = 0;
      this.rejected[kind] = 0;
    }
    this.commands = 0;
    this.kinds = [];
    this.hasControlCommands = false;
  }

  /** @param removedLeaseCount number of leases that the command removed. */
  note(kind: CommandKind, outcome: Outcome | undefined, removedLeaseCount: number): void {
    const isRejected = outcome?.kind === "rejected";
    const counts = isRejected ? this.rejected : this.done;
    if (this.done[kind] === 0 && this.rejected[kind] === 0) this.kinds.push(kind);
    if (isControl(kind)) this.hasControlCommands = true;
    this.commands++;
    counts[kind] = (counts[kind] ?? 0) + 1;

    this.leasesRevoked += removedLeaseCount;
    if (outcome?.kind === "leaseDuty") this.leasesExpired += removedLeaseCount;
    if (outcome?.kind !== "leaseGrant") return;
    this.leasesGranted++;
    this.leaseTtlSec.observe(outcome.ttlSec);
  }
}
