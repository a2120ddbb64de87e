// Limits the cost of the clients' commands that a member has in progress, so that a new command is
// not queued behind many others in the log. As in TCP BBR, the limit is a measured delivery rate
// multiplied by a target latency (src/docs/internals/overload.md).
//
// The target is three times the base latency (baseLatency.ts), but at least `queueingMsMin` more
// than twice the base, and at most half of the request timeout. Each applied batch shows how much
// cost can be in progress at the target, and the limit moves there within a round trip.
import { commandCountOf } from "../../state/apply/command.ts";
import { BaseLatency } from "./baseLatency.ts";

/** A command takes about as much time as this many bytes of a value. */
export const commandCost = 2_048;
/** The cost of a command: its bytes, and a fixed amount. */
export const estimateCommandCost = (body: Uint8Array): number => body.length + commandCost;
export const estimateBatchCost = (data: Uint8Array): number =>
  data.length + commandCost * commandCountOf(data);

/** The bounds may change at any time. */
export interface WindowBounds {
  readonly costMin: number;
  readonly costMax: number;
}

/** The minimum is enough for the full throughput between nearby members. */
export const defaultWindowBounds: WindowBounds = { costMin: 1 << 20, costMax: 64 << 20 };
/** The window during a probe of the base latency, as a share of the minimum. */
const probeShare = 1 / 8;
/** The least delay that queueing may add to a batch. */
const queueingMsMin = 15;
/** The smallest window relative to the other members'. It is below 1, so that all can shrink. */
const fairShare = 0.85;
/** The most by which the limit grows in one round trip. */
const growthMax = 8;

/** The window at the time when a batch received its last command. */
export interface WindowMark {
  /** The cost in progress before and after that command was added. */
  costBefore: number;
  costAfter: number;
  /** `WriteWindow.deliveredCost` when the batch received its first command. */
  readonly deliveredCost: number;
}

export interface WindowSample {
  readonly mark: WindowMark;
  /** What the batch has taken from the window. */
  readonly cost: number;
  readonly startMs: number;
  readonly endMs: number;
  /** The members that share the log, each with a window of its own. */
  readonly memberCount: number;
  /** Whether commands are waiting for the window. */
  readonly isLimiting: boolean;
}

export class WriteWindow {
  /** The cost of the commands in progress. The one that crosses the limit is still admitted. */
  cost = 0;
  limit: number;
  /** The cost of all members' batches that were applied so far. */
  deliveredCost = 0;
  /** The log index of the last applied batch. */
  logIndex = 0;
  /** The latency that a batch can expect. A single slow round trip does not raise it. */
  expectedLatencyMs = 0;
  readonly bounds: WindowBounds;

  readonly #targetMsMax: number;
  readonly #base = new BaseLatency();
  /** The limit outside of probes. */
  #size: number;
  #lastRoundTripMs = 0;
  #lastRoundTripEndMs = Number.NEGATIVE_INFINITY;

  /** @param targetMsMax must be well below the timeout of a request. */
  constructor(bounds: WindowBounds, targetMsMax: number) {
    this.bounds = bounds;
    this.#targetMsMax = targetMsMax;
    this.#size = bounds.costMin;
    this.limit = this.#size;
  }

  get isOpen(): boolean {
    return this.cost < this.limit && this.cost < this.bounds.costMax;
  }

  /** Called when a batch of this member was applied. */
  adapt({ mark, cost, startMs, endMs, memberCount, isLimiting }: WindowSample): void {
    const base = this.#base;
    const latencyMs = endMs - startMs;
    const probeCost = probeShare * this.bounds.costMin;
    const deliveredCost = this.deliveredCost - mark.deliveredCost;
    // If members took each other's queues for the base latency, their windows would keep growing.
    const isUnloaded =
      mark.costBefore < probeCost &&
      deliveredCost <= memberCount * (probeCost + mark.costAfter - mark.costBefore);
    const isProbe = base.probeRoundTripsLeft > 0 && mark.costBefore < probeCost;

    base.add({ startMs, endMs, isUnloaded, deliveredCost });
    if (startMs >= this.#lastRoundTripEndMs) {
      this.expectedLatencyMs = Math.min(latencyMs, this.#lastRoundTripMs);
      this.#lastRoundTripMs = latencyMs;
      this.#lastRoundTripEndMs = endMs;
      base.onRoundTrip(this.logIndex);
    }

    const targetMs = Math.min(
      this.#targetMsMax,
      base.unqueuedMsMax + Math.max(queueingMsMin, base.ms),
    );
    if (cost > 0 && !isProbe) this.#resize(this.#gainAt(latencyMs, targetMs), cost, mark.costAfter);
    if (isLimiting) {
      // Members estimate different base latencies. Without a fair size, the one with the lowest
      // would yield to the others.
      const othersAverage = (deliveredCost - mark.costAfter) / Math.max(1, memberCount - 1);
      const fairSize = Math.min(this.bounds.costMax, fairShare * othersAverage);
      if (fairSize > this.#size && latencyMs < this.#targetMsMax) this.#size = fairSize;
      else base.probeIfDue(startMs, targetMs, this.logIndex);
    }

    this.limit = base.probeRoundTripsLeft > 0 ? probeCost : this.#size;
  }

  /** The factor by which the cost in progress must change to reach the target latency. */
  #gainAt(latencyMs: number, targetMs: number): number {
    if (latencyMs >= targetMs) return targetMs / latencyMs;

    const { unqueuedMsMax } = this.#base;
    const queuedMs = latencyMs - unqueuedMsMax;
    const gain = queuedMs > 0 ? (targetMs - unqueuedMsMax) / queuedMs : growthMax;
    // If all of the latency grows with the window after all, requests must still finish in time.
    return Math.min(gain, growthMax, this.#targetMsMax / latencyMs);
  }

  /** The batches of one round trip together move the size to the suitable value. */
  #resize(gain: number, batchCost: number, costInProgress: number): void {
    const suitable = gain * costInProgress;
    // A client that sends little does not show that the window is too large.
    if (gain >= 1 && suitable <= this.#size) return;

    const roundTripCost = gain >= 1 ? costInProgress : Math.max(costInProgress, this.#size);
    const size = this.#size + (suitable - this.#size) * Math.min(1, batchCost / roundTripCost);
    this.#size = Math.min(this.bounds.costMax, Math.max(this.bounds.costMin, size));
  }
}
