// A PeerLink that reaches a peer through a third member while the direct link is down.
//
// A route is up while pings on it are answered, which proves both directions. When the direct route
// is down, pings go through every other peer, and the first pong selects the relay. A relay forwards
// only over direct links and has no queue of its own: their backlog limits apply.
import type { MemberId } from "../../base/brand.ts";
import type { Clock, Log } from "../../base/ports.ts";
import { defaultFrameLimits } from "./frame.ts";
import { type PeerLink, type PeerRoute, peerProtocolVersion, supportsVersion2 } from "./link.ts";
import {
  decodeRelayFrame,
  type Envelope,
  encodeRelayFrame,
  envelopeBytes,
  isRelayFrame,
  type Probe,
} from "./relayFrames.ts";

export interface RelayOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** A route is down after this many ticks without a pong: one election timeout. */
  readonly timeoutTicks: number;
  /** ID of this member's log. */
  readonly logId: number;
  /** Whether the handshake of a direct connection would accept this peer. */
  readonly accepts: (peer: MemberId, logId: number) => boolean;
}

const pingsPerTimeout = 4;

/** The last pong on a route. */
interface Pong {
  readonly tick: number;
  readonly roundTripMs: number | undefined;
}

interface Routes {
  direct: Pong;
  /** Last tick in which the direct route was down. */
  downTick: number;
  /** Set while frames are relayed. */
  relay: (Pong & { readonly via: MemberId }) | undefined;
}

export class RelayLink implements PeerLink {
  onFrame: PeerLink["onFrame"];
  readonly sendLong?: (to: MemberId, frame: Uint8Array) => void;
  readonly #link: PeerLink;
  readonly #options: RelayOptions;
  #peers = new Map<MemberId, Routes>();
  #tick = 0;

  /** Takes over `link`: sets its `onFrame` and closes it. */
  constructor(link: PeerLink, options: RelayOptions) {
    this.#link = link;
    this.#options = options;
    link.onFrame = (from, bytes) => this.receive(from, bytes);
    if (link.sendLong !== undefined) {
      this.sendLong = (to, frame) => this.#sendVia(this.#relayOf(to), to, frame, true);
    }
  }

