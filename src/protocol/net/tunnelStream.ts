// A byte stream in the binary messages of a WebSocket, on which both ends of a tunnel run TLS.
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import type { WebSocket } from "ws";
import { TunnelError } from "./tunnelUrl.ts";

/** Hosted proxies limit the size of messages. A larger one would not be faster. */
export const sentBytesMax = 32 << 10;

/** The WebSocket options of both ends. TLS records cannot be compressed. */
export const tunnelSocketOptions = { maxPayload: 256 << 10, perMessageDeflate: false } as const;

/** See RFC 6455, section 7.4.1. */
const CloseCode = { normal: 1000, tooLarge: 1009 } as const;

export type Schedule = (run: () => void) => void;

export class TunnelStream extends Duplex {
  /** The connection with the proxy. */
  readonly outer: Socket;
  readonly #webSocket: WebSocket;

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
    if (!wantsMore) this.#webSocket.pause();
  }

  /** Keeps a proxy from closing the tunnel, if the protocol inside it sends no pings itself. */
  pingEvery(intervalMs: number): void {
    const timer = setInterval(() => {
      if (this.outer.writableLength === 0) this.#webSocket.ping();
    }, intervalMs);
    this.on("close", () => clearInterval(timer));
  }

  override _read(): void {
    if (this.#webSocket.isPaused) this.#webSocket.resume();
  }

  /** Completes when the outer socket has passed on all bytes, so the writer sees backpressure. */
  override _writev(chunks: readonly { chunk: Buffer }[], done: () => void): void {
    const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk));
    let at = 0;
    for (; bytes.length - at > sentBytesMax; at += sentBytesMax) {
      this.#webSocket.send(bytes.subarray(at, at + sentBytesMax));
    }

    this.#webSocket.send(bytes.subarray(at), (error) => {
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
