// The two WebSocket connections to one peer. Both members dial a connection that is missing; if
// both succeed, both keep the one that the lower ID dialled. Both read the duplicate until the
// lower ID closes it. A new connection in the same direction replaces the old one. When the main
// connection closes, a member redials immediately.
//
// A connection without traffic in both directions is pinged, and one ping and its pong serve both
// ends. These checks run in the member's tick, and so at most once per --heartbeat-interval.
//
// A connection is closed after three ping intervals without a byte from the peer. A member tries a
// peer's URLs in turn, and backs off from 25 ms to 1 s.

import type { Socket } from "node:net";
import type { WebSocket } from "ws";
import type { MemberId } from "../../base/brand.ts";
import { copyBytes } from "../../base/bytes.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import { TunnelError } from "../../net/tunnelUrl.ts";
import { compactUnfinishedMessages } from "../../net/webSocketParts.ts";
import { type FrameConnection, receiveFrames, sendPing } from "./directFrames.ts";
import type { PeerConnectionKind } from "./handshake.ts";
import { type DialLimits, type DialTarget, PeerDialler } from "./peerDialler.ts";

export interface PeerLimits extends DialLimits {
  /** A connection is closed after this many pings without a byte from the peer. */
  readonly missedHeartbeatsMax: number;
  /**
   * Time for a peer that refuses connections to dial this member before its exit is reported. It
   * does so if only the proxy in front of it has stopped.
   */
  readonly exitReportDelayMs: number;
}

interface PeerEvents {
  /** Receives the frames. */
  readonly link: Pick<PeerLink, "onFrame">;
  onError(error: Error): void;
  onConnected(): void;
  onDisconnected(): void;
  onExited(): void;
}

interface Connection extends FrameConnection {
  /** Its `bytesRead` shows that the peer is alive even before a long frame is complete. */
  readonly stream: Socket;
  /** The stream's count at the last heartbeat, which also clears `hasSent` and `hasReceived`. */
  bytesRead: number;
  missedHeartbeats: number;
}

type OpenedSocket = Pick<Connection, "socket" | "stream" | "isOutgoing">;

interface ConnectionSlot {
  readonly dialler: PeerDialler;
  connection: Connection | undefined;
  /** A duplicate that is only read until it closes, so that no frame is lost. */
  retired: WebSocket | undefined;
  /** Identifies the connection; 0 before the first. */
  number: number;
}

let connectionCount = 0;

export class SocketPeer {
  readonly main: ConnectionSlot;
  readonly bulk: ConnectionSlot;
  readonly #id: MemberId;
  readonly #hasLowerId: boolean;
  readonly #limits: PeerLimits;
  readonly #events: PeerEvents;
  /** Set from the loss of the main connection until the peer reconnects or its exit is reported. */
  #mayHaveExited = false;
  #exitReportTimer: NodeJS.Timeout | undefined;

  constructor(target: DialTarget, limits: PeerLimits, events: PeerEvents) {
    this.#id = target.peer;
    this.#hasLowerId = target.self.id < target.peer;
    this.#limits = limits;
    this.#events = events;
    this.main = this.#newSlot("main", target);
    this.bulk = this.#newSlot("bulk", target);
  }

