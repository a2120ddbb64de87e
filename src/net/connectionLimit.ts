// Limits the connections of a port that must stay reachable. At the limit, a new connection
// replaces an old one instead of being rejected, so idle connections cannot lock out peers or
// health checks.

import type { Socket } from "node:net";
import { remoteHostOf } from "../base/addressOf.ts";

/** A tunnel is silent from its upgrade until its TLS handshake begins, and then advancing. */
type State = "idle" | "silent" | "advancing" | "busy" | "trusted";

interface Entry {
  readonly socket: Socket;
  readonly address: string;
  /** The callers that a proxy at `address` has named, the nearest first. */
  callers: readonly string[];
  state: State;
}

/**
 * A silent tunnel counts this many times. It is not always replaced first, because every caller is
 * silent for one round trip, so stalled handshakes could then keep all new callers out.
 */
const silentWeight = 4;

export class ConnectionLimit {
  readonly #connectionsMax: number;
  readonly #onFull: (connectionsMax: number) => void;
  /** The open connections, oldest first. */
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

    this.#open.set(socket, {
      socket,
      address: remoteHostOf(socket) ?? "",
      callers: [],
      state: "idle",
    });
    socket.once("close", () => this.#open.delete(socket));

    if (replaced === undefined) return;
    this.#open.delete(replaced);
    replaced.destroy();
    this.#onFull(this.#connectionsMax);
  }

  remove(socket: Socket): void {
    this.#open.delete(socket);
  }

  /** A busy connection is replaced after the others of its address, and a trusted one never. */
  mark(socket: Socket, state: State, callers?: readonly string[]): void {
    const entry = this.#open.get(socket);
    if (entry === undefined) return;
    entry.state = state;
    entry.callers = callers ?? entry.callers;
  }

  /**
   * Selects the address with most connections, so that a host displaces only its own, whichever
   * callers it names. The same rule then applies among those callers, and among the callers that
   * each of them names. An invented address thus only selects among its inventor's connections.
   */
  #evictionCandidate(): Socket | undefined {
    const untrusted = [...this.#open.values()].filter(({ state }) => state !== "trusted");
    let entries = findLargestGroup(untrusted, ({ address }) => address);

    for (let depth = 0; ; depth++) {
      const callerOf = ({ callers }: Entry): string => callers[depth] ?? "";
      const oldest = findOldestOfLargestCaller(entries, callerOf);
      // If all of the host's connections are busy, its oldest one is replaced.
      if (oldest === undefined) return entries[0]?.socket;

      entries = entries.filter((entry) => callerOf(entry) === callerOf(oldest));
      // A proxy always names its caller. Where one connection names none, the others may invent it.
      if (entries.some(({ callers }) => callers.length <= depth + 1)) return oldest.socket;
    }
  }
}

/** Each state of a caller is counted separately, and busy connections are left out. */
function findOldestOfLargestCaller(
  entries: readonly Entry[],
  callerOf: (entry: Entry) => string,
): Entry | undefined {
  const findLargest = (wanted: State): readonly Entry[] => {
    const inState = entries.filter(({ state }) => state === wanted);
    return findLargestGroup(inState, callerOf);
  };
  const silent = findLargest("silent");
  const idle = findLargest("idle");
  const advancing = findLargest("advancing");

  const others = idle.length >= advancing.length ? idle : advancing;
  return silentWeight * silent.length >= others.length ? silent[0] : others[0];
}

/** The group keeps the order of the entries. */
function findLargestGroup(
  entries: readonly Entry[],
  keyOf: (entry: Entry) => string,
): readonly Entry[] {
  const groups = new Map<string, Entry[]>();
  let largest: Entry[] = [];

  for (const entry of entries) {
    const key = keyOf(entry);
    const group = groups.getOrInsert(key, []);
    group.push(entry);
    if (group.length > largest.length) largest = group;
  }
  return largest;
}
