// Advances the clock of a cluster's members, for tests that cannot wait. As in the simulator,
// members get their clock as an argument, so everything that depends on it behaves as usual.

import { parseDuration } from "../base/time/duration.ts";
import type { BatchChannel } from "../client/connection/batchChannel.ts";
import { describe } from "../client/numbers.ts";
import { defaultTiming, type MemberTiming } from "../member/events.ts";
import type { Faults } from "./faults/faults.ts";
import { whileHeld } from "./heldProcess.ts";
import type { Supervisor } from "./supervisor.ts";

/** Members check their history several times per compaction period, so time advances in steps. */
const stepsWithCompaction = 60;

/** @internal */
export interface ClusterClockParts {
  readonly supervisors: readonly Supervisor[];
  readonly faults: Faults;
  readonly timing?: MemberTiming | undefined;
  /** Whether history may be compacted automatically. */
  readonly compacts: () => boolean;
  readonly clients: () => Iterable<BatchChannel>;
  /** Resolves when the leader serves calls, or when no member can. */
  readonly settled: () => Promise<void>;
}

/** The clocks of all members, as `cluster.clock`. */
export class ClusterClock {
  readonly #parts: ClusterClockParts;

  /** @internal */
  constructor(parts: ClusterClockParts) {
    this.#parts = parts;
  }

  /**
   * Advances the members' clocks, and resolves when they have done everything that is due then.
   * Shorter leases expire with their keys, even those that a client keeps alive, and history is
   * compacted. Clients from `cluster.client()` are notified. Elections and timeouts of calls still
   * use real time. After a change of the leader, leases last an election timeout longer.
   *
   * @param span milliseconds, or text such as "90s" and "1h30m".
   * @throws {RangeError} if `span` is negative or not a duration.
   */
  async advance(span: number | string): Promise<void> {
    const ms = parseSpanMs(span);
    await whileHeld(() => this.#advance(ms));
  }

  async #advance(ms: number): Promise<void> {
    const { compacts, timing = defaultTiming, clients, settled } = this.#parts;
    // Members end a lease half an election timeout after its expiry (src/docs/internals/leases.md).
    const graceMs = (timing.electionTicks * timing.tickMs) / 2;

    // A new leader starts to count time with its first commit.
    await settled();
    await this.#step(0);

    const steps = compacts() ? stepsWithCompaction : 1;
    for (let step = 1; step <= steps; step++) {
      await this.#step(ms / steps + (step === steps ? graceMs : 0));
    }

    await Promise.all([...clients()].map((client) => client.timePassed()));
  }

  /** Advances the clocks once, and then polls until no member has overdue work. */
  async #step(ms: number): Promise<void> {
    const { supervisors, faults } = this.#parts;
    for (let aheadMs = ms; ; aheadMs = 0) {
      const responses = supervisors.map((supervisor) => {
        const response = supervisor.advance(aheadMs);
        // A paused member handles the message when it continues.
        return faults.isPaused(supervisor) ? undefined : response;
      });
      if (!(await Promise.all(responses)).some((isBehind) => isBehind === true)) return;
    }
  }
}

function parseSpanMs(span: number | string): number {
  const ms = typeof span === "string" ? parseDuration(span) : span;
  if (ms !== undefined && Number.isFinite(ms) && ms >= 0) return ms;
  throw new RangeError(
    `duration must be a non-negative number of milliseconds or a string such as "1h30m"; received ${describe(span)}`,
  );
}
