// Opens the connection to one peer and keeps retrying, with backoff and jitter. Both sides check
// the other's identity.
import type { IncomingMessage } from "node:http";
import { WebSocket } from "ws";
import type { MemberId } from "../../base/brand.ts";
import type { Log, Random } from "../../base/ports.ts";
import type { PeerTls } from "../tls/peerTls.ts";
import {
  answerFault,
  handshakeHeaders,
  type PeerIdentity,
  type PeerLane,
  peerPath,
  refusalHeader,
  type StandingOf,
  type TurnedAway,
  turnedAway,
} from "./handshake.ts";

export interface DialTarget {
  readonly self: PeerIdentity;
  readonly peer: MemberId;
  /** At least one host:port with ws, http, wss or https; tried in turn. */
  readonly addresses: readonly string[];
  readonly random: Random;
  readonly log: Log;
  readonly tls: PeerTls | undefined;
  readonly standingOf: StandingOf;
  /** The peer says that this member has no place in the cluster any more. */
  readonly onTurnedAway: (why: TurnedAway) => void;
}

export interface DialOptions {
  readonly lane: PeerLane;
  /** If false, no retry happens until `dial` is called. */
  readonly isWanted: () => boolean;
  readonly onOpen: OnOpen;
}

export interface DialLimits {
  readonly frameBytesMax: number;
  readonly handshakeMsMax: number;
  readonly redialMsMin: number;
  readonly redialMsMax: number;
}

/**
 * Receives an open connection, to be passed to `onLost` later, and the HTTP answer that opened it.
 */
export type OnOpen = (socket: WebSocket, answer: IncomingMessage) => void;

export class PeerDialler {
  readonly #target: DialTarget;
  readonly #limits: DialLimits;
  readonly #options: DialOptions;
  #socket: WebSocket | undefined;
  #redialTimer: NodeJS.Timeout | undefined;
  #failures = 0;
  /** Index of the address to try next, or of the last one that worked. */
  #at = 0;
  /** Last failure of each address since a connection last opened. */
  readonly #reasons = new Map<string, string>();
  #closed = false;

  constructor(target: DialTarget, limits: DialLimits, options: DialOptions) {
    this.#target = target;
    this.#limits = limits;
    this.#options = options;
  }

  /** Does nothing if there is a connection or an attempt. */
  dial(): void {
    if (this.#closed || this.#socket !== undefined) return;
    clearTimeout(this.#redialTimer);
    const { self, peer, addresses, tls, standingOf, onTurnedAway } = this.#target;
    const address = addresses[this.#at % addresses.length] ?? "";
    const socket = new WebSocket(`${address.replace(/^http/, "ws")}${peerPath}`, {
      headers: handshakeHeaders(self, peer, this.#options.lane),
      // Share the time among the addresses: one that never answers must not delay the next.
      handshakeTimeout: Math.ceil(this.#limits.handshakeMsMax / addresses.length),
      maxPayload: this.#limits.frameBytesMax,
      perMessageDeflate: false,
      generateMask: zeroMask,
      ...tls?.callOptions(),
    });
    this.#socket = socket;
    let reason: string | undefined;
    let answer: IncomingMessage | undefined;
    socket.on("upgrade", (response) => {
      answer = response;
      reason = answerFault(response.headers, self, { peer, standingOf });
      if (reason !== undefined) socket.terminate();
    });
    socket.on("unexpected-response", (_request, response) => {
      reason = refusalOf(response);
      socket.terminate();
      const verdict = turnedAway(response, self);
      if (verdict !== undefined) onTurnedAway(verdict);
    });
    const onError = (error: Error): void =>
      this.#onFailure(socket, { address, why: reason ?? error.message });
    socket.on("error", onError);
    socket.on("open", () => {
      socket.off("error", onError);
      this.#failures = 0;
      this.#reasons.clear();
      if (answer !== undefined) this.#options.onOpen(socket, answer);
    });
  }

  /** Call it when an open connection has ended. */
  onLost(socket: WebSocket): void {
    if (socket !== this.#socket) return;
    this.#socket = undefined;
    this.#redialLater();
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#redialTimer);
    this.#socket?.terminate();
  }

  #onFailure(socket: WebSocket, { address, why }: { address: string; why: string }): void {
    if (socket !== this.#socket) return;
    this.#socket = undefined;
    this.#at++;
    if (this.#closed) return;
    const { log, peer } = this.#target;
    const { lane } = this.#options;
    // Log each address once for each reason, not once for each attempt: a peer may be down for
    // days.
    const level = why === this.#reasons.get(address) ? "debug" : "warn";
    log[level]("could not connect to a peer", {
      peer,
      address,
      lane,
      why,
      failures: this.#failures,
    });
    this.#reasons.set(address, why);
    this.#redialLater();
  }

  #redialLater(): void {
    if (this.#closed) return;
    const { redialMsMin, redialMsMax } = this.#limits;
    const delayMs = Math.min(redialMsMax, redialMsMin * 2 ** Math.min(this.#failures, 30));
    this.#failures++;
    const half = Math.floor(delayMs / 2);
    const jitterMs = this.#target.random.integer(half + 1);
    this.#redialTimer = setTimeout(() => {
      if (this.#options.isWanted()) this.dial();
    }, delayMs - jitterMs);
  }
}

// Masks protect proxies from plain text that an attacker chose in a browser; members have neither
// between them. With a zero mask, ws sends the bytes unchanged: 14 instead of 95 µs for 16 KiB.
function zeroMask(mask: Buffer): void {
  mask.fill(0);
}

function refusalOf(response: IncomingMessage): string {
  const why = response.headers[refusalHeader];
  return `refused with ${response.statusCode}: ${typeof why === "string" ? why : "no reason given"}`;
}
