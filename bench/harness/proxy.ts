// A TCP proxy that delays or blocks each direction separately, without root privileges.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

/** Approximate delay of a retransmission. */
const retransmitMs = 200;
const requestHeadBytesMax = 16_384;
/** Above this, the proxy stops reading, as a full TCP window would. */
const queuedBytesMax = 16 << 20;

/** The condition of one direction between two hosts. */
export class Link {
  delayMs: number;
  lossPercent = 0;
  /** The bandwidth of each connection. */
  bytesPerSec = Infinity;
  /** A larger chunk blocks its connection, since every retransmission is dropped too. */
  chunkBytesMax = Infinity;
  readonly onHeal = new Set<() => void>();

  constructor(delayMs = 0) {
    this.delayMs = delayMs;
  }

  partition(): void {
    this.chunkBytesMax = -1;
  }

  heal(): void {
    this.chunkBytesMax = Infinity;
    this.lossPercent = 0;
    for (const resume of this.onHeal) resume();
  }
}

export interface Route {
  /** The direction from the side that dials to the side that listens. */
  readonly forward: Link;
  readonly back: Link;
}

interface ProxyOptions {
  /** Port 0 selects any free port. */
  readonly listenPort: number;
  readonly port: number;
  /** Both hosts default to 127.0.0.1. */
  readonly listenHost?: string;
  readonly host?: string;
  /** The delay in each direction. */
  readonly delayMs: number;
  /** The links of all connections, in place of `delayMs`. */
  readonly route?: Route;
  /** Selects the links by the first HTTP request of a connection. */
  readonly routeOf?: ((head: string) => Route) | undefined;
}

export class DelayProxy implements AsyncDisposable {
  readonly #options: ProxyOptions;
  readonly #server = createServer({ noDelay: true, allowHalfOpen: true }, (s) => this.#accept(s));
  readonly #sockets = new Set<Socket>();

  private constructor(options: ProxyOptions) {
    this.#options = options;
  }

  static async start(options: ProxyOptions): Promise<DelayProxy> {
    const proxy = new DelayProxy(options);
    await once(
      proxy.#server.listen(options.listenPort, options.listenHost ?? "127.0.0.1"),
      "listening",
    );
    return proxy;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  closeConnections(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.closeConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #accept(client: Socket): void {
    const { route, routeOf, delayMs } = this.#options;
    this.#track(client);
    if (routeOf === undefined) {
      this.#connect(client, route ?? { forward: new Link(delayMs), back: new Link(delayMs) });
      return;
    }

    let head = Buffer.alloc(0);
    const onData = (chunk: Buffer): void => {
      head = Buffer.concat([head, chunk]);
      if (!head.includes("\r\n\r\n") && head.length < requestHeadBytesMax) return;
      client.off("data", onData).pause().unshift(head);
      this.#connect(client, routeOf(head.toString("latin1")));
    };
    client.on("data", onData);
  }

  #connect(client: Socket, { forward, back }: Route): void {
    const { port, host = "127.0.0.1" } = this.#options;
    const server = connect({ port, host, noDelay: true, allowHalfOpen: true });
    this.#track(server);
    relay(client, server, forward);
    relay(server, client, back);
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on("error", () => socket.destroy()).on("close", () => this.#sockets.delete(socket));
  }
}

/** Forwards data in order. The end of the connection travels over the link like data. */
function relay(from: Socket, to: Socket, link: Link): void {
  const queue: { bytes: number; dueMs: number; deliver: () => void }[] = [];
  let queuedBytes = 0;
  let sentMs = 0;
  let timer: NodeJS.Timeout | undefined;

  const drain = (): void => {
    clearTimeout(timer);
    for (let [next] = queue; next && next.bytes <= link.chunkBytesMax; [next] = queue) {
      const waitMs = next.dueMs - performance.now();
      if (waitMs > 0) {
        timer = setTimeout(drain, waitMs);
        break;
      }

      queue.shift();
      queuedBytes -= next.bytes;
      next.deliver();
    }

    if (queuedBytes + to.writableLength > queuedBytesMax) from.pause();
    else from.resume();
  };

  const push = (bytes: number, deliver: () => void): void => {
    const lossMs = 100 * Math.random() < link.lossPercent ? retransmitMs : 0;
    sentMs = Math.max(sentMs, performance.now()) + (1000 * bytes) / link.bytesPerSec;
    queue.push({ bytes, dueMs: sentMs + link.delayMs + lossMs, deliver });
    queuedBytes += bytes;
    drain();
  };

  link.onHeal.add(drain);
  to.on("drain", drain).on("close", () => link.onHeal.delete(drain));
  from.on("data", (chunk: Buffer) => push(chunk.length, () => to.write(chunk)));
  from.on("end", () => push(0, () => to.end()));
  from.on("close", () => push(0, () => to.destroySoon()));
  from.resume();
}