  /** Whether an incoming connection would lose against the current one. */
  rejectsIncoming(kind: PeerConnectionKind): boolean {
    const { connection } = this[kind];
    if (!this.#hasLowerId || connection?.isOutgoing !== true) return false;
    // If the peer dials because it has restarted, its host resets the old connection now.
    sendPing(connection);
    return true;
  }

  /** Takes ownership of an open connection. */
  adopt(kind: PeerConnectionKind, opened: OpenedSocket): void {
    const connection = {
      ...opened,
      bytesRead: 0,
      missedHeartbeats: 0,
      hasReceived: false,
      hasSent: false,
    };
    const slot = this[kind];
    const older = slot.connection;
    this.#listen(slot, connection);
    if (slot === this.main && !connection.isOutgoing) slot.dialler.checkServerCertificates();

    // The side that dialled has abandoned its older connection.
    if (older?.isOutgoing === connection.isOutgoing) {
      older.socket.terminate();
    } else if (older !== undefined) {
      // Both sides have dialled, and keep the connection that the lower ID opened.
      const keepsNew = connection.isOutgoing === this.#hasLowerId;
      this.#retire(slot, (keepsNew ? older : connection).socket);
      if (!keepsNew) return;
    }

    slot.connection = connection;
    connectionCount++;
    slot.number = connectionCount;
    slot.dialler.onConnected();
    this.#events.onConnected();

    if (slot !== this.main) return;
    this.#cancelExitReport();
    // The side that opened the main connection dials first, which avoids a duplicate.
    if (connection.isOutgoing) this.bulk.dialler.dial();
    else this.bulk.dialler.dialLater();
  }

  /** Pings connections without traffic in both directions, and closes those that stay silent. */
  heartbeat(): void {
    for (const { connection } of [this.main, this.bulk]) {
      if (connection === undefined) continue;

      const { bytesRead } = connection.stream;
      if (bytesRead !== connection.bytesRead) connection.missedHeartbeats = 0;
      connection.bytesRead = bytesRead;

      connection.missedHeartbeats++;
      if (connection.missedHeartbeats > this.#limits.missedHeartbeatsMax) {
        connection.socket.terminate();
      } else if (!connection.hasReceived || !connection.hasSent) {
        // Part of a long frame does not count as received: the peer's pings wait behind that frame,
        // so this member must ping.
        sendPing(connection);
      }

      connection.hasSent = false;
      connection.hasReceived = false;
    }
  }

  /** @param how "close" still delivers the frames that were sent. */
  close(how: "close" | "terminate"): void {
    this.#cancelExitReport();
    for (const slot of [this.main, this.bulk]) {
      slot.dialler.close();
      slot.retired?.terminate();
      slot.connection?.socket[how]();
      slot.retired = undefined;
      slot.connection = undefined;
    }
  }

  #newSlot(kind: PeerConnectionKind, target: DialTarget): ConnectionSlot {
    const dialler = new PeerDialler(target, this.#limits, {
      connectionKind: kind,
      isWanted: () =>
        target.addresses.length > 0 &&
        this[kind].connection === undefined &&
        (kind === "main" || this.main.connection !== undefined),
      onOpen: (socket, { socket: stream }) => {
        this.adopt(kind, { socket, stream, isOutgoing: true });
      },
      onRejected: () => this.#onRejected(),
    });
    return { dialler, connection: undefined, retired: undefined, number: 0 };
  }

  #listen(slot: ConnectionSlot, connection: Connection): void {
    const { socket } = connection;
    const openedMs = performance.now();
    const { link } = this.#events;

    compactUnfinishedMessages(socket, connection.stream);
    receiveFrames(connection, { peer: this.#id, link, frameBytesMax: this.#limits.frameBytesMax });
    socket.on("message", (data: Buffer, isBinary: boolean) => {
      if (!isBinary) {
        socket.terminate();
      } else if (slot.connection === connection || slot.retired === socket) {
        connection.hasReceived = true;
        link.onFrame?.(this.#id, ownedBytes(data));
      }
    });
    socket.on("ping", () => {
      connection.hasReceived = true;
      // ws sends the pong automatically.
      connection.hasSent = true;
    });

    socket.on("error", (error) => this.#events.onError(error));
    // ws does not pass on the errors of its stream.
    connection.stream.on("error", (error) => {
      if (error instanceof TunnelError) this.#events.onError(error);
    });

    socket.on("close", () => {
      if (slot.retired === socket) slot.retired = undefined;
      if (slot.connection !== connection) return;

      slot.connection = undefined;
      this.#events.onDisconnected();
      if (slot === this.main) this.#mayHaveExited = true;

      // A peer that closes every connection immediately must not cause a busy loop.
      const wasStable = performance.now() - openedMs > this.#limits.redialMsMin;
      if (slot === this.main && wasStable) slot.dialler.dial();
      else slot.dialler.dialLater();
    });
  }

  #retire(slot: ConnectionSlot, socket: WebSocket): void {
    slot.retired?.terminate();
    slot.retired = socket;
    // The lower ID is the last to see its own connection open, so both sides have switched by now.
    if (this.#hasLowerId) socket.close();
  }

  #onRejected(): void {
    if (!this.#mayHaveExited) return;

    this.#exitReportTimer ??= setTimeout(() => {
      this.#exitReportTimer = undefined;
      // An open bulk connection suggests that the peer is still running.
      if (this.bulk.connection !== undefined) return;
      this.#mayHaveExited = false;
      this.#events.onExited();
    }, this.#limits.exitReportDelayMs);
  }

  #cancelExitReport(): void {
    this.#mayHaveExited = false;
    clearTimeout(this.#exitReportTimer);
    this.#exitReportTimer = undefined;
  }
}

/** ws may pass a view into a chunk of the socket, which would keep the whole chunk in memory. */
function ownedBytes(data: Buffer): Uint8Array {
  return data.length * 2 < data.buffer.byteLength ? copyBytes(data) : data;
}
