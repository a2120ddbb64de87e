// The faults of the links between the members of one process.

import { quietTimer } from "../../client/platform.ts";
import type { LinkConditions } from "../../protocol/linkConditions.ts";
import type { Supervisor } from "../supervisor.ts";

/** One direction of the link between two members. */
export type DirectedLink = readonly [from: Supervisor, to: Supervisor];

interface LinkState {
  isPartitioned?: boolean;
  slow?: LinkConditions;
  flap?: { readonly isDown: boolean; readonly periodMs: number; stop(): void };
}

const regionCount = 3;

export class LinkFaults {
  /** Latency between members in different regions. `heal` keeps it. */
  regionLatencyMs = 0;
  readonly #members: readonly Supervisor[];
  readonly #states = new Map<string, LinkState>();

  constructor(members: readonly Supervisor[]) {
    this.#members = members;
  }

  set(link: DirectedLink, change: LinkState): void {
    this.#states.set(keyOf(link), { ...this.#stateOf(link), ...change });
    this.#send(link[0]);
  }

  isSlow(link: DirectedLink): boolean {
    return this.#stateOf(link).slow !== undefined;
  }

  flap(link: DirectedLink, periodMs: number, isDown = true): void {
    this.#stateOf(link).flap?.stop();
    const { stop } = quietTimer(() => this.flap(link, periodMs, !isDown), periodMs / 2);
    this.set(link, { flap: { isDown, periodMs, stop } });
  }

  heal(): void {
    if (this.#states.size === 0) return;
    for (const { flap } of this.#states.values()) flap?.stop();
    this.#states.clear();
    this.sendAll();
  }

  sendAll(): void {
    for (const member of this.#members) this.#send(member);
  }

  /** The links that currently drop messages. */
  down(): readonly DirectedLink[] {
    return this.#links().filter((link) => {
      const { isPartitioned, flap } = this.#stateOf(link);
      return isPartitioned || flap?.isDown;
    });
  }

  describe(): readonly string[] {
    return this.#links().flatMap(([from, to]) => {
      const text = describeState(this.#stateOf([from, to]));
      const isSymmetric = text === describeState(this.#stateOf([to, from]));
      if (text === "" || (isSymmetric && from.name > to.name)) return [];
      return [`${from.name} ${isSymmetric ? "<->" : "->"} ${to.name}: ${text}`];
    });
  }

  #links(): readonly DirectedLink[] {
    return this.#members.flatMap((from) => this.#members.map((to): DirectedLink => [from, to]));
  }

  #stateOf(link: DirectedLink): LinkState {
    return this.#states.get(keyOf(link)) ?? {};
  }

  #send(member: Supervisor): void {
    member.post({
      kind: "mute",
      peers: this.down().flatMap(([from, to]) => (from === member ? [to.id] : [])),
    });

    const peers = new Map<bigint, LinkConditions>();
    const region = this.#members.indexOf(member) % regionCount;
    for (const [i, peer] of this.#members.entries()) {
      const { slow } = this.#stateOf([member, peer]);
      const isSameRegion = i % regionCount === region;
      const latencyMs = (slow?.latencyMs ?? 0) + (isSameRegion ? 0 : this.regionLatencyMs);
      if (latencyMs || slow?.jitterMs || slow?.bytesPerSecond) {
        peers.set(peer.id, { ...slow, latencyMs });
      }
    }
    member.post({ kind: "slowLinks", peers });
  }
}

const keyOf = ([from, to]: DirectedLink): string => `${from.id} ${to.id}`;

function describeState({ isPartitioned, flap, slow }: LinkState): string {
  const parts = [
    isPartitioned && "partitioned",
    flap && `flapping every ${flap.periodMs} ms`,
    describeDelay(slow),
  ];
  return parts.filter(Boolean).join(", ");
}

export function describeDelay(slow: LinkConditions = {}): string {
  const parts = [
    slow.latencyMs && `latency ${slow.latencyMs} ms`,
    slow.jitterMs && `jitter ${slow.jitterMs} ms`,
    slow.bytesPerSecond && `${slow.bytesPerSecond} bytes/s`,
  ];
  return parts.filter(Boolean).join(", ");
}
