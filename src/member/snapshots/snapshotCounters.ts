// Counts and durations of the snapshots that a member sends and receives, by peer.
import type { MemberId } from "../../base/brand.ts";
import { exponentialBounds, Histogram } from "../../base/collections/histogram.ts";

const transferBoundsSec: readonly number[] = exponentialBounds(0.1, 2, 10);
const pinBoundsSec: readonly number[] = exponentialBounds(0.01, 2, 17);
const syncBoundsSec: readonly number[] = exponentialBounds(0.001, 2, 14);

export class SnapshotCounters {
  readonly sent = new Map<MemberId, number>();
  readonly sendFailures = new Map<MemberId, number>();
  readonly received = new Map<MemberId, number>();
  readonly receiveFailures = new Map<MemberId, number>();
  /** Seconds from the offer to the peer's last response, for successful transfers. */
  readonly sendSec = new Map<MemberId, Histogram>();
  /** Seconds from the offer until raft can accept the snapshot, for successful transfers. */
  readonly receiveSec = new Map<MemberId, Histogram>();
  /** Seconds for which a state was pinned. */
  readonly pinSec = new Histogram(pinBoundsSec);
  /** Seconds from the first row until the received store is durable, and those of the last sync. */
  readonly saveSec = new Histogram(transferBoundsSec);
  readonly syncSec = new Histogram(syncBoundsSec);

  static add(counts: Map<MemberId, number>, peer: MemberId): void {
    counts.set(peer, (counts.get(peer) ?? 0) + 1);
  }

  static observe(times: Map<MemberId, Histogram>, peer: MemberId, seconds: number): void {
    let histogram = times.get(peer);
    if (histogram === undefined) {
      histogram = new Histogram(transferBoundsSec);
      times.set(peer, histogram);
    }
    histogram.observe(seconds);
  }
}
