// What is known about a run when its limit is chosen.
import { computeSpread } from "../ratio.ts";
import type { CpuBreakdown, MemberEvidence, StageBreakdown } from "./explanation.ts";

export interface Evidence {
  readonly perSec: number;
  /** The requested rate; 0 for a closed loop. */
  readonly rate: number;
  readonly clients: number;
  readonly medianMs: number;
  /** The latencies for which the user has set a target. */
  readonly targets?: readonly {
    readonly name: string;
    readonly ms: number;
    readonly targetMs: number;
  }[];

  /** Whether the rate was missed and most operations waited for a client, which the stages omit. */
  readonly isAboveCapacity?: boolean;
  /** Whether the rate was chosen by `bench capacity`, and not by the user. */
  readonly isCapacityStep?: boolean;
  /** Whether the members have refused to report their stages to this user. */
  readonly lacksPermission?: boolean;
  readonly hasStalled?: boolean;
  /** The part of the operations that failed. */
  readonly failedShare: number;

  /** The shares of the busiest generator thread, as defined in `MemberEvidence`. */
  readonly generator: { readonly cpuShare: number; readonly runQueueShare?: number | undefined };
  /** The machine's cores and their use. It is present only if the members run on this machine. */
  readonly machine?: MachineEvidence | undefined;
  readonly members: readonly MemberEvidence[];
  readonly stages?: StageBreakdown | undefined;
  readonly cpu?: Pick<CpuBreakdown, "totalUs" | "functions" | "waits"> | undefined;
}

export interface MachineEvidence {
  readonly cores: number;
  readonly members: number;
  readonly generators: number;
  /** The cores used by other programs and the hypervisor. */
  readonly others: number;
}

export type Thread = Pick<MemberEvidence, "cpuShare" | "runQueueShare" | "activeShare">;

/** The share of the time in which a thread ran or was ready to run. */
export const demandOf = ({ cpuShare, activeShare, runQueueShare = 0 }: Thread): number =>
  (cpuShare ?? activeShare ?? 0) + runQueueShare;

const busyDemandMin = 0.7;
/** A write and a sync in the background each end in a later turn of the event loop. */
const turnsPerSyncMax = 3;

/**
 * Whether the measured syncs show the speed of the disk. A busy thread notices their end late, and
 * then responds to the requests for its reports just as late.
 */
export function measuresDisk(member: MemberEvidence): boolean {
  const { syncMs = 0, responseMs = 0, clientRoundTripMs = 0 } = member;
  return (
    demandOf(member) < busyDemandMin || syncMs > turnsPerSyncMax * (responseMs - clientRoundTripMs)
  );
}

export function maxBy<Item>(
  items: readonly Item[],
  measure: (item: Item) => number | undefined,
): Item | undefined {
  return items.toSorted((a, b) => (measure(b) ?? 0) - (measure(a) ?? 0))[0];
}

export function medianBy(
  members: readonly MemberEvidence[],
  figure: (member: MemberEvidence) => number | undefined,
): number {
  return computeSpread(members.flatMap((member) => figure(member) ?? []))?.median ?? 0;
}
