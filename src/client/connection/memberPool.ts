// A client's connections to members. It chooses the one for the next call, follows the leader,
// notices silence, and says which calls have to leave a connection.
import type { MemberId } from "../../base/brand.ts";
import { quietTimer } from "../platform.ts";
import type { MemberConnection } from "./memberConnection.ts";

/** Checks for silence within `silenceMsMax`. */
const looksPerSilence = 5;
/** Writes fail after this many checks: 8 s by default. Members answer a write within 7 s. */
const writeLooksMax = 4 * looksPerSilence;

export interface MemberPoolHooks {
  /**
   * Probes the member if it is quiet.
   * @returns true if it has just become silent.
   */
  look(connection: MemberConnection): boolean;
  /** @returns true if another connection to the same member is being opened. */
  onSilent(key: string): boolean;
  /** Sends the unanswered reads of a connection by the best one. */
  moveReads(connection: MemberConnection): void;
  /** Fails the remaining calls of a connection, whose member will not answer them. */
  giveUp(connection: MemberConnection): void;
}

export class MemberPool {
  readonly #hooks: MemberPoolHooks;
  readonly #lookEveryMs: number;
  readonly #connections = new Map<string, MemberConnection>();
  readonly #pastLeaders = new Set<MemberId>();
  #leader: MemberId | undefined;
  #term = 0;
  #lookTimer: { stop(): void } | undefined;
  #closed = false;

  constructor(silenceMsMax: number, hooks: MemberPoolHooks) {
    this.#lookEveryMs = Math.max(1, silenceMsMax / looksPerSilence);
    this.#hooks = hooks;
  }

  get leader(): MemberId | undefined {
    return this.#leader;
  }

  get connections(): ReadonlyMap<string, MemberConnection> {
    return this.#connections;
  }

  add(connection: MemberConnection): void {
    this.#connections.set(connection.key, connection);
  }

  /** A newer connection with the same key stays. */
  remove(connection: MemberConnection): void {
    const { key } = connection;
    if (this.#connections.get(key) === connection) this.#connections.delete(key);
  }

  close(): void {
    this.#closed = true;
    this.#lookTimer?.stop();
    for (const connection of [...this.#connections.values()]) connection.close();
  }

  best(): MemberConnection | undefined {
    let best: MemberConnection | undefined;
    let bestRank = -1;
    for (const connection of this.#connections.values()) {
      const rank = this.#rankOf(connection);
      if (rank <= bestRank) continue;
      best = connection;
      bestRank = rank;
    }
    return best;
  }

  /** Prefers responding members to silent ones, then connected ones, then the leader. */
  #rankOf(connection: MemberConnection): number {
    if (connection.isRetired) return 0;
    const isLeader = this.#leader !== undefined && connection.member === this.#leader;
    const ready = isLeader ? 3 : connection.readiness;
    return 1 + ready + (connection.wasOpen ? 4 : 0) + (connection.isSilent ? 0 : 8);
  }

  /** Members learn about an election at different times. The highest term is the latest. */
  onLeader(leader: MemberId, term: number): void {
    if (term < this.#term) return;
    const known = this.#leader;
    if (known !== undefined) this.#pastLeaders.add(known);
    this.#pastLeaders.delete(leader);
    this.#leader = leader;
    this.#term = term;
    const connections = [...this.#connections.values()];
    if (known === leader || !connections.some(({ member }) => member === leader)) return;
    for (const connection of connections) {
      if (connection.member === leader) continue;
      connection.endStreams({ all: false });
      this.#hooks.moveReads(connection);
    }
    this.relieveSilent();
  }

  /** Moves calls and streams from silent members to one that responds, if there is one. */
  relieveSilent(): void {
    const best = this.best();
    if (best === undefined || !best.wasOpen || best.isSilent) return;
    const isLeaderElsewhere = best.member !== undefined && best.member === this.#leader;
    for (const connection of [...this.#connections.values()]) {
      if (connection === best || !connection.isSilent) continue;
      connection.endStreams({ all: true });
      this.#hooks.moveReads(connection);
      // If the silent member is still the leader, it may answer its writes.
      if (!isLeaderElsewhere || connection.member === this.#leader) continue;
      // A silent former leader will not answer writes any more, even if it recovers. Another member may
      // only be busy. Every running member answers a write within this time, at least with an error.
      const hasLed = connection.member !== undefined && this.#pastLeaders.has(connection.member);
      if (!hasLed && connection.quietLooks < writeLooksMax) continue;
      this.#hooks.giveUp(connection);
    }
  }

  /** Checks for silence from now on, for as long as a connection is busy. */
  armLook(): void {
    if (this.#lookTimer !== undefined || this.#closed) return;
    this.#lookTimer = quietTimer(() => this.#look(), this.#lookEveryMs);
  }

  // If this program itself was blocked, it has only missed some checks. No member counts as silent
  // because of that.
  #look(): void {
    this.#lookTimer = undefined;
    let hasNews = false;
    for (const connection of [...this.#connections.values()]) {
      if (connection.isRetired && !connection.isBusy) connection.close();
      else if (this.#hooks.look(connection)) {
        hasNews = true;
        if (this.#hooks.onSilent(connection.key)) connection.retire();
      } else hasNews ||= connection.quietLooks === writeLooksMax;
    }
    if (hasNews) this.relieveSilent();
    if ([...this.#connections.values()].some(({ isBusy, isRetired }) => isBusy || isRetired)) {
      this.armLook();
    }
  }
}
