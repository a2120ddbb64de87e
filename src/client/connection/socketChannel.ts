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

interface Endpoint {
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
  readonly #endpoints = new Map<string, Endpoint>();
  /** The last connection error of each URL. */
  readonly errors = new Map<string, string>();
  readonly #dialTimers: { stop(): void }[] = [];
  #lastError = "";
  #renewals = 0;

  /**
   * @param urls in the format that `dial` accepts.
   * @param staggerMs delay before each further URL is dialled.
   */
  constructor(
    urls: readonly string[],
    dial: DialSocket,
    options: SocketOptions = {},
    staggerMs = 0,
  ) {
    this.retryForMs = timeoutMsOf(options.retryForMs ?? 0, "retryForMs");
    if (options.tracer !== undefined) this.tracer = options.tracer;
    this.#dial = dial;
    this.#headers = Object.entries(options.headers ?? {});
    this.#connections = new BatchChannel({
      ...(options.limits && { limits: options.limits }),
      onLost: (key) => this.#onLost(key),
      onSilent: (key) => this.#onSilent(key),
      whyNoConnection: () =>
        new CallError(StatusCode.unavailable, `no connection: ${this.#lastError}`, {
          reason: "unavailable",
        }),
    });
    for (const [i, url] of [...new Set(urls)].entries()) {
      if (i * staggerMs === 0) this.#add(url);
      else this.#dialTimers.push(quietTimer(() => this.#add(url), i * staggerMs));
    }
  }

  #add(url: string): void {
    const port = this.#connect(url);
    const endpoint = { url, key: url, backoff: new Backoff(), port, redial: undefined };
    this.#endpoints.set(url, endpoint);
    this.#attach(endpoint);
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
    for (const timer of this.#dialTimers) timer.stop();
    for (const { redial } of this.#endpoints.values()) redial?.stop();
  }

  #connect(url: string): SocketPort {
    return new SocketPort(url, this.#dial);
  }

  #attach(endpoint: Endpoint): void {
    this.#connections.attach(endpoint.key, endpoint.port, { headers: this.#headers });
  }

  /** Opens a second connection to a silent member, since the first one may be dead. */
  #onSilent(key: string): boolean {
    const endpoint = this.#endpointOf(key);
    if (endpoint === undefined) return false;
    this.#renewals++;
    endpoint.key = `${endpoint.url}#${this.#renewals}`;
    endpoint.port = this.#connect(endpoint.url);
    this.#attach(endpoint);
    return true;
  }

  #endpointOf(key: string): Endpoint | undefined {
    return [...this.#endpoints.values()].find((endpoint) => endpoint.key === key);
  }

  #onLost(key: string): string | undefined {
    const endpoint = this.#endpointOf(key);
    if (endpoint === undefined || this.closed) return undefined;
    this.#lastError = `${endpoint.url}: ${endpoint.port.why || "closed"}`;
    this.errors.set(endpoint.url, endpoint.port.why);
    if (endpoint.port.wasOpen) endpoint.backoff.succeeded();
    endpoint.redial = quietTimer(() => {
      endpoint.port = this.#connect(endpoint.url);
      this.#attach(endpoint);
    }, endpoint.backoff.failed());
    return endpoint.port.why;
  }
}
