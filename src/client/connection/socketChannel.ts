// The channel of a client that connects through sockets. It has one connection to each URL and
// opens it again after a loss.
import { StatusCode } from "../../base/errors.ts";
import { CallError } from "../callError.ts";
import { timeoutMsOf } from "../numbers.ts";
import type { Tracer } from "../observe.ts";
import { quietTimer } from "../platform.ts";
import { BatchChannel, type BatchChannelLimits } from "./batchChannel.ts";
import type {
  CallOptions,
  Channel,
  ClientOptions,
  ClientStream,
  ConnectionEvent,
  StreamOptions,
  StreamReader,
} from "./channel.ts";
import { Backoff } from "./retry.ts";
import { type DialSocket, SocketPort } from "./socketPort.ts";

export interface SocketOptions extends ClientOptions {
  /** Headers of all calls, such as `{ token: "…" }`. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly limits?: Partial<BatchChannelLimits>;
}

interface Way {
  readonly url: string;
  /** Key of the connection. It changes each time a silent member gets a new connection. */
  key: string;
  readonly backoff: Backoff;
  port: SocketPort;
  redial: { stop(): void } | undefined;
}

export class SocketChannel implements Channel {
  readonly retryForMs: number;
  readonly tracer?: Tracer;
  readonly #dial: DialSocket;
  readonly #headers: readonly [string, string][];
  readonly #connections: BatchChannel;
  readonly #ways = new Map<string, Way>();
  #why = "";
  #renewals = 0;

  /** @param urls in the format that `dial` accepts. */
  constructor(urls: readonly string[], dial: DialSocket, options: SocketOptions = {}) {
    this.retryForMs = timeoutMsOf(options.retryForMs ?? 0, "retryForMs");
    if (options.tracer !== undefined) this.tracer = options.tracer;
    this.#dial = dial;
    this.#headers = Object.entries(options.headers ?? {});
    this.#connections = new BatchChannel({
      ...(options.limits && { limits: options.limits }),
      onLost: (key) => this.#onLost(key),
      onSilent: (key) => this.#onSilent(key),
      whyNoConnection: () =>
        new CallError(StatusCode.unavailable, `no connection: ${this.#why}`, {
          reason: "unavailable",
        }),
    });
    for (const url of new Set(urls)) {
      const port = this.#connect(url);
      const way = { url, key: url, backoff: new Backoff(), port, redial: undefined };
      this.#ways.set(url, way);
      this.#attach(way);
    }
  }

  get closed(): boolean {
    return this.#connections.closed;
  }

  unary(path: string, message: Uint8Array, options?: CallOptions): Promise<Uint8Array> {
    return this.#connections.unary(path, message, options);
  }

  stream(path: string, reader: StreamReader, options?: StreamOptions): ClientStream {
    return this.#connections.stream(path, reader, options);
  }

  header(name: string, value: string): void {
    this.#connections.header(name, value);
  }

  onConnection(listener: (event: ConnectionEvent) => void): () => void {
    // Remove the number of a renewed connection from the address.
    return this.#connections.onConnection((event) =>
      listener({ ...event, member: event.member.replace(/#\d+$/, "") }),
    );
  }

  close(): void {
    this.#connections.close();
    for (const { redial } of this.#ways.values()) redial?.stop();
  }

  #connect(url: string): SocketPort {
    return new SocketPort(url, this.#dial);
  }

  #attach(way: Way): void {
    this.#connections.attach(way.key, way.port, { headers: this.#headers });
  }

  /** Opens a second connection to a silent member, since the first one may be dead. */
  #onSilent(key: string): boolean {
    const way = this.#wayOf(key);
    if (way === undefined) return false;
    this.#renewals++;
    way.key = `${way.url}#${this.#renewals}`;
    way.port = this.#connect(way.url);
    this.#attach(way);
    return true;
  }

  #wayOf(key: string): Way | undefined {
    return [...this.#ways.values()].find((way) => way.key === key);
  }

  #onLost(key: string): string | undefined {
    const way = this.#wayOf(key);
    if (way === undefined || this.closed) return undefined;
    this.#why = `${way.url}: ${way.port.why || "closed"}`;
    if (way.port.wasOpen) way.backoff.succeeded();
    way.redial = quietTimer(() => {
      way.port = this.#connect(way.url);
      this.#attach(way);
    }, way.backoff.failed());
    return way.port.why;
  }
}