  /** Sets the peers that take part in relaying. Frames to others are always sent directly. */
  setPeers(ids: readonly MemberId[]): void {
    const direct = { tick: this.#tick, roundTripMs: undefined };
    this.#peers = new Map(
      ids.map((id) => [id, this.#peers.get(id) ?? { direct, downTick: 0, relay: undefined }]),
    );
  }

  tick(): void {
    const isPingDue = ++this.#tick % Math.ceil(this.#options.timeoutTicks / pingsPerTimeout) === 0;
    for (const [peer, routes] of this.#peers) {
      if (!this.#isDirectUp(peer)) routes.downTick = this.#tick;
      this.#checkRelay(peer, routes);
      if (isPingDue) this.#ping(peer, routes);
    }
  }

  send(to: MemberId, frame: Uint8Array): void {
    this.#sendVia(this.#relayOf(to), to, frame, false);
  }

  sendBulk(to: MemberId, frame: Uint8Array): boolean {
    const via = this.#relayOf(to);
    if (via === undefined) return this.#link.sendBulk(to, frame);
    return this.#link.sendBulk(via, this.#wrap(to, frame, true));
  }

  bulkConnection(peer: MemberId): number | undefined {
    return this.#relayOf(peer) === undefined ? this.#link.bulkConnection?.(peer) : undefined;
  }

  connected(peer: MemberId): boolean {
    return this.#link.connected(peer) || this.#relayOf(peer) !== undefined;
  }

  versionWith(peer: MemberId): number {
    // Without a handshake, only the version that introduced relaying is certain.
    if (this.#relayOf(peer) !== undefined) return 2;
    return this.#link.versionWith?.(peer) ?? peerProtocolVersion;
  }

  route(peer: MemberId): PeerRoute {
    const routes = this.#peers.get(peer);
    if (routes?.relay) return { state: "relayed", roundTripMs: routes.relay.roundTripMs };
    if (!this.#isDirectUp(peer)) return { state: "down", roundTripMs: undefined };
    return { state: "direct", roundTripMs: routes?.direct.roundTripMs };
  }

  close(): void {
    this.#link.close();
  }

  /** Handles a frame of the underlying link. Malformed ones go to the member, which counts them. */
  receive(from: MemberId, bytes: Uint8Array): void {
    const message = isRelayFrame(bytes) ? decodeRelayFrame(bytes) : undefined;
    if (message === undefined) this.onFrame?.(from, bytes);
    else if (!("frame" in message)) this.#onProbe(undefined, from, message);
    else if (message.type === "forward") this.#forward(from, message);
    else this.#deliver(from, message);
  }

  #forward(origin: MemberId, envelope: Envelope): void {
    const { member: to, isLong } = envelope;
    if (to === origin || !this.#peers.has(origin) || !this.#canCarry(to)) return;
    this.#sendDirectly(
      to,
      encodeRelayFrame({ ...envelope, type: "deliver", member: origin }),
      isLong,
    );
  }

  #deliver(via: MemberId, { member: origin, logId, frame }: Envelope): void {
    if (!this.#peers.has(via) || !this.#peers.has(origin)) return;
    if (!this.#options.accepts(origin, logId)) return;
    const message = decodeRelayFrame(frame);
    // An envelope inside an envelope is malformed: there is no second hop.
    if (message === undefined || "frame" in message) this.onFrame?.(origin, frame);
    else this.#onProbe(via, origin, message);
  }

  #onProbe(via: MemberId | undefined, peer: MemberId, { type, sentMs }: Probe): void {
    if (type === "ping") {
      this.#sendVia(via, peer, encodeRelayFrame({ type: "pong", sentMs }), false);
      return;
    }
    const routes = this.#peers.get(peer);
    if (routes === undefined) return;
    const { clock, log } = this.#options;
    const pong = { tick: this.#tick, roundTripMs: Math.max(0, clock.nowMs() - sentMs) };
    if (via === undefined) routes.direct = pong;
    else if (routes.relay?.via === via) routes.relay = { ...pong, via };
    else if (routes.relay === undefined && !this.#isDirectUp(peer)) {
      routes.relay = { ...pong, via };
      log.warn("direct link to peer is down; relaying through another member", { peer, via });
    }
  }

  /** Ends relaying when the relay fails, or the direct route has been up for a whole timeout. */
  #checkRelay(peer: MemberId, routes: Routes): void {
    const { relay, downTick } = routes;
    if (relay === undefined) return;
    const { log } = this.#options;
    const isRelayUp = this.#isRecent(relay.tick) && this.#canCarry(relay.via);
    if (isRelayUp && this.#isRecent(downTick)) return;
    routes.relay = undefined;
    if (this.#isDirectUp(peer)) log.info("direct link to peer is restored", { peer });
    else log.warn("peer is no longer reachable through its relay", { peer, via: relay.via });
  }

  #ping(peer: MemberId, { relay }: Routes): void {
    const sentMs = this.#options.clock.nowMs();
    const ping = (via: MemberId | undefined): void =>
      this.#sendVia(via, peer, encodeRelayFrame({ type: "ping", sentMs }), false);
    if (this.#link.connected(peer) && supportsVersion2(this.#link, peer)) ping(undefined);
    if (relay !== undefined) ping(relay.via);
    else if (!this.#isDirectUp(peer)) {
      for (const via of this.#peers.keys()) if (this.#canCarry(via)) ping(via);
    }
  }

  #isDirectUp(peer: MemberId): boolean {
    if (!this.#link.connected(peer)) return false;
    const routes = this.#peers.get(peer);
    const isPinged = routes !== undefined && supportsVersion2(this.#link, peer);
    return !isPinged || this.#isRecent(routes.direct.tick);
  }

  /** Whether envelopes may be sent directly to this peer. */
  #canCarry(peer: MemberId): boolean {
    return this.#peers.has(peer) && supportsVersion2(this.#link, peer) && this.#isDirectUp(peer);
  }

  #isRecent(tick: number): boolean {
    return this.#tick - tick <= this.#options.timeoutTicks;
  }

  #relayOf(peer: MemberId): MemberId | undefined {
    return this.#peers.get(peer)?.relay?.via;
  }

  #sendVia(via: MemberId | undefined, to: MemberId, frame: Uint8Array, isLong: boolean): void {
    if (via === undefined) this.#sendDirectly(to, frame, isLong);
    else if (frame.length + envelopeBytes <= defaultFrameLimits.frameBytesMax) {
      this.#sendDirectly(via, this.#wrap(to, frame, isLong), isLong);
    }
  }

  #sendDirectly(to: MemberId, frame: Uint8Array, isLong: boolean): void {
    if (isLong && this.#link.sendLong !== undefined) this.#link.sendLong(to, frame);
    else this.#link.send(to, frame);
  }

  #wrap(member: MemberId, frame: Uint8Array, isLong: boolean): Uint8Array {
    return encodeRelayFrame({ type: "forward", isLong, member, logId: this.#options.logId, frame });
  }
}
