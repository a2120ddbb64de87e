// PeerLink over MessagePorts: one port for each peer in the same process.
//
// A port's queue has no bound and cannot be inspected, so the receiver acknowledges what it
// consumed: it sends back the total number of bytes since the port was attached. Sent but
// unacknowledged bytes are the backlog. If a peer is stuck or dead the backlog fills up, and
// further frames are dropped.

import type { MessagePort } from "node:worker_threads";
import type { MemberId } from "../../base/brand.ts";
import { isUint8Array } from "../../base/builtins.ts";
import { copyBytes } from "../../base/bytes.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import { postBytes } from "../../protocol/batch/postBytes.ts";
import type { PeerRoute } from "../../protocol/inspect/peerRoute.ts";
import type { LinkConditions } from "../../protocol/linkConditions.ts";
import { SlowLink } from "./slowLink.ts";

export interface PortLinkLimits {
  /**
   * No frame is sent while more than this is unacknowledged, so the backlog is at most this and one
   * frame.
   */
  readonly backlogBytesMax: number;
  /** The same limit for bulk frames. */
  readonly bulkBacklogBytesMax: number;
}

const defaultPortLinkLimits: PortLinkLimits = {
  backlogBytesMax: 16 * 1_048_576,
  bulkBacklogBytesMax: 8 * 1_048_576,
};

/** This is added to each frame's size, so that many small frames reach the limit as well. */
export const frameOverheadBytes = 256;

export class PortLink implements PeerLink {
  onFrame: ((from: MemberId, frame: Uint8Array) => void) | undefined;
  onExited: ((peer: MemberId) => void) | undefined;

  readonly #limits: PortLinkLimits;
  readonly #budgetBytes: () => number;
  readonly #ports = new Map<MemberId, PeerPort>();
  /** Peers to which frames are dropped: an injected fault. */
  #muted: ReadonlySet<MemberId> = new Set();
  #slowLinks: ReadonlyMap<bigint, LinkConditions> = new Map();

  #attachedCount = 0;

  /** @param budgetBytes lowers `backlogBytesMax`, to no less than bulk frames may use. */
  constructor(limits: Partial<PortLinkLimits> = {}, budgetBytes = (): number => Infinity) {
    this.#budgetBytes = budgetBytes;
    this.#limits = { ...defaultPortLinkLimits, ...limits };
  }

