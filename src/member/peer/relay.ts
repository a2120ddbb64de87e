// A PeerLink that reaches a peer through a third member while the direct link is down.
//
// A route is up while pings on it are answered, which proves both directions. When the direct route
// is down, pings go through every other peer, and the first pong selects the relay. A relay forwards
// only over direct links and has no queue of its own: their backlog limits apply.
//
// Heartbeats replace the pings between a leader and its followers. A reply proves both directions to
// the leader. A heartbeat proves them to the follower, unless the leader also pings repeatedly, which
// it does when it receives no replies.
import type { MemberId } from "../../base/brand.ts";
import type { Clock, Log } from "../../base/ports.ts";
import { defaultFrameLimits, firstMessageKind } from "./frame.ts";
import { type PeerLink, type PeerRoute, peerProtocolVersion, supportsVersion2 } from "./link.ts";
import { Kind } from "./messageCodec.ts";
import {
  decodeRelayFrame,
  type Envelope,
  encodeRelayFrame,
  envelopeBytes,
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
/** A route that heartbeats prove is pinged once in so many timeouts, to measure its round trip. */
const measureTimeouts = 2;
const never = Number.NEGATIVE_INFINITY;

/** The last pong on a route. */
interface Pong {
  readonly tick: number;
  readonly roundTripMs: number | undefined;
}

interface Routes {
  direct: Pong;
  /** Last ticks in which a heartbeat reply, or a heartbeat, proved the direct route. */
  lastHeartbeatReplyTick: number;
  lastHeartbeatTick: number;
  /** Last ticks in which a ping was sent, arrived, and arrived soon after another. */
  pingSentTick: number;
  lastPingReceivedTick: number;
  lastRepeatedPingTick: number;
  /** Last tick in which the direct route was down. */
  lastDirectFailureTick: number;
  /** Set while frames are relayed. */
  relay: (Pong & { readonly via: MemberId }) | undefined;
}

const newRoutes = (tick: number): Routes => ({
  direct: { tick, roundTripMs: undefined },
  lastHeartbeatReplyTick: never,
  lastHeartbeatTick: never,
  pingSentTick: tick,
  lastPingReceivedTick: never,
  lastRepeatedPingTick: never,
  lastDirectFailureTick: 0,
  relay: undefined,
});

export class RelayLink implements PeerLink {
  onFrame: PeerLink["onFrame"];
  readonly sendLong?: (to: MemberId, frame: Uint8Array) => void;
  readonly #link: PeerLink;
  readonly #options: RelayOptions;
  readonly #pingTicks: number;
  #peers = new Map<MemberId, Routes>();
  #tick = 0;

  /** Takes over `link`: sets its `onFrame` and closes it. */
  constructor(link: PeerLink, options: RelayOptions) {
    this.#link = link;
    this.#options = options;
    this.#pingTicks = Math.ceil(options.timeoutTicks / pingsPerTimeout);
    link.onFrame = this.receive;
    if (link.sendLong !== undefined) {
      this.sendLong = (to, frame) => this.#sendVia(this.#relayOf(to), to, frame, true);
    }
  }

  /** Sets the peers that take part in relaying. Frames to others are always sent directly. */
  setPeers(ids: readonly MemberId[]): void {
    this.#peers = new Map(ids.map((id) => [id, this.#peers.get(id) ?? newRoutes(this.#tick)]));
  }

  tick(): void {
    this.#tick++;
    for (const [peer, routes] of this.#peers) {
      if (!this.#isDirectUp(peer)) routes.lastDirectFailureTick = this.#tick;
      this.#checkRelay(peer, routes);
      if (this.#isPingDue(routes)) this.#ping(peer, routes);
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
  readonly receive = (from: MemberId, bytes: Uint8Array): void => {
    const kind = firstMessageKind(bytes);
    if (kind === Kind.heartbeat || kind === Kind.heartbeatReply) this.#onHeartbeat(from, kind);
    const message = kind === undefined ? decodeRelayFrame(bytes) : undefined;
    if (message === undefined) this.onFrame?.(from, bytes);
    else if (!("frame" in message)) this.#onProbe(undefined, from, message);
    else if (message.type === "forward") this.#forward(from, message);
    else this.#deliver(from, message);
  };

  #onHeartbeat(peer: MemberId, kind: number): void {
    const routes = this.#peers.get(peer);
    // Frames that were sent through a relay prove nothing about the direct route.
    if (routes === undefined || routes.relay !== undefined) return;
    if (kind === Kind.heartbeatReply) routes.lastHeartbeatReplyTick = this.#tick;
    else if (!this.#isRecent(routes.lastRepeatedPingTick)) routes.lastHeartbeatTick = this.#tick;
  }

  /** A leader's second ping shows that it has received no reply for two intervals. */
  #onDirectPing(routes: Routes): void {
    const sinceTick = this.#tick - 2 * this.#pingTicks;
    if (routes.lastPingReceivedTick >= sinceTick) {
      routes.lastRepeatedPingTick = this.#tick;
      routes.lastHeartbeatTick = Math.min(routes.lastHeartbeatTick, sinceTick);
    }
    routes.lastPingReceivedTick = this.#tick;
  }

  #isPingDue({ direct, lastHeartbeatReplyTick, lastHeartbeatTick, pingSentTick }: Routes): boolean {
    if (this.#tick - pingSentTick < this.#pingTicks) return false;
    if (this.#tick - Math.max(lastHeartbeatReplyTick, lastHeartbeatTick) >= this.#pingTicks)
      return true;
    const measureTicks = measureTimeouts * this.#options.timeoutTicks;
    return direct.roundTripMs === undefined || this.#tick - direct.tick >= measureTicks;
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
    const routes = this.#peers.get(peer);
    if (type === "ping") {
      if (via === undefined && routes !== undefined) this.#onDirectPing(routes);
      this.#sendVia(via, peer, encodeRelayFrame({ type: "pong", sentMs }), false);
      return;
    }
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
    const { relay, lastDirectFailureTick } = routes;
    if (relay === undefined) return;
    const { log } = this.#options;
    const isRelayUp = this.#isRecent(relay.tick) && this.#canCarry(relay.via);
    if (isRelayUp && this.#isRecent(lastDirectFailureTick)) return;
    routes.relay = undefined;
    if (this.#isDirectUp(peer)) log.info("direct link to peer is restored", { peer });
    else log.warn("peer is no longer reachable through its relay", { peer, via: relay.via });
  }

  #ping(peer: MemberId, routes: Routes): void {
    const { relay } = routes;
    routes.pingSentTick = this.#tick;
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
    if (routes === undefined) return true;
    const provedTick = Math.max(
      routes.direct.tick,
      routes.lastHeartbeatReplyTick,
      routes.lastHeartbeatTick,
    );
    // A peer of version 1 answers no pings.
    return this.#isRecent(provedTick) || !supportsVersion2(this.#link, peer);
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
