// PeerLink over WebSockets. Each pair of members has two connections, which the lower id opens: one
// for raft messages, and one for bulk frames, whose megabytes must not delay a heartbeat.
import { type IncomingMessage, STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { type WebSocket, WebSocketServer } from "ws";
import type { MemberId } from "../../base/brand.ts";
import { copyBytes } from "../../base/bytes.ts";
import type { Log, Random } from "../../base/ports.ts";
import { RateLimitedLog } from "../../base/rateLimitedLog.ts";
import { defaultFrameLimits } from "../../member/peer/frame.ts";
import type { LinkCounters, PeerLink } from "../../member/peer/link.ts";
import type { PeerTls } from "../tls/peerTls.ts";
import {
  answerLines,
  checkHandshake,
  dials,
  knockAnswer,
  type PeerIdentity,
  type PeerLane,
  refusalHeader,
  type StandingOf,
  senderIn,
  type TurnedAway,
  versionWith,
} from "./handshake.ts";
import { PeerDialler } from "./peerDialler.ts";
import { Prober } from "./prober.ts";
import { RejectionLog } from "./rejectionLog.ts";
import { steadyClock } from "./steadyClock.ts";

export interface SocketLinkLimits {
  /**
   * No frame is sent while more than this is unsent, so the backlog is at most this and one frame.
   */
  readonly backlogBytesMax: number;
  /** The same for long frames; above what raft has in flight to one peer. */
  readonly longBacklogBytesMax: number;
  /** The same for bulk frames, which share a connection with the long ones. */
  readonly bulkBacklogBytesMax: number;
  /** A peer that sends a larger frame is disconnected. */
  readonly frameBytesMax: number;
  readonly handshakeMsMax: number;
  /** Pause before redialling: doubles from min to max; up to half of it is subtracted at random. */
  readonly redialMsMin: number;
  readonly redialMsMax: number;
  /**
   * Each peer is pinged at this interval, and disconnected after `silentBeatsMax` intervals without
   * a byte from it.
   */
  readonly heartbeatMs: number;
  readonly silentBeatsMax: number;
}

export const defaultSocketLinkLimits: SocketLinkLimits = {
  backlogBytesMax: 16 * 1_048_576,
  longBacklogBytesMax: 64 * 1_048_576,
  bulkBacklogBytesMax: 2 * 1_048_576,
  frameBytesMax: defaultFrameLimits.frameBytesMax,
  handshakeMsMax: 5_000,
  redialMsMin: 50,
  redialMsMax: 5_000,
  heartbeatMs: 1_000,
  silentBeatsMax: 3,
};

export interface SocketLinkOptions {
  readonly self: PeerIdentity;
  readonly random: Random;
  readonly log: Log;
  readonly limits?: Partial<SocketLinkLimits>;
  /** For peers with https addresses. */
  readonly tls?: PeerTls;
  /**
   * What this member knows about another one. Missing: the peers set with `setPeer` are members.
   */
  readonly standingOf?: StandingOf;
  /** A peer says that this member has no place in the cluster any more. */
  readonly onTurnedAway?: (why: TurnedAway, peer: MemberId) => void;
}

/** - */
interface Peer {
  readonly id: MemberId;
  readonly main: Lane;
  readonly bulk: Lane;
  /** Only for peers that dial this member. */
  readonly knocker: Prober | undefined;
  /** Protocol version, agreed when the main connection opened; 0 before. */
  version: number;
}

interface Lane {
  readonly name: PeerLane;
  /** Only for peers that this member dials. */
  readonly dialler: PeerDialler | undefined;
  socket: WebSocket | undefined;
  /** Number of the connection; 0 before the first. */
  number: number;
  /** Its `bytesRead` shows that the peer is alive even before a long frame is complete. */
  stream: Pick<Socket, "bytesRead"> | undefined;
  bytesRead: number;
  silentBeats: number;
}

/** A connection that was just opened. */
interface Opened {
  readonly peer: Peer;
  readonly lane: Lane;
  /** Always defined in practice: the handshake refuses a peer without a common version. */
  readonly version: number | undefined;
  readonly stream: Socket;
}

export class SocketLink implements PeerLink {
  onFrame: ((from: MemberId, frame: Uint8Array) => void) | undefined;
  readonly #options: SocketLinkOptions;
  readonly #limits: SocketLinkLimits;
  readonly #peers = new Map<MemberId, Peer>();
  readonly #server: WebSocketServer;
  readonly #heartbeat: NodeJS.Timeout;
  #closed = false;
  readonly #standingOf: StandingOf;
  readonly #refusals: RejectionLog;
  readonly #errors: RateLimitedLog;
  #openedCount = 0;
  #droppedFrames = 0;
  #badFrames = 0;
  #refusedHandshakes = 0;

  constructor(options: SocketLinkOptions) {
    this.#options = options;
    this.#refusals = new RejectionLog(options.log);
    this.#errors = new RateLimitedLog(options.log, steadyClock);
    this.#standingOf =
      options.standingOf ?? ((id) => (this.#peers.has(id) ? "member" : "stranger"));
    this.#limits = { ...defaultSocketLinkLimits, ...options.limits };
    this.#server = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: this.#limits.frameBytesMax,
    });
    this.#server.on("headers", (lines, request) => {
      lines.push(...answerLines(options.self, request.headers));
    });
    this.#heartbeat = setInterval(() => this.#beat(), this.#limits.heartbeatMs);
  }

  get counters(): LinkCounters & { readonly refusedHandshakes: number } {
    return {
      droppedFrames: this.#droppedFrames,
      badFrames: this.#badFrames,
      refusedHandshakes: this.#refusedHandshakes,
    };
  }

  /**
   * Adds a member, or changes its addresses.
   *
   * @param addresses at least one host:port with ws, http, wss or https; dialled in turn.
   */
  setPeer(id: MemberId, ...addresses: readonly string[]): void {
    this.removePeer(id);
    const { self, random, log, tls, onTurnedAway } = this.#options;
    const target = {
      self,
      peer: id,
      addresses,
      random,
      log,
      tls,
      standingOf: this.#standingOf,
      onTurnedAway: (why: TurnedAway) => onTurnedAway?.(why, id),
    };
    const isDialler = dials(self.id, id);
    const lane = (name: PeerLane): Lane => ({
      name,
      socket: undefined,
      number: 0,
      stream: undefined,
      bytesRead: 0,
      silentBeats: 0,
      dialler: isDialler
        ? new PeerDialler(target, this.#limits, {
            lane: name,
            isWanted: () => name === "main" || peer.main.socket !== undefined,
            onOpen: (socket, answer) => {
              const version = versionWith(answer.headers, self);
              this.#adopt({ peer, lane: peer[name], version, stream: answer.socket }, socket);
            },
          })
        : undefined,
    });
    const peer: Peer = {
      id,
      main: lane("main"),
      bulk: lane("bulk"),
      version: 0,
      knocker: isDialler ? undefined : new Prober(target, () => peer.main.socket !== undefined),
    };
    this.#peers.set(id, peer);
    peer.main.dialler?.dial();
  }

  /** Disconnects a member and refuses it from now on. */
  removePeer(id: MemberId): void {
    const peer = this.#peers.get(id);
    this.#peers.delete(id);
    if (peer === undefined) return;
    peer.knocker?.close();
    for (const lane of [peer.main, peer.bulk]) {
      const { socket } = lane;
      lane.socket = undefined;
      lane.dialler?.close();
      // Close gracefully: the last frames may tell the peer why it is disconnected.
      if (this.#closed) socket?.terminate();
      else socket?.close();
    }
  }

  /** Handles an HTTP server's `upgrade` event. */
  accept(request: IncomingMessage, stream: Duplex, head: Buffer): void {
    const { self } = this.#options;
    const verdict = checkHandshake(request, self, this.#standingOf);
    const peer = verdict.kind === "accepted" ? this.#peers.get(verdict.from) : undefined;
    if (verdict.kind === "refused") {
      this.#refusedHandshakes++;
      const who = senderIn(request.headers) || `${request.socket.remoteAddress}`;
      this.#refusals.note({ who, why: verdict.why }, verdict.why === knockAnswer);
      refuse(stream, verdict, answerLines(self, request.headers));
    } else if (peer === undefined || this.#closed) {
      stream.destroy();
    } else {
      const { version } = verdict;
      this.#refusals.forget(senderIn(request.headers));
      this.#server.handleUpgrade(request, stream, head, (socket) =>
        this.#adopt({ peer, lane: peer[verdict.lane], version, stream: request.socket }, socket),
      );
    }
  }

  send(to: MemberId, frame: Uint8Array): void {
    const socket = this.#peers.get(to)?.main.socket;
    if (socket === undefined || socket.bufferedAmount > this.#limits.backlogBytesMax) {
      this.#droppedFrames++;
    } else socket.send(frame, sendOptions);
  }

  sendLong(to: MemberId, frame: Uint8Array): void {
    const peer = this.#peers.get(to);
    const socket = peer?.bulk.socket ?? peer?.main.socket;
    if (socket === undefined || socket.bufferedAmount > this.#limits.longBacklogBytesMax) {
      this.#droppedFrames++;
    } else socket.send(frame, sendOptions);
  }

  sendBulk(to: MemberId, frame: Uint8Array): boolean {
    const socket = this.#peers.get(to)?.bulk.socket;
    if (socket === undefined) return false;
    if (socket.bufferedAmount > this.#limits.bulkBacklogBytesMax) return false;
    socket.send(frame, sendOptions);
    return true;
  }

  bulkConnection(peer: MemberId): number {
    return this.#peers.get(peer)?.bulk.number ?? 0;
  }

  connected(peer: MemberId): boolean {
    return this.#peers.get(peer)?.main.socket !== undefined;
  }

  /** Protocol version in use with this peer; 0 before the first connection. */
  versionWith(peer: MemberId): number {
    return this.#peers.get(peer)?.version ?? 0;
  }

  close(): void {
    this.#closed = true;
    clearInterval(this.#heartbeat);
    for (const id of [...this.#peers.keys()]) this.removePeer(id);
    this.#server.close();
  }

  /**
   * Starts to use an open connection. An older one to the same peer is half-open or abandoned by
   * it.
   */
  #adopt({ peer, lane, version = 0, stream }: Opened, socket: WebSocket): void {
    if (this.#peers.get(peer.id) !== peer) {
      socket.terminate();
      return;
    }
    const older = lane.socket;
    lane.socket = socket;
    lane.number = ++this.#openedCount;
    lane.stream = stream;
    lane.silentBeats = 0;
    older?.terminate();
    if (lane.name === "main") {
      peer.version = version;
      peer.bulk.dialler?.dial();
    }
    socket.on("message", (data: Buffer, isBinary: boolean) => {
      if (lane.socket === socket) this.#onMessage(peer, { socket, data, isBinary });
    });
    socket.on("error", (error: Error) => this.#onError(peer, error));
    socket.on("close", () => {
      if (lane.socket === socket) lane.socket = undefined;
      lane.dialler?.onLost(socket);
    });
  }

  #onMessage(
    peer: Peer,
    { socket, data, isBinary }: { socket: WebSocket; data: Buffer; isBinary: boolean },
  ): void {
    if (isBinary) this.onFrame?.(peer.id, ownedBytes(data));
    else {
      this.#badFrames++;
      socket.terminate();
    }
  }

  #onError(peer: Peer, error: Error): void {
    this.#badFrames++;
    const { message: why } = error;
    this.#errors.warn(`${peer.id} ${why}`, "peer connection failed", { peer: peer.id, why });
  }

  #beat(): void {
    for (const { main, bulk } of this.#peers.values()) {
      for (const lane of [main, bulk]) {
        const bytesRead = lane.stream?.bytesRead ?? 0;
        if (bytesRead !== lane.bytesRead) lane.silentBeats = 0;
        lane.bytesRead = bytesRead;
        if (lane.silentBeats >= this.#limits.silentBeatsMax) lane.socket?.terminate();
        else lane.socket?.ping();
        lane.silentBeats++;
      }
    }
  }
}

const sendOptions = { binary: true, compress: false } as const;

// A small frame arrives as a view into a chunk of the socket; keeping it would keep the whole chunk
// in memory.
function ownedBytes(data: Buffer): Uint8Array {
  return data.length * 2 < data.buffer.byteLength ? copyBytes(data) : data;
}

/** Refuses an upgrade request and tells the reason. */
export function refuse(
  stream: Duplex,
  { status, why }: { readonly status: number; readonly why: string },
  lines: readonly string[] = [],
): void {
  stream.on("error", () => stream.destroy());
  stream.once("finish", () => stream.destroy());
  stream.end(
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\nContent-Length: 0\r\n` +
      `${[`${refusalHeader}: ${why}`, ...lines].join("\r\n")}\r\n\r\n`,
  );
}
