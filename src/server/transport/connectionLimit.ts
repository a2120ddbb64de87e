// Limits the connections of a port that must stay reachable. At the limit, a new connection replaces
// an old one instead of being rejected, so idle connections cannot lock out peers or health checks.

import type { Socket } from "node:net";
import { remoteHostOf } from "../../base/addressOf.ts";

interface Entry {
  readonly address: string | undefined;
  state: "idle" | "busy" | "trusted";
}

export class ConnectionLimit {
  readonly #connectionsMax: number;
  readonly #onFull: (connectionsMax: number) => void;
  /** Oldest first. */
  readonly #open = new Map<Socket, Entry>();

  /** @param onFull called for each connection that is closed because of the limit. */
  constructor(connectionsMax: number, onFull: (connectionsMax: number) => void = () => {}) {
    this.#connectionsMax = connectionsMax;
    this.#onFull = onFull;
  }

  /** Counts the socket until it closes. It is closed itself only if all others are trusted. */
  add(socket: Socket): void {
    const isFull = this.#open.size >= this.#connectionsMax;
    const replaced = isFull ? (this.#evictionCandidate() ?? socket) : undefined;
    this.#open.set(socket, { address: remoteHostOf(socket), state: "idle" });
    socket.once("close", () => this.#open.delete(socket));
    if (replaced === undefined) return;
    this.#open.delete(replaced);
    replaced.destroy();
    this.#onFull(this.#connectionsMax);
  }

  remove(socket: Socket): void {
    this.#open.delete(socket);
  }

  /** A busy connection is replaced after the idle ones of its address, and a trusted one never. */
  mark(socket: Socket, state: "busy" | "trusted"): void {
    const entry = this.#open.get(socket);
    if (entry !== undefined) entry.state = state;
  }

  /** The oldest connection of the address that has most, so that one host displaces only its own. */
  #evictionCandidate(): Socket | undefined {
    const byAddress = new Map<string | undefined, Socket[]>();
    let most: Socket[] = [];
    for (const [socket, { address, state }] of this.#open) {
      if (state === "trusted") continue;
      const sockets = byAddress.get(address) ?? [];
      byAddress.set(address, sockets);
      if (sockets.push(socket) > most.length) most = sockets;
    }
    return most.find((socket) => this.#open.get(socket)?.state === "idle") ?? most[0];
  }
}
