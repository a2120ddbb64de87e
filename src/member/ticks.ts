// Advances the timeouts of a member. Raft counts every tick. The other components get a tick only while
// they may have a timeout running, so that an idle member does almost no work.

import type { Components } from "./components.ts";
import { fullTickIntervalMsMax } from "./events.ts";

/** Advances one component. @returns whether it also needs the next tick. */
type Tick = () => boolean;

export class Ticks {
  readonly #components: Components;
  readonly #all: readonly Tick[];
  readonly #fullIntervalTicks: number;
  /** The components that need the next tick. */
  #active: readonly Tick[] = [];
  #isMonitorActive = false;
  #nextFullTick = 0;
  #isLeaderRelayed = false;

  constructor(components: Components) {
    const { settings, scheduler, rounds, pending, localClients, leases, watches } = components;
    const { store, maintenance, admission, membership } = components;
    const { tickMs, electionTicks } = settings.timing;
    this.#components = components;
    this.#fullIntervalTicks = Math.min(electionTicks, Math.floor(fullTickIntervalMsMax / tickMs));
    this.#all = [
      () => rounds.tick(),
      () => this.#checkRelay(),
      () => pending.tick(),
      () => this.#tickReads(),
      () => localClients.tick(),
      () => leases.tick(),
      () => watches.hub.tick(),
      () => store.tick(),
      () => maintenance.tick(),
      () => this.#checkDiskSpace(),
      () => admission.tick(),
      () => membership.tick(),
      () => scheduler.hasTasks,
    ];
  }

  /** Counts one tick, and requests a turn if it leaves work. */
  tick(): void {
    const { ports, turns, raft, pump, store } = this.#components;
    const { leader, role } = raft;
    turns.tickCount++;
    turns.lastTickMs = ports.clock.nowMs();
    const isFull = this.#isFullTickDue;
    if (isFull) this.#nextFullTick = turns.tickCount + this.#fullIntervalTicks;
    turns.isFullTickDue = false;
    raft.tick();
    if (isFull || this.#isMonitorActive) this.#isMonitorActive = this.#tickMonitor();
    const due = isFull ? this.#all : this.#active;
    if (due.length > 0) {
      this.#active = due.filter((tick) => tick());
      turns.isFullTurnDue = true;
    }
    const hasRaftWork = role === "leader" || raft.leader !== leader || raft.hasReady();
    if (turns.isFullTurnDue || hasRaftWork) turns.raftOnly.requestTurn();
    if (!turns.isFullTurnDue && store.writer.mayHaveChanges && !pump.isHeld) store.write();
  }

  /** Writes do not call `ports.requestTurn`, so an unfinished one is found by its state. */
  get #isFullTickDue(): boolean {
    const { ports, turns, raft, pending, pump, store } = this.#components;
    if (turns.isFullTickDue || turns.tickCount >= this.#nextFullTick) return true;
    if (pending.commands > 0 || pump.unsavedCount > 0 || store.writer.isWriting) return true;
    return ports.raftLog.lastIndex() > raft.appliedIndex;
  }

  /** A leader checks its own progress in every tick. */
  #tickMonitor(): boolean {
    const { settings, ports, turns, raft, counters, monitor } = this.#components;
    counters.onTick(turns.lastTickMs, raft.peerCount, settings.timing, ports.log);
    return monitor.tick();
  }

  #tickReads(): boolean {
    const { reads, counters, rateLimitedLog } = this.#components;
    if (reads.count === 0) return false;
    reads.tick();
    counters.onReadsTick(reads.slowCount, rateLimitedLog);
    return true;
  }

  /** When another member begins to relay to the leader, repeats the requests lost on the direct link. */
  #checkRelay(): boolean {
    const { ports, raft, pending, reads } = this.#components;
    const wasRelayed = this.#isLeaderRelayed;
    this.#isLeaderRelayed = ports.link.route?.(raft.leader).state === "relayed";
    if (this.#isLeaderRelayed && !wasRelayed) {
      pending.resend();
      reads.resend();
    }
    return this.#isLeaderRelayed || reads.count > 0;
  }

  #checkDiskSpace(): boolean {
    const { raft, admission, membership } = this.#components;
    // Another member may still have free space, and should lead.
    if (admission.diskSpace.tick() === "full" && raft.role === "leader")
      membership.transfers.handOver(() => {});
    return admission.diskSpace.isFull;
  }
}
