// Advances the timeouts of a member. Raft counts every tick. The other components get a tick only
// while they may have a timeout running, so that an idle member does almost no work. They get the
// first tick after each call of `ports.requestTurn`, and otherwise one per election timeout, but at
// least one per second. The timeouts of proposals and of the disk get every tick while a write is
// unfinished.

import type { Components } from "./components.ts";
import { fullTickIntervalMsMax } from "./events.ts";

interface Tick {
  readonly name: string;
  /** Advances one component. @returns whether it also needs the next tick. */
  readonly run: () => boolean;
  /** Whether the component polls for its work, which may therefore wait for the next full tick. */
  readonly polls?: true;
}

/** Runs the ticks, and returns those that also need the next one. */
const advance = (ticks: readonly Tick[]): readonly Tick[] => ticks.filter((tick) => tick.run());

export class Ticks {
  readonly #components: Components;
  /** The timeouts of proposals and of the disk. Their components need no full turn. */
  readonly #writeTicks: readonly Tick[];
  readonly #otherTicks: readonly Tick[];
  readonly #fullIntervalTicks: number;

  #nextFullTick = 0;
  /** These three fields record which components need the next tick. */
  #isMonitorActive = false;
  #areWritesActive = false;
  #activeOthers: readonly Tick[] = [];
  /** For how long this member has led with a full disk. */
  #fullLeaderTicks = 0;

  constructor(components: Components) {
    const { settings, scheduler, rounds, localClients, leases, watches } = components;
    const { store, maintenance, admission, membership, fences } = components;
    const { tickMs, electionTicks } = settings.timing;
    this.#components = components;
    this.#fullIntervalTicks = Math.min(electionTicks, Math.floor(fullTickIntervalMsMax / tickMs));

    this.#writeTicks = [
      { name: "rounds", run: () => rounds.isWaiting },
      { name: "pending", run: () => this.#tickWrites() },
      { name: "disk space", run: () => this.#checkDiskSpace(), polls: true },
      { name: "admission", run: () => admission.tick() },
    ];
    this.#otherTicks = [
      { name: "reads", run: () => this.#tickReads() },
      { name: "local clients", run: () => localClients.tick() },
      { name: "leases", run: () => leases.tick() },
      { name: "fences", run: () => fences.tick() },
      { name: "watches", run: () => watches.hub.tick() },
      { name: "store", run: () => store.tick() },
      { name: "maintenance", run: () => maintenance.tick(), polls: true },
      { name: "agreement", run: () => this.#tickAgreement(), polls: true },
      { name: "membership", run: () => membership.tick() },
      { name: "scheduler", run: () => scheduler.hasTasks },
    ];
  }

  /** Counts one tick, and requests a turn if it leaves work. */
  tick(): void {
    const { ports, turns, raft, voids, rounds, pump, store } = this.#components;
    const { leader, role } = raft;
    turns.tickCount++;
    turns.lastTickMs = ports.clock.nowMs();

    const isFull = turns.isFullTickDue || turns.tickCount >= this.#nextFullTick;
    if (isFull) this.#nextFullTick = turns.tickCount + this.#fullIntervalTicks;
    turns.isFullTickDue = false;
    const hasWrites = isFull || this.#areWritesActive || this.#hasUnfinishedWrite;

    raft.tick();
    voids.tick();
    rounds.spacing.tick();
    if (hasWrites || this.#isMonitorActive) this.#isMonitorActive = this.#tickMonitor();
    if (isFull || this.#activeOthers.length > 0) {
      this.#activeOthers = advance(isFull ? this.#otherTicks : this.#activeOthers);
      turns.isFullTurnDue = true;
    }
    if (hasWrites) this.#areWritesActive = advance(this.#writeTicks).length > 0;

    const hasRaftWork = hasWrites || role === "leader" || raft.leader !== leader || raft.hasReady();
    if (turns.isFullTurnDue || hasRaftWork) turns.raftOnly.requestTurn();
    // A full turn starts the store's next batch itself.
    if (!turns.isFullTurnDue && store.writer.mayHaveChanges && !pump.isHeld) store.write();
  }

  /**
   * Advances the components that the next tick would skip. The simulator calls it while no turn is
   * due.
   * @returns the names of those that have a timeout running, which is a defect.
   */
  tickSkipped(): readonly string[] {
    const { turns } = this.#components;
    if (turns.isFullTickDue) return [];

    const hasWrites = this.#areWritesActive || this.#hasUnfinishedWrite;
    const candidates = hasWrites ? this.#otherTicks : [...this.#otherTicks, ...this.#writeTicks];
    const skipped = candidates.filter((tick) => !tick.polls && !this.#activeOthers.includes(tick));
    return advance(skipped).map(({ name }) => name);
  }

  /** Writes do not call `ports.requestTurn`, so they are found by their state. */
  get #hasUnfinishedWrite(): boolean {
    const { ports, raft, writes, rounds, pump, store } = this.#components;
    if (writes.count > 0 || pump.unsavedCount > 0 || store.writer.isWriting) return true;
    return rounds.isWaiting || ports.raftLog.lastIndex() > raft.appliedIndex;
  }

  /** A leader checks its own progress in every tick. */
  #tickMonitor(): boolean {
    const { settings, ports, turns, raft, counters, monitor } = this.#components;
    counters.onTick(turns.lastTickMs, raft.peerCount, settings.timing, ports.log);
    return monitor.tick();
  }

  #tickWrites(): boolean {
    const { writes, slowedClients } = this.#components;
    if (writes.count > 0) slowedClients.sample(writes.backlogs(), "writes");
    return writes.tick();
  }

  #tickAgreement(): boolean {
    const { states, conflicts, histories } = this.#components;
    states.tick();
    conflicts.update();
    return histories.tick();
  }

  #tickReads(): boolean {
    const { slowedClients, reads, counters, rateLimitedLog } = this.#components;
    if (reads.count === 0) return false;

    slowedClients.sample(reads.backlogs(), "reads");
    reads.tick();
    counters.onReadsTick(reads.slowCount, rateLimitedLog);
    return true;
  }

  #checkDiskSpace(): boolean {
    const { raft, admission, membership, settings } = this.#components;
    const hasFilled = admission.diskSpace.tick() === "full";
    const { isFull } = admission.diskSpace;
    this.#fullLeaderTicks = isFull && raft.role === "leader" ? this.#fullLeaderTicks + 1 : 0;

    // A member can also win an election with a full disk. It first waits for the reports of the
    // others, so that leadership does not rotate when all disks are full.
    const isDue = hasFilled || this.#fullLeaderTicks % (2 * settings.timing.electionTicks) === 0;
    if (this.#fullLeaderTicks > 0 && isDue) membership.transfers.handOverFromFullDisk();
    return isFull;
  }
}