  /** Sets the port of a peer and closes the earlier one, which then delivers nothing. */
  attach(peer: MemberId, port: MessagePort): void {
    this.detach(peer);
    this.#attachedCount++;
    const peerPort = new PeerPort(port, { number: this.#attachedCount, limits: this.#limits });
    this.#ports.set(peer, peerPort);
    peerPort.slow(this.#slowLinks.get(peer));

    port.on("message", (message: unknown) => this.#onMessage(peer, peerPort, message));
    port.on("close", () => {
      if (this.#ports.get(peer) !== peerPort) return;
      this.#ports.delete(peer);
      // Nothing crosses an injected partition, not even an exit notification.
      if (!this.#muted.has(peer)) this.onExited?.(peer);
    });
  }

  /** Closes the port of a peer, if there is one. */
  detach(peer: MemberId): void {
    const peerPort = this.#ports.get(peer);
    this.#ports.delete(peer);
    peerPort?.close();
  }

  /** Drops frames to these peers, and to no others, from now on. */
  mute(peers: ReadonlySet<MemberId>): void {
    this.#muted = peers;
  }

  /** Delays frames to these peers, and to no others, from now on. */
  slow(peers: ReadonlyMap<bigint, LinkConditions>): void {
    this.#slowLinks = peers;
    for (const [peer, port] of this.#ports) port.slow(peers.get(peer));
  }

  send(to: MemberId, frame: Uint8Array): boolean {
    const peerPort = this.#muted.has(to) ? undefined : this.#ports.get(to);
    return peerPort?.send(frame, this.#budgetBytes()) ?? false;
  }

  sendBulk(to: MemberId, frame: Uint8Array): boolean {
    const peerPort = this.#muted.has(to) ? undefined : this.#ports.get(to);
    return peerPort?.sendBulk(frame) ?? false;
  }

  bulkConnection(peer: MemberId): number {
    return this.#ports.get(peer)?.number ?? 0;
  }

  connected(peer: MemberId): boolean {
    return this.#ports.has(peer);
  }

  route(peer: MemberId): PeerRoute {
    const isUp = this.#ports.has(peer) && !this.#muted.has(peer);
    if (!isUp) return { state: "down", roundTripMs: undefined };
    return { state: "direct", roundTripMs: this.#ports.get(peer)?.roundTripMs };
  }

  close(): void {
    for (const peer of [...this.#ports.keys()]) this.detach(peer);
  }

  #onMessage(peer: MemberId, peerPort: PeerPort, message: unknown): void {
    if (typeof message === "number") {
      peerPort.onAcknowledged(message);
    } else if (isUint8Array(message)) {
      peerPort.onConsumed(message);
      this.onFrame?.(peer, message);
    } else if (message === "ping") {
      peerPort.postProbe("pong");
    } else if (message === "pong") {
      peerPort.onPong();
    }
  }
}

const costBytes = (frame: Uint8Array): number => frame.length + frameOverheadBytes;

/** One port with its flow control. All totals count from when it was attached. */
class PeerPort {
  /** Ports are numbered from 1, in the order in which they are attached. */
  readonly number: number;
  /** The round trip is measured only while the link has an injected delay. */
  roundTripMs: number | undefined;
  #pingSentMs: number | undefined;

  readonly #port: MessagePort;
  readonly #limits: PortLinkLimits;
  readonly #acknowledgeEveryBytes: number;
  #slowLink: SlowLink | undefined;

  #sentBytes = 0;
  #acknowledgedBytes = 0;
  #consumedBytes = 0;
  #reportedBytes = 0;

  constructor(
    port: MessagePort,
    { number, limits }: { readonly number: number; readonly limits: PortLinkLimits },
  ) {
    this.number = number;
    this.#port = port;
    this.#limits = limits;
    const { backlogBytesMax, bulkBacklogBytesMax } = limits;
    this.#acknowledgeEveryBytes = Math.min(backlogBytesMax, bulkBacklogBytesMax) / 4;
  }

  /** @returns false if the backlog is full: the frame is dropped. */
  send(frame: Uint8Array, budgetBytes: number): boolean {
    const bytesMax = Math.max(budgetBytes, this.#limits.bulkBacklogBytesMax);
    return this.#sendWithin(Math.min(bytesMax, this.#limits.backlogBytesMax), frame);
  }

  /** @returns false if the backlog is too full for a bulk frame. */
  sendBulk(frame: Uint8Array): boolean {
    return this.#sendWithin(this.#limits.bulkBacklogBytesMax, frame, copyBytes);
  }

  /** @param toTransferable returns the frame in memory that may move to another thread. */
  #sendWithin(
    backlogBytesMax: number,
    frame: Uint8Array,
    toTransferable = (bytes: Uint8Array): Uint8Array => bytes,
  ): boolean {
    if (this.#sentBytes - this.#acknowledgedBytes > backlogBytesMax) return false;

    this.#sentBytes += costBytes(frame);
    if (this.#slowLink === undefined) postBytes(this.#port, toTransferable(frame));
    else this.#postLater(this.#slowLink, copyBytes(frame));
    return true;
  }

  /** Delayed frames count towards the backlog, which limits their memory. */
  #postLater(link: SlowLink, frame: Uint8Array): void {
    link.send(frame.length, () => postBytes(this.#port, frame));

    if (this.#pingSentMs !== undefined) return;
    this.#pingSentMs = performance.now();
    this.postProbe("ping");
  }

  postProbe(probe: "ping" | "pong"): void {
    if (this.#slowLink === undefined) this.#port.postMessage(probe);
    else this.#slowLink.send(0, () => this.#port.postMessage(probe));
  }

  onPong(): void {
    if (this.#slowLink !== undefined && this.#pingSentMs !== undefined) {
      this.roundTripMs = performance.now() - this.#pingSentMs;
    }
    this.#pingSentMs = undefined;
  }

  slow(conditions: LinkConditions | undefined): void {
    if (JSON.stringify(conditions) === JSON.stringify(this.#slowLink?.conditions)) return;
    this.#slowLink?.flush();
    this.#slowLink = conditions && new SlowLink(conditions);
    this.roundTripMs = undefined;
  }

  onAcknowledged(totalBytes: number): void {
    const plausible = totalBytes > this.#acknowledgedBytes && totalBytes <= this.#sentBytes;
    if (plausible) this.#acknowledgedBytes = totalBytes;
  }

  onConsumed(frame: Uint8Array): void {
    this.#consumedBytes += costBytes(frame);
    if (this.#consumedBytes - this.#reportedBytes < this.#acknowledgeEveryBytes) return;
    this.#reportedBytes = this.#consumedBytes;
    this.#port.postMessage(this.#consumedBytes);
  }

  close(): void {
    this.#port.close();
    this.slow(undefined);
  }
}
