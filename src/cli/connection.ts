// One gRPC connection to one member. It is simpler than the channel of the typed client, since
// loading that takes a quarter longer than a whole put. A command makes only a few calls and prints
// the member's errors unchanged.
import { connect, isIP, type Socket } from "node:net";
import { connect as connectSecurely } from "node:tls";
import { EtcdError, StatusCode } from "../base/errors.ts";
import { framed, MessageCollector } from "../client/connection/grpcMessages.ts";
import type { TlsOptions } from "../client/connection/tlsOptions.ts";
import { type ClientRequest, Http2Client } from "../protocol/http2/client.ts";
import type { Endpoint } from "./endpoints.ts";

type Metadata = Readonly<Record<string, string>>;

/** Readable texts for the most frequent error codes of the system. */
const plainWhys: Readonly<Record<string, string>> = {
  ECONNREFUSED: "nobody listens there",
  ECONNRESET: "the connection was cut",
  EHOSTUNREACH: "there is no way to that host",
  ENOENT: "there is no such socket",
  ENOTFOUND: "there is no host by that name",
};

/** The member could not be reached, so the call had no effect. */
export class DialError extends Error {
  override readonly name = "DialError";
}

/** A connection with calls is pinged after `afterMs` of silence, and given up `answerMsMax` later. */
export interface KeepAlive {
  /** 0: never. */
  readonly afterMs: number;
  readonly answerMsMax: number;
}

export interface DialOptions {
  readonly tls: TlsOptions;
  readonly keepAlive: KeepAlive;
  readonly signal: AbortSignal;
}

export class Connection {
  readonly endpoint: string;
  readonly #url: URL;
  readonly #socket: Socket;
  readonly #client: Http2Client;

  private constructor(place: Endpoint, { tls, keepAlive }: DialOptions, onReady: () => void) {
    this.endpoint = place.endpoint;
    this.#url = new URL(place.origin);
    this.#socket = dial(this.#url, place.socketPath, tls);
    this.#client = new Http2Client(this.#socket, onReady);
    if (keepAlive.afterMs > 0) this.#keepAlive(keepAlive);
  }

  /** @throws {DialError} */
  static open(place: Endpoint, options: DialOptions): Promise<Connection> {
    const { signal } = options;
    return new Promise((resolve, reject) => {
      // Wait for the settings: servers of other protocols also accept the connection, but send
      // none.
      const connection: Connection = new Connection(place, options, () => {
        signal.removeEventListener("abort", giveUp);
        resolve(connection);
      });
      let why = "it ended the connection at once";
      const giveUp = (): void => connection.close();
      signal.addEventListener("abort", giveUp, { once: true });
      connection.#socket.on("error", (error: NodeJS.ErrnoException) => {
        // The message is empty if several addresses refuse the connection.
        why = plainWhys[error.code ?? ""] ?? (error.message || String(error));
      });
      connection.#socket.on("close", () => {
        signal.removeEventListener("abort", giveUp);
        reject(new DialError(signal.aborted ? "no word of gRPC in time" : why));
      });
      if (signal.aborted) giveUp();
    });
  }

  get isOpen(): boolean {
    return this.#client.isOpen;
  }

  stream(path: string, headers: Metadata = {}): CallStream {
    return new CallStream(this.#client, {
      ":method": "POST",
      ":scheme": this.#url.protocol.slice(0, -1),
      ":authority": this.#url.host,
      ":path": path,
      "content-type": "application/grpc",
      te: "trailers",
      ...headers,
    });
  }

  /**
   * @param timeoutMs undefined: no timeout.
   * @throws {EtcdError}
   */
  async unary(
    path: string,
    message: Uint8Array,
    { headers, timeoutMs }: { headers: Metadata; timeoutMs: number | undefined },
  ): Promise<Uint8Array> {
    const stream = this.stream(path, headers);
    const timer =
      timeoutMs === undefined ? undefined : setTimeout(() => stream.expire(), timeoutMs);
    try {
      stream.send(message);
      stream.halfClose();
      const answer = await stream.next();
      // The status follows the response and may still be an error.
      if (answer === undefined || (await stream.next()) !== undefined) {
        throw new EtcdError(StatusCode.internal, "the answer is not one message");
      }
      return answer;
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    this.#socket.destroy();
  }

  #keepAlive({ afterMs, answerMsMax }: KeepAlive): void {
    let unanswered: NodeJS.Timeout | undefined;
    const silence = setInterval(() => {
      if (unanswered !== undefined || !this.#client.hasRequests) return;
      this.#client.ping();
      unanswered = setTimeout(() => this.close(), answerMsMax).unref();
    }, afterMs);
    this.#socket.on("data", () => {
      clearTimeout(unanswered);
      unanswered = undefined;
      silence.refresh();
    });
    this.#socket.on("close", () => clearInterval(silence));
  }
}

