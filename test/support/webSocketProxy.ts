// A proxy that ends WebSockets and TLS itself, as hosted services do, and records all that it sees.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import { WebSocket, WebSocketServer } from "ws";
import type { Issued } from "./certificates.ts";

interface Options {
  /** HOST:PORT of the member. */
  readonly upstream: string;
  readonly host?: string;
  readonly tls?: Issued;
  /** A larger message closes its connection with the status 1009. */
  readonly maxPayload?: number;
}

export class WebSocketProxy implements Disposable {
  /** The headers of requests, and the unmasked messages in both directions. */
  readonly seen: Buffer[] = [];
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #options: Options;

  private constructor(options: Options) {
    const { tls, upstream, maxPayload = 256 << 10 } = options;
    this.#options = options;
    this.#server = tls
      ? createTlsServer({ cert: readFileSync(tls.cert), key: readFileSync(tls.key) })
      : createServer();
    this.#server.on("connection", (socket) => this.#sockets.add(socket));
    const front = new WebSocketServer({ noServer: true, maxPayload });
    this.#server.on("upgrade", (request, socket, head) => {
      socket.on("error", () => {});
      this.seen.push(Buffer.from(`${request.url} ${request.rawHeaders}`));
      const protocol = request.headers["sec-websocket-protocol"];
      const back = new WebSocket(`ws://${upstream}${request.url}`, protocol, { maxPayload });
      const onFailure = (): void => void socket.end("HTTP/1.1 502 Bad Gateway\r\n\r\n");
      back.on("error", onFailure);
      back.on("open", () => {
        back.off("error", onFailure).on("error", () => {});
        socket.on("close", () => back.close(1000));
        front.handleUpgrade(request, socket, head, (caller) => {
          this.#forward(caller, back);
          this.#forward(back, caller);
        });
      });
    });
  }

  static async start(options: Options): Promise<WebSocketProxy> {
    const proxy = new WebSocketProxy(options);
    await once(proxy.#server.listen(0, options.host ?? "127.0.0.1"), "listening");
    return proxy;
  }

  get url(): string {
    const { address, port } = this.#server.address() as AddressInfo;
    return `${this.#options.tls ? "https" : "http"}://${address}:${port}/quorlet`;
  }

  [Symbol.dispose](): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #forward(from: WebSocket, to: WebSocket): void {
    from.on("error", () => {});
    from.on("close", (code) => (code === 1000 ? to.close(code) : to.terminate()));
    from.on("message", (bytes: Buffer) => {
      this.seen.push(bytes);
      from.pause();
      to.send(bytes, () => from.resume());
    });
  }
}
