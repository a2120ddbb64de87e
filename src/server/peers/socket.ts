// PeerLink over WebSockets. Each pair of members has two connections: one for short messages, and
// one for entries and snapshots, whose megabytes must not delay a heartbeat.

import { type IncomingMessage, STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";
import { WebSocketServer } from "ws";
import { remoteHostOf } from "../../base/addressOf.ts";
import type { MemberId } from "../../base/brand.ts";
import type { Log, Random } from "../../base/ports.ts";
import { RateLimitedLog } from "../../base/rateLimitedLog.ts";
import { systemClock } from "../../base/system.ts";
import { defaultFrameLimits } from "../../member/peer/frame.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import { queuedBytes } from "../../net/directIo.ts";
import type { PeerTls } from "../tls/peerTls.ts";
import { type FrameConnection, sendFrame } from "./directFrames.ts";
import {
  checkHandshake,
  type DecidePeerStatus,
  duplicateConnection,
  isRoutine,
  type PeerIdentity,
  rejectionHeader,
  responseHeaders,
  senderIn,
} from "./handshake.ts";
import { RejectionLog } from "./rejectionLog.ts";
import { type PeerLimits, SocketPeer } from "./socketPeer.ts";

export interface SocketLinkLimits extends PeerLimits {
  /**
   * No frame is sent while more than this is unsent, so the backlog is at most this and one frame.
   */
  readonly backlogBytesMax: number;
  /** The same limit for long frames. It exceeds what Raft has in flight to one peer. */
  readonly longBacklogBytesMax: number;
  /** The same limit for bulk frames, which share a connection with the long ones. */
  readonly bulkBacklogBytesMax: number;
  /** A peer that sends a larger frame is disconnected. */
  readonly frameBytesMax: number;

  readonly handshakeMsMax: number;
  /**
   * The pause before redialling doubles from the minimum to the maximum. Up to half of it is
   * subtracted at random.
   */
  readonly redialMsMin: number;
  readonly redialMsMax: number;
  /** An idle connection is pinged at this interval. */
  readonly heartbeatMs: number;
}

export const defaultSocketLinkLimits: SocketLinkLimits = {
  backlogBytesMax: 16 * 1_048_576,
  longBacklogBytesMax: 64 * 1_048_576,
  bulkBacklogBytesMax: 2 * 1_048_576,
  frameBytesMax: defaultFrameLimits.frameBytesMax,
  handshakeMsMax: 5_000,
  redialMsMin: 25,
  redialMsMax: 5_000,
  heartbeatMs: 1_000,
  missedHeartbeatsMax: 3,
  exitReportDelayMs: 80,
};

export interface SocketLinkOptions {
  readonly self: PeerIdentity;
  readonly random: Random;
  readonly log: Log;
  readonly limits?: Partial<SocketLinkLimits>;
  /** Returns the current memory budget for a connection's backlog, which may lower its limit. */
  readonly budgetBytes?: () => number;
  /** The TLS settings for peers with https addresses. */
  readonly tls?: PeerTls;
  /** Whether `init` or `join` has set up this member. It selects the hints in the log. */
  readonly isEnrolled?: boolean;
  /** Whether a peer has just been added, so that a refused connection needs no warning yet. */
  readonly isStarting?: (peer: MemberId) => boolean;
  /** Decides on a peer's handshake. By default, the peers given to `setPeer` are members. */
  readonly peerStatus?: DecidePeerStatus;
}

export class SocketLink implements PeerLink {
  readonly separatesLongFrames = true;
  onFrame: ((from: MemberId, frame: Uint8Array) => void) | undefined;
  /** Called when a connection has opened, before its first frame. */
  onConnected: ((peer: MemberId) => void) | undefined;
  /** Called when a connection has closed, so that frames may have been lost. */
  onDisconnected: ((peer: MemberId) => void) | undefined;
  /** Called when the connections have closed and the peer refuses new ones. */
  onExited: ((peer: MemberId) => void) | undefined;

  readonly #options: SocketLinkOptions;
  readonly #limits: SocketLinkLimits;
  readonly #peers = new Map<MemberId, SocketPeer>();
  readonly #server: WebSocketServer;
  #heartbeatDueMs = 0;
  #closed = false;
  readonly #peerStatus: DecidePeerStatus;
  readonly #rejections: RejectionLog;
  readonly #errors: RateLimitedLog;

  constructor(options: SocketLinkOptions) {
    this.#options = options;
    this.#rejections = new RejectionLog(options.log, systemClock, options.isEnrolled);
    this.#errors = new RateLimitedLog(options.log, systemClock);
    this.#peerStatus = options.peerStatus ?? ((id) => (this.#peers.has(id) ? "member" : "unknown"));
    this.#limits = { ...defaultSocketLinkLimits, ...options.limits };

    this.#server = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: this.#limits.frameBytesMax,
    });
    this.#server.on("headers", (lines, request) => {
      lines.push(...responseHeaders(options.self, request.headers));
    });
  }

  /**
   * Adds a member, or changes its addresses.
   *
   * @param addresses URLs with ws, http, wss or https, dialled in turn. Without any, the peer
   * must open the connections.
   */
  setPeer(id: MemberId, ...addresses: readonly string[]): void {
    this.removePeer(id);

    const target = { ...this.#options, peer: id, addresses, peerStatus: this.#peerStatus };
    const peer = new SocketPeer(target, this.#limits, {
      link: this,
      onError: ({ message: reason }) => {
        this.#errors.warn(`${id} ${reason}`, "peer connection failed", { peer: id, why: reason });
      },
      onConnected: () => this.onConnected?.(id),
      onDisconnected: () => this.onDisconnected?.(id),
      onExited: () => this.onExited?.(id),
    });

    this.#peers.set(id, peer);
    peer.main.dialler.dial();
  }

  /** Disconnects a member and rejects it from now on. */
  removePeer(id: MemberId): void {
    // Close gracefully: the last frames may inform the peer of its removal.
    this.#peers.get(id)?.close(this.#closed ? "terminate" : "close");
    this.#peers.delete(id);
  }

  /** Pings idle connections and closes silent ones, once per heartbeat. Call it regularly. */
  tick(nowMs: number): void {
    if (nowMs < this.#heartbeatDueMs) return;

    const { heartbeatMs } = this.#limits;
    // Keep the rate although ticks are late, but leave time for the pong.
    this.#heartbeatDueMs = Math.max(this.#heartbeatDueMs + heartbeatMs, nowMs + 0.9 * heartbeatMs);
    for (const peer of this.#peers.values()) peer.heartbeat();
  }

  /** Handles an HTTP server's `upgrade` event. */
  accept(request: IncomingMessage, stream: Duplex, head: Buffer): void {
    const { self } = this.#options;
    // The listener has verified the certificate of every caller that uses TLS.
    if ("encrypted" in request.socket) {
      self.formerCluster?.onHandshake(self, request.headers);
    }

    const verdict = checkHandshake(request, self, this.#peerStatus);
    const peer = verdict.kind === "accepted" ? this.#peers.get(verdict.from) : undefined;

    if (verdict.kind === "refused") {
      const remoteAddress = remoteHostOf(request.socket) ?? "unknown";
      const sender = senderIn(request.headers) || remoteAddress;
      this.#rejections.note(
        { sender, reason: verdict.reason, remoteAddress },
        isRoutine(verdict.reason),
      );
      reject(stream, verdict, responseHeaders(self, request.headers));
    } else if (peer === undefined || this.#closed) {
      stream.destroy();
    } else if (peer.rejectsIncoming(verdict.connectionKind)) {
      reject(
        stream,
        { status: 403, reason: duplicateConnection },
        responseHeaders(self, request.headers),
      );
    } else {
      this.#rejections.forget(senderIn(request.headers));
      this.#server.handleUpgrade(request, stream, head, (socket) =>
        peer.adopt(verdict.connectionKind, {
          socket,
          stream: request.socket,
          isOutgoing: false,
        }),
      );
    }
  }

  send(to: MemberId, frame: Uint8Array, isLong = false): boolean {
    const peer = this.#peers.get(to);
    const connection = (isLong ? peer?.bulk.connection : undefined) ?? peer?.main.connection;
    const { backlogBytesMax, longBacklogBytesMax } = this.#limits;
    const budgetBytes = (connection && this.#options.budgetBytes?.()) ?? Number.POSITIVE_INFINITY;
    const bytesMax = Math.min(budgetBytes, isLong ? longBacklogBytesMax : backlogBytesMax);

    const isSent = canSend(connection, bytesMax);
    if (isSent) sendFrame(connection, frame, isLong);
    return isSent;
  }

  sendBulk(to: MemberId, frame: Uint8Array): boolean {
    const connection = this.#peers.get(to)?.bulk.connection;
    if (!canSend(connection, this.#limits.bulkBacklogBytesMax)) return false;
    sendFrame(connection, frame, false);
    return true;
  }

  bulkConnection(peer: MemberId): number {
    return this.#peers.get(peer)?.bulk.number ?? 0;
  }

  receivedLongBytes(peer: MemberId): number {
    return this.#peers.get(peer)?.bulk.connection?.stream.bytesRead ?? 0;
  }

  connected(peer: MemberId): boolean {
    return this.#peers.get(peer)?.main.connection !== undefined;
  }

  close(): void {
    this.#closed = true;
    for (const id of [...this.#peers.keys()]) this.removePeer(id);
    this.#server.close();
  }
}

/** @returns false if there is no connection, or its backlog exceeds the limit. */
function canSend(
  connection: FrameConnection | undefined,
  backlogBytesMax: number,
): connection is FrameConnection {
  return connection !== undefined && queuedBytes(connection.stream) <= backlogBytesMax;
}

/** Rejects an upgrade request with a reason. */
export function reject(
  stream: Duplex,
  { status, reason }: { readonly status: number; readonly reason: string },
  lines: readonly string[] = [],
): void {
  stream.on("error", () => stream.destroy());
  stream.once("finish", () => stream.destroy());

  const headers = [`${rejectionHeader}: ${reason}`, ...lines].join("\r\n");
  stream.end(
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\nContent-Length: 0\r\n` +
      `${headers}\r\n\r\n`,
  );
}