function dial(
  { protocol, hostname, port }: URL,
  path: string | undefined,
  tls: TlsOptions,
): Socket {
  const host = hostname.startsWith("[") ? hostname.slice(1, -1) : hostname;
  const isPlain = protocol === "http:";
  const address = path === undefined ? { port: Number(port || (isPlain ? 80 : 443)) } : { path };
  if (isPlain) return connect({ host, ...address, noDelay: true });
  return connectSecurely({
    host,
    ...address,
    ALPNProtocols: ["h2"],
    ...(isIP(host) === 0 && { servername: host }),
    ...tls,
  }).setNoDelay();
}

/** A call with messages in both directions, and its final status. */
export class CallStream {
  readonly #request: ClientRequest;
  readonly #messages: Uint8Array[] = [];
  #status: EtcdError | "ok" | undefined;
  #isOver = false;
  #wake: () => void = () => {};

  constructor(client: Http2Client, head: Metadata) {
    const collector = new MessageCollector();
    this.#request = client.request(Object.entries(head), {
      onHeaders: (headers) => {
        this.#status ??= statusOf(headers);
      },
      onData: (chunk) => {
        const messages = collector.add(chunk);
        if (messages !== undefined) this.#messages.push(...messages);
        else this.#end(new EtcdError(StatusCode.internal, "the answer is compressed"));
        this.#wake();
      },
      onClose: () => {
        this.#isOver = true;
        this.#status ??= new EtcdError(StatusCode.unavailable, "error reading from server: EOF");
        this.#wake();
      },
    });
  }

  send(message: Uint8Array): void {
    if (!this.#isOver) this.#request.write(framed(message));
  }

  halfClose(): void {
    if (!this.#isOver) this.#request.end();
  }

  /**
   * @returns the next message; undefined when the member has ended the stream successfully.
   * @throws {EtcdError} if the stream failed.
   */
  async next(): Promise<Uint8Array | undefined> {
    for (;;) {
      const message = this.#messages.shift();
      if (message !== undefined) return message;
      if (this.#isOver) {
        if (this.#status instanceof EtcdError) throw this.#status;
        return undefined;
      }
      this.#request.wantMore();
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  cancel(): void {
    this.#end(new EtcdError(StatusCode.canceled, "context canceled"));
  }

  /** Ends the call after its timeout. */
  expire(): void {
    this.#end(new EtcdError(StatusCode.deadlineExceeded, "context deadline exceeded"));
  }

  #end(why: EtcdError): void {
    this.#status ??= why;
    this.#request.cancel();
  }
}

/** @returns undefined if the headers contain no status. */
function statusOf(headers: ReadonlyMap<string, string>): EtcdError | "ok" | undefined {
  const status = headers.get("grpc-status");
  if (status === "0") return "ok";
  if (typeof status === "string") {
    return new EtcdError(Number(status) as StatusCode, decoded(headers.get("grpc-message") ?? ""));
  }
  const http = Number(headers.get(":status") ?? 200);
  if (http === 200) return undefined;
  return new EtcdError(StatusCode.unavailable, `unexpected HTTP status code received: ${http}`);
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
