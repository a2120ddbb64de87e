// A byte stream in the binary messages of a WebSocket, on which both ends of a tunnel run TLS.

import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import type { WebSocket } from "ws";
import { TunnelError } from "./tunnelUrl.ts";
import { compactUnfinishedMessages } from "./webSocketParts.ts";

/** Hosted proxies limit the size of messages. A larger one would not be faster. */
export const sentBytesMax = 32 << 10;

/** The WebSocket options of both ends. TLS records cannot be compressed. */
export const tunnelSocketOptions = { maxPayload: 256 << 10, perMessageDeflate: false } as const;

/** See RFC 6455, section 7.4.1. */
const CloseCode = { normal: 1000, tooLarge: 1009 } as const;

/** Proxies close connections that are idle for 30 or 60 seconds, such as one with a quiet watch. */
export const keepAliveMs = 15_000;
const unansweredPingsMax = 2;
/** While data is unsent, a pong follows only each `bytesPerPing` that a slow link has carried. */
const unansweredPingsWithBacklogMax = 8;
/** A ping waits behind the data in every buffer on its way, so a slow upload needs its own pings. */
const bytesPerPing = 64 << 10;

export type Schedule = (run: () => void) => void;

export class TunnelStream extends Duplex {
  /** The connection with the proxy. */
  readonly outer: Socket;
  readonly #webSocket: WebSocket;
  readonly #remote: string;
  /** This is undefined unless `keepAlive` has been called. */
  #bytesSincePing: number | undefined;
  #hasPaused = false;

  /**
   * @param remote names the other end in errors.
   * @param schedule may delay the delivery of received bytes, but must keep their order.
   */
  constructor(
    webSocket: WebSocket,
    outer: Socket,
    remote: string,
    schedule: Schedule = (run) => run(),
  ) {
    super();
    this.outer = outer;
    this.#webSocket = webSocket;
    this.#remote = remote;
    compactUnfinishedMessages(webSocket, outer);

    const fail = (reason: string): void => {
      this.destroy(new TunnelError(remote, reason));
    };
    // TLS reports the error once it has taken over the stream.
    this.on("error", () => {});
    webSocket.on("error", ({ code, message }: NodeJS.ErrnoException) => {
      // At a reload, Caddy 2.6 closes the connection with a frame that lacks its mask.
      if (code === "WS_ERR_EXPECTED_MASK") this.destroy();
      else fail(message);
    });

    webSocket.on("message", (bytes: Buffer, isBinary) => {
      if (!isBinary) fail("received a text message");
      else schedule(() => this.#deliver(bytes));
    });
    webSocket.on("close", (code) => {
      if (code === CloseCode.normal) {
        schedule(() => this.#deliver(null));
      } else if (code !== CloseCode.tooLarge) {
        this.destroy();
      } else {
        fail(
          `the proxy closed the connection for the size of a message (status 1009): it must accept ${sentBytesMax >> 10} KiB`,
        );
      }
    });
  }

  /** Records for `tunnelBelow` that the TLS socket runs on this stream. */
  carry(socket: Socket): void {
    tunnels.set(socket, this);
  }

  #deliver(bytes: Buffer | null): void {
    if (this.destroyed) return;
    const wantsMore = this.push(bytes);
    if (!wantsMore) this.#pause();
  }

  /** A paused WebSocket reads no pings, so it sends pongs unasked (RFC 6455, section 5.5.3). */
  #pause(): void {
    this.#webSocket.pause();
    if (this.#hasPaused) return;

    this.#hasPaused = true;
    this.#repeat(() => {
      if (this.#webSocket.isPaused && this.outer.writableLength === 0) this.#webSocket.pong();
    });
  }

  /**
   * Keeps a proxy from closing the tunnel, and ends the tunnel if nothing arrives any more. It is
   * for a protocol that sends no pings itself.
   */
  keepAlive(): void {
    let bytesRead = 0;
    let unansweredPings = 0;
    this.#bytesSincePing = 0;

    this.#repeat(() => {
      // Any byte counts, since a pong may wait behind a download. A paused reader cannot tell.
      if (this.outer.bytesRead !== bytesRead || this.#webSocket.isPaused) unansweredPings = 0;
      bytesRead = this.outer.bytesRead;

      const hasBacklog = this.outer.writableLength > 0;
      if (unansweredPings >= (hasBacklog ? unansweredPingsWithBacklogMax : unansweredPingsMax)) {
        const seconds = (unansweredPings * keepAliveMs) / 1_000;
        this.destroy(new TunnelError(this.#remote, `no response to pings within ${seconds} s`));
        return;
      }

      unansweredPings++;
      if (!hasBacklog) this.#webSocket.ping();
    });
  }

  #repeat(run: () => void): void {
    const timer = setInterval(run, keepAliveMs).unref();
    this.on("close", () => clearInterval(timer));
  }

  #send(bytes: Buffer, done?: (error?: Error) => void): void {
    this.#webSocket.send(bytes, done);
    if (this.#bytesSincePing === undefined) return;

    this.#bytesSincePing += bytes.length;
    if (this.#bytesSincePing < bytesPerPing) return;
    this.#bytesSincePing = 0;
    this.#webSocket.ping();
  }

  override _read(): void {
    if (this.#webSocket.isPaused) this.#webSocket.resume();
  }

  /** Completes when the outer socket has passed on all bytes, so the writer sees backpressure. */
  override _writev(chunks: readonly { chunk: Buffer }[], done: () => void): void {
    const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk));
    let at = 0;
    for (; bytes.length - at > sentBytesMax; at += sentBytesMax) {
      this.#send(bytes.subarray(at, at + sentBytesMax));
    }

    this.#send(bytes.subarray(at), (error) => {
      if (!error) {
        done();
      } else if (this.#webSocket.readyState === this.#webSocket.CLOSED) {
        this.destroy();
      } else {
        // Wait for the status with which the WebSocket is closing.
        this.#webSocket.once("close", () => this.destroy());
        this.#webSocket.terminate();
      }
    });
  }

  /** TLS itself signals the end of data, so the WebSocket stays open until both directions end. */
  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (this.writableEnded) {
      this.#webSocket.resume();
      this.#webSocket.close(CloseCode.normal);
      this.outer.unref();
    } else {
      this.#webSocket.terminate();
    }
    done(error);
  }
}

const tunnels = new WeakMap<Duplex, TunnelStream>();

/** The tunnel that carries a TLS socket, once its handshake has ended. */
export const tunnelBelow = (socket: Duplex): TunnelStream | undefined => tunnels.get(socket);
