// Fault injection for a cluster in this process, for tests and demonstrations: crashed threads,
// paused members, lost frames. It never changes the data.

import type { MemberId } from "../base/brand.ts";
import { describe } from "../client/numbers.ts";
import type { Harm } from "../server/inspect/protocol.ts";
import type { Supervisor } from "./supervisor.ts";

/** Longest duration of `pause`. */
export const pauseMsMax = 60_000;

export type PartitionDirection = "both" | "oneWay";

/**
 * Members are identified by name, such as "m1". Every method throws RangeError for an unknown name.
 */
export class Faults {
  readonly #supervisors: readonly Supervisor[];
  /** For each member, the peers that its frames do not reach. */
  readonly #mutedPeers = new Map<MemberId, Set<MemberId>>();
  /** What the threads of paused members wait for; set to 1 to end a pause early. */
  readonly #gates = new Map<MemberId, Int32Array>();

  readonly #pausedUntilMs = new Map<MemberId, number>();

  /** @internal */
  constructor(supervisors: readonly Supervisor[]) {
    this.#supervisors = supervisors;
  }

  /**
   * Crashes the member's thread, even if it is paused. It stays down until `MemberHandle.restart`.
   */
  async kill(name: string): Promise<void> {
    const supervisor = this.#named(name);
    this.#open(supervisor.id);
    await supervisor.kill();
  }

  /**
   * Stops the member's thread completely, as SIGSTOP does to a process: no timers, sockets or
   * frames. Only a disk write or sync that is already under way continues. Further pauses of the
   * same member start afterwards.
   *
   * @param ms from 1 to `pauseMsMax`, counted from the end of the thread's present turn.
   */
  pause(name: string, ms: number): void {
    const supervisor = this.#named(name);
    if (!(ms >= 1 && ms <= pauseMsMax)) {
      throw new RangeError(
        `pause duration must be between 1 and ${pauseMsMax} ms; received ${describe(ms)}`,
      );
    }
    const fromMs = Math.max(performance.now(), this.#pausedUntilMs.get(supervisor.id) ?? 0);
    this.#pausedUntilMs.set(supervisor.id, fromMs + ms);
    const gate = this.#gates.get(supervisor.id) ?? new Int32Array(new SharedArrayBuffer(4));
    this.#gates.set(supervisor.id, gate);
    supervisor.post({ kind: "pause", ms, gate });
  }

  /**
   * Drops all messages between two members until `heal` is called, even across restarts. With
   * "oneWay", drops only those from `from` to `to`. Clients stay connected.
   */
  partition(from: string, to: string, direction: PartitionDirection = "both"): void {
    const [a, b] = [this.#named(from), this.#named(to)];
    if (a === b)
      throw new RangeError(
        `a partition requires two different members; received ${describe(from)} twice`,
      );
    if (direction !== "both" && direction !== "oneWay") {
      throw new RangeError(`direction must be "both" or "oneWay"; received ${describe(direction)}`);
    }
    this.#mute(a, b);
    if (direction === "both") this.#mute(b, a);
  }

  /** Removes all partitions and resumes paused members. Killed members stay down. */
  heal(): void {
    for (const id of [...this.#gates.keys()]) this.#open(id);
    const muted = this.#supervisors.filter(({ id }) => this.#mutedPeers.delete(id));
    for (const supervisor of muted) this.#sendMutedPeers(supervisor);
  }

  /** @deprecated Use `partition`. */
  cut(from: string, to: string, direction: PartitionDirection = "both"): void {
    this.partition(from, to, direction === "both" ? "both" : "oneWay");
  }

  /** @deprecated Use `heal`. */
  mend(): void {
    this.heal();
  }

  /** @internal */
  isPaused({ id }: Supervisor): boolean {
    return performance.now() < (this.#pausedUntilMs.get(id) ?? 0);
  }

  /** @internal */
  inForce(): Harm {
    const idsOf = (matches: (supervisor: Supervisor) => boolean): string[] =>
      this.#supervisors.filter(matches).map(({ id }) => id.toString(16));
    return {
      down: idsOf(({ state }) => state !== "serving"),
      paused: idsOf((supervisor) => this.isPaused(supervisor)),
      cuts: [...this.#mutedPeers].flatMap(([from, peers]) =>
        [...peers].map((to) => ({ from: from.toString(16), to: to.toString(16) })),
      ),
    };
  }

  /** Tells a restarted member which of its links are cut. @internal */
  onBound(supervisor: Supervisor): void {
    if (this.#mutedPeers.has(supervisor.id)) this.#sendMutedPeers(supervisor);
  }

  #mute(from: Supervisor, to: Supervisor): void {
    const peers = this.#mutedPeers.get(from.id) ?? new Set();
    this.#mutedPeers.set(from.id, peers.add(to.id));
    this.#sendMutedPeers(from);
  }

  #sendMutedPeers(supervisor: Supervisor): void {
    const peers = this.#mutedPeers.get(supervisor.id) ?? [];
    supervisor.post({ kind: "mute", peers: [...peers] });
  }

  #open(id: MemberId): void {
    const gate = this.#gates.get(id);
    this.#gates.delete(id);
    this.#pausedUntilMs.delete(id);
    if (gate === undefined) return;
    Atomics.store(gate, 0, 1);
    Atomics.notify(gate, 0);
  }

  #named(name: string): Supervisor {
    const found = this.#supervisors.find((supervisor) => supervisor.name === name);
    if (found !== undefined) return found;
    const names = this.#supervisors.map((supervisor) => supervisor.name).join(", ");
    throw new RangeError(`unknown member ${describe(name)}; expected one of ${names}`);
  }
}
