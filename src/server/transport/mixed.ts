// PeerLink for a member with peers in its own process (ports) and in others (sockets).
import type { MessagePort } from "node:worker_threads";
import type { MemberId } from "../../base/brand.ts";
import { type LinkCounters, type PeerLink, peerProtocolVersion } from "../../member/peer/link.ts";
import type { PortLink } from "./port.ts";
import type { SocketLink } from "./socket.ts";

export class MixedLink implements PeerLink {
  readonly #ports: PortLink;
  readonly #sockets: SocketLink;
  /** Peers in other processes. */
  readonly #remote = new Set<MemberId>();

  /** Takes over both links: sets their `onFrame` and closes them. */
  constructor(ports: PortLink, sockets: SocketLink) {
    this.#ports = ports;
    this.#sockets = sockets;
  }

  get onFrame(): PeerLink["onFrame"] {
    return this.#sockets.onFrame;
  }

  // Each link calls the owner directly, without a detour through this class.
  set onFrame(onFrame: PeerLink["onFrame"]) {
    this.#ports.onFrame = onFrame;
    this.#sockets.onFrame = onFrame;
  }

  get counters(): LinkCounters {
    const ports = this.#ports.counters;
    const sockets = this.#sockets.counters;
    return {
      droppedFrames: ports.droppedFrames + sockets.droppedFrames,
      badFrames: ports.badFrames + sockets.badFrames,
    };
  }

  /** Connects a peer in this process through `port`; closes an earlier connection. */
  attach(peer: MemberId, port: MessagePort): void {
    if (this.#remote.delete(peer)) this.#sockets.removePeer(peer);
    this.#ports.attach(peer, port);
  }

  /**
   * Connects a peer in another process at any of `addresses` (ws, http); closes an earlier
   * connection.
   */
  setPeer(peer: MemberId, ...addresses: readonly string[]): void {
    this.#ports.detach(peer);
    this.#remote.add(peer);
    this.#sockets.setPeer(peer, ...addresses);
  }

  /** Removes a peer in another process. */
  remove(peer: MemberId): void {
    if (this.#remote.delete(peer)) this.#sockets.removePeer(peer);
  }

  send(to: MemberId, frame: Uint8Array): void {
    this.#linkTo(to).send(to, frame);
  }

  sendLong(to: MemberId, frame: Uint8Array): void {
    if (this.#remote.has(to)) this.#sockets.sendLong(to, frame);
    else this.#ports.send(to, frame);
  }

  sendBulk(to: MemberId, frame: Uint8Array): boolean {
    return this.#linkTo(to).sendBulk(to, frame);
  }

  bulkConnection(peer: MemberId): number {
    return (this.#remote.has(peer) ? this.#sockets : this.#ports).bulkConnection(peer);
  }

  connected(peer: MemberId): boolean {
    return this.#linkTo(peer).connected(peer);
  }

  versionWith(peer: MemberId): number {
    return this.#remote.has(peer) ? this.#sockets.versionWith(peer) : peerProtocolVersion;
  }

  close(): void {
    this.#ports.close();
    this.#sockets.close();
  }

  #linkTo(peer: MemberId): PeerLink {
    return this.#remote.has(peer) ? this.#sockets : this.#ports;
  }
}
