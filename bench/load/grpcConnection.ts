// The generator's gRPC transport. It shares the CPU with the servers, so unlike the client library
// it caches request headers, decodes response headers only after an error, and never retries.
import type { Socket } from "node:net";
import { unescape as percentDecode } from "node:querystring";
import type { Credentials } from "../../src/client/connection/channel.ts";
import { MessageCollector } from "../../src/client/connection/grpcMessages.ts";
import { type DialOptions, dial } from "../../src/net/dial.ts";
import { parseEndpoint } from "../../src/net/endpoint.ts";
import {
  ConnectionFault,
  connectionPreface,
  Flag,
  type Frame,
  FrameType,
  frameHeaderBytes,
  framePayloadBytesMax,
  Http2FrameReader,
  initialWindowBytes,
  Setting,
} from "../../src/protocol/http2/frames.ts";
import { stripPadding } from "../../src/protocol/http2/headerAssembly.ts";
import { HpackDecoder } from "../../src/protocol/http2/hpack.ts";
import {
  type Caller,
  gracefulCloseReason,
  type MessageStream,
  type OnReply,
  type StreamEvents,
} from "./caller.ts";
import { currentTls, type FollowedTls } from "./currentTls.ts";
import { RequestHeaders } from "./requestHeaders.ts";
import { isClosed, type Scope, ScopeCounter } from "./scope.ts";
import { chargeRequest } from "./writeMeter.ts";

/** How to connect to a cluster. It is plain data, so that threads can receive it. */
export interface Access extends FollowedTls, Pick<DialOptions, "proxy"> {
  /** Whether endpoints without a scheme use TLS. */
  readonly isSecure?: boolean;
  readonly token?: string | undefined;
  /** These are used to get a new token after a reconnection. */
  readonly credentials?: Credentials | undefined;
  readonly dialTimeoutMs?: number;
  /** Closes the connection if a request gets no response in this time. Default: no limit. */
  readonly timeoutMs?: number;
  /** Counts requests in flight, and stops sending when cleanup begins. */
  readonly scope?: Scope;
}

const grpcPrefixBytes = 5;
const cancelCode = Buffer.of(0, 0, 0, 8);
const receiveWindowBytes = 64 << 20;
const defaultDialTimeoutMs = 10_000;

interface Stream {
  /** It is 0 until the stream has started. */
  id: number;
  readonly path: string;
  readonly mark: string | undefined;
  /** The data to send when it starts. A unary call keeps it, in case it must be repeated. */
  request: Buffer | undefined;
  /** The receiver of a stream's data. A unary call has none. */
  readonly onData: ((chunk: Buffer) => void) | undefined;
  readonly onReply: OnReply;
  /** Whether the first request ends the client's side, which etcd awaits before it responds. */
  hasOneRequest: boolean;

  /** The response to a unary call. A single part is not copied. */
  readonly parts: Buffer[];
  /** Window updates from the server, less the bytes sent. */
  creditBytes: number;
  /** The bytes received since the last window update to the server. */
  receivedBytes: number;
  /** Number of timeout checks at which it was waiting for a response; -1 if it is not waiting. */
  age: number;
}

export class GrpcConnection implements Caller {
  streamWaits = 0;
  onUnprocessed: Caller["onUnprocessed"];

  readonly #socket: Socket;
  readonly #headers: RequestHeaders;
  readonly #scope: Scope | undefined;
  readonly #streams = new Map<number, Stream>();
  /** The streams beyond the server's limit, in order; at most one for each request in flight. */
  readonly #waiting = new Set<Stream>();
  /** Data that flow control holds back; at most one message for each request in flight. */
  readonly #blocked = new Map<Stream, Buffer[]>();
  readonly #content = { from: 0, to: 0 };

  #out = Buffer.allocUnsafe(1 << 16);
  #outBytes = 0;
  #nextId = 1;
  #streamsMax = Infinity;
  #sendWindowBytes = initialWindowBytes;
  #streamWindowBytes = initialWindowBytes;
  #receivedBytes = 0;

  #onSettings: (() => void) | undefined;
  #closeReason: string | undefined;

  private constructor(socket: Socket, url: URL, { token, scope, timeoutMs }: Access) {
    this.#socket = socket;
    this.#headers = new RequestHeaders(url, token);
    this.#scope = scope;

    const reader = new Http2FrameReader();
    socket.on("data", (chunk: Buffer) => {
      try {
        reader.push(chunk, 0, this);
      } catch (error) {
        if (!(error instanceof ConnectionFault)) throw error;
        this.#fail(`invalid HTTP/2 response: ${error.reason}`);
      }

      this.#sendBlocked();
      this.flush();
      // After a GOAWAY, the server may wait for the client to close the connection.
      if (this.isGone && this.#streams.size === 0) socket.end();
    });
    socket.on("error", (error: NodeJS.ErrnoException) =>
      this.#fail(error.message || `${error.code}`),
    );
    socket.on("close", () => this.#fail("connection closed"));
    if (timeoutMs) this.#enforceTimeout(timeoutMs);

    socket.write(connectionPreface);
    // Without a dynamic table, a header block can be decoded without those before it.
    const settings = Buffer.alloc(12);
    settings.writeUInt16BE(Setting.headerTableSize, 0);
    settings.writeUInt16BE(Setting.initialWindowSize, 6);
    settings.writeUInt32BE(receiveWindowBytes, 8);
    this.#queueFrame(FrameType.settings, 0, 0, settings);
    this.#grantWindow(0, receiveWindowBytes);
    this.flush();
  }

  /** Resolves on the server's settings. `endpoint` may have any form that the CLI accepts. */
  static async open(endpoint: string, access: Access = {}): Promise<GrpcConnection> {
    const { url, ...route } = resolveAddress(endpoint, access);
    const tls = { ALPNProtocols: ["h2"], ...(await currentTls(access)) };
    const timeoutMs = access.dialTimeoutMs || defaultDialTimeoutMs;
    const socket = await dial(url, { ...route, tls, timeoutMs }).catch((cause: Error) => {
      throw new Error(`${endpoint}: ${cause.message}`, { cause });
    });

    const connection = new GrpcConnection(socket, url, access);
    const timer = setTimeout(() => connection.#fail("connection timed out"), timeoutMs);
    await new Promise<void>((resolve, reject) => {
      connection.#onSettings = resolve;
      socket.once("close", () => reject(new Error(`${endpoint}: ${connection.#closeReason}`)));
    }).finally(() => clearTimeout(timer));
    return connection;
  }

  get isGone(): boolean {
    return this.#closeReason !== undefined;
  }

  call(path: string, message: Uint8Array, onReply: OnReply, mark?: string): void {
    const rejection = this.#scope?.meter && chargeRequest(this.#scope.meter, path, message);
    if (rejection !== undefined) {
      setImmediate(onReply, undefined, rejection);
      return;
    }

    const stream = this.#open(path, undefined, onReply, mark);
    if (stream) this.#send(stream, message);
  }

  stream(
    path: string,
    events: StreamEvents,
    { hasOneRequest = false } = {},
  ): MessageStream & { cancel(): void } {
    const collector = new MessageCollector();
    const onData = (chunk: Buffer): void => {
      for (const message of collector.add(chunk) ?? []) events.onMessage(message);
    };
    const stream = this.#open(path, onData, (_reply, reason) => events.onEnd(reason));
    if (stream) stream.hasOneRequest = hasOneRequest;

    return {
      send: (message) => {
        if (stream) this.#send(stream, message);
      },
      cancel: () => {
        if (stream && this.#waiting.has(stream)) this.#end(stream, "cancelled");
        if (stream === undefined || !this.#streams.has(stream.id)) return;
        this.#queueFrame(FrameType.rstStream, 0, stream.id, cancelCode);
        this.#end(stream, "cancelled");
      },
    };
  }

  flush(): void {
    if (this.#waiting.size > 0) this.#startWaiting();
    if (this.#outBytes === 0) return;

    if (this.#socket.writable) {
      this.#socket.write(Buffer.from(this.#out.subarray(0, this.#outBytes)));
    }
    this.#outBytes = 0;
  }

  /** Stops reading the socket, as a frozen client does. */
  pause(): void {
    this.#socket.pause();
  }

  close(): void {
    this.#socket.destroy();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  onFrame(frame: Frame): boolean {
    const { type, flags, streamId, bytes, from, to } = frame;
    const stream = this.#streams.get(streamId);
    switch (type) {
      case FrameType.data:
        this.#onData(frame, stream);
        break;
      case FrameType.headers:
        if (stream && flags & Flag.endStream) {
          this.#end(stream, stream.parts.length > 0 ? undefined : this.#decodeError(frame));
        }
        break;
      case FrameType.rstStream:
        if (stream) this.#end(stream, `stream reset with code ${bytes.readUInt32BE(from)}`);
        break;
      case FrameType.settings:
        if (!(flags & Flag.ack)) this.#applySettings(bytes.subarray(from, to));
        break;
      case FrameType.ping:
        if (!(flags & Flag.ack)) {
          this.#queueFrame(FrameType.ping, Flag.ack, 0, bytes.subarray(from, to));
        }
        break;
      case FrameType.goaway:
        this.#onGoaway(bytes.readUInt32BE(from), bytes.readUInt32BE(from + 4));
        break;
      case FrameType.windowUpdate:
        if (stream) stream.creditBytes += bytes.readUInt32BE(from);
        else if (streamId === 0) this.#sendWindowBytes += bytes.readUInt32BE(from);
    }
    return true;
  }

  #open(
    path: string,
    onData: Stream["onData"],
    onReply: OnReply,
    mark?: string,
  ): Stream | undefined {
    if (this.#closeReason !== undefined) {
      setImmediate(onReply, undefined, this.#closeReason);
      return undefined;
    }

    // Count first: cleanup either sees this request, or this request sees that cleanup has begun.
    if (!onData) this.#countInFlight(1);
    if (!onData && this.#scope && isClosed(this.#scope)) {
      this.#countInFlight(-1);
      return undefined;
    }

    const stream: Stream = {
      id: 0,
      path,
      mark,
      request: undefined,
      onData,
      onReply,
      hasOneRequest: !onData,
      parts: [],
      creditBytes: 0,
      receivedBytes: 0,
      age: -1,
    };
    if (this.#streams.size < this.#streamsMax && this.#waiting.size === 0) {
      this.#start(stream);
    } else {
      this.#waiting.add(stream);
      this.streamWaits++;
    }
    return stream;
  }

  #start(stream: Stream): void {
    stream.id = this.#nextId;
    this.#nextId += 2;
    this.#streams.set(stream.id, stream);

    const { path, mark, request } = stream;
    const headers = mark === undefined ? this.#headers.of(path) : this.#headers.marked(path, mark);
    this.#queueFrame(FrameType.headers, Flag.endHeaders, stream.id, headers);
    if (request !== undefined) this.#sendData(stream, request);
  }

  #startWaiting(): void {
    for (const stream of this.#waiting) {
      if (this.isGone || this.#streams.size >= this.#streamsMax) return;
      this.#waiting.delete(stream);
      this.#start(stream);
    }
  }

  #countInFlight(change: number): void {
    if (this.#scope) Atomics.add(this.#scope.counters, ScopeCounter.inFlight, change);
  }

  #send(stream: Stream, message: Uint8Array): void {
    const data = Buffer.allocUnsafe(grpcPrefixBytes + message.length);
    data.writeUIntBE(message.length, 0, grpcPrefixBytes);
    data.set(message, grpcPrefixBytes);

    stream.age = 0;
    if (stream.id === 0) {
      stream.request = stream.request ? Buffer.concat([stream.request, data]) : data;
      return;
    }

    if (!stream.onData) stream.request = data;
    const queue = this.#blocked.get(stream);
    if (queue) queue.push(data);
    else this.#sendData(stream, data);
  }

  /** Sends as much as both windows allow, and queues the rest. */
  #sendData(stream: Stream, data: Buffer): void {
    let rest = data;
    for (;;) {
      const windowBytes = Math.min(
        this.#sendWindowBytes,
        this.#streamWindowBytes + stream.creditBytes,
      );
      const bytes = Math.min(rest.length, windowBytes, framePayloadBytesMax);
      if (bytes <= 0) {
        this.#blocked.set(stream, [rest]);
        return;
      }

      this.#sendWindowBytes -= bytes;
      stream.creditBytes -= bytes;
      if (bytes === rest.length) {
        this.#queueFrame(
          FrameType.data,
          stream.hasOneRequest ? Flag.endStream : 0,
          stream.id,
          rest,
        );
        this.#blocked.delete(stream);
        return;
      }

      this.#queueFrame(FrameType.data, 0, stream.id, rest.subarray(0, bytes));
      rest = rest.subarray(bytes);
    }
  }

  #sendBlocked(): void {
    for (const [stream, queue] of this.#blocked) {
      if (this.#sendWindowBytes <= 0) return;
      this.#sendData(stream, joined(queue));
    }
  }

  #queueFrame(type: number, flags: number, id: number, payload: Uint8Array): void {
    const at = this.#outBytes;
    this.#outBytes += frameHeaderBytes + payload.length;
    if (this.#outBytes > this.#out.length) {
      this.#out = Buffer.concat([this.#out], 2 * this.#outBytes);
    }

    this.#out.writeUInt32BE(payload.length * 0x100 + type, at);
    this.#out[at + 4] = flags;
    this.#out.writeUInt32BE(id, at + 5);
    this.#out.set(payload, at + frameHeaderBytes);
  }

  #grantWindow(id: number, bytes: number): void {
    const payload = Buffer.allocUnsafe(4);
    payload.writeUInt32BE(bytes);
    this.#queueFrame(FrameType.windowUpdate, 0, id, payload);
  }

  #onData(frame: Frame, stream: Stream | undefined): void {
    this.#receivedBytes += frame.to - frame.from;
    if (this.#receivedBytes >= receiveWindowBytes / 2) {
      this.#grantWindow(0, this.#receivedBytes);
      this.#receivedBytes = 0;
    }
    if (stream === undefined) return;

    stream.receivedBytes += frame.to - frame.from;
    if (stream.receivedBytes >= receiveWindowBytes / 2) {
      this.#grantWindow(stream.id, stream.receivedBytes);
      stream.receivedBytes = 0;
    }

    stream.age = stream.onData ? -1 : 0;
    stripPadding(frame, this.#content, false);
    const chunk = frame.bytes.subarray(this.#content.from, this.#content.to);
    if (stream.onData) stream.onData(chunk);
    else stream.parts.push(chunk);
    if (frame.flags & Flag.endStream) this.#end(stream, "the response is not gRPC");
  }

  #decodeError(frame: Frame): string {
    const decoder = new HpackDecoder({ listBytesMax: 4 * framePayloadBytesMax });
    stripPadding(frame, this.#content, true);
    decoder.decode(frame.bytes, this.#content.from, this.#content.to);

    const field = decoder.fields
      .slice(0, decoder.count)
      .find(({ name }) => name === "grpc-message");
    return percentDecode(field?.value || "the stream ended without a response");
  }

  #remove(stream: Stream): void {
    if (stream.id === 0) this.#waiting.delete(stream);
    else this.#streams.delete(stream.id);
    this.#blocked.delete(stream);
    if (!stream.onData) this.#countInFlight(-1);
  }

  #end(stream: Stream, error: string | undefined): void {
    this.#remove(stream);
    if (error !== undefined) stream.onReply(undefined, error);
    else stream.onReply(joined(stream.parts).subarray(grpcPrefixBytes), "");
  }

  /** In a graceful shutdown, the server still responds to the requests that it has accepted. */
  #onGoaway(lastStreamId: number, code: number): void {
    if (code !== 0) {
      this.#fail(`the server sent GOAWAY with code ${code}`);
      return;
    }

    this.#closeReason ??= gracefulCloseReason;
    for (const stream of this.#streams.values()) {
      if (stream.id > lastStreamId) {
        this.#returnUnprocessed(stream);
      } else if (stream.onData) {
        // Streams never complete, and would delay the shutdown.
        this.#queueFrame(FrameType.rstStream, 0, stream.id, cancelCode);
        this.#end(stream, gracefulCloseReason);
      }
    }
    for (const stream of this.#waiting) this.#returnUnprocessed(stream);
  }

  #returnUnprocessed(stream: Stream): void {
    const { path, request, onData, onReply, mark } = stream;
    if (onData || request === undefined || this.onUnprocessed === undefined) {
      this.#end(stream, gracefulCloseReason);
      return;
    }

    this.#remove(stream);
    this.onUnprocessed({ path, message: request.subarray(grpcPrefixBytes), onReply, mark });
  }

  #applySettings(payload: Buffer): void {
    for (let at = 0; at + 6 <= payload.length; at += 6) {
      const name = payload.readUInt16BE(at);
      const value = payload.readUInt32BE(at + 2);
      if (name === Setting.headerTableSize) this.#headers.limit(value);
      if (name === Setting.maxConcurrentStreams) this.#streamsMax = value;
      if (name === Setting.initialWindowSize) this.#streamWindowBytes = value;
    }

    this.#queueFrame(FrameType.settings, Flag.ack, 0, Buffer.alloc(0));
    this.#onSettings?.();
  }

  /** One timer serves all requests. */
  #enforceTimeout(timeoutMs: number): void {
    const checks = 10;
    const timer = setInterval(() => {
      for (const stream of this.#streams.values()) {
        if (stream.age < 0) continue;
        stream.age++;
        if (stream.age > checks) this.#fail(`no response within ${timeoutMs} ms`);
      }

      // Watches and lease renewals can occupy all streams for the whole run.
      const [next] = this.#waiting;
      if (next === undefined) return;
      next.age++;
      if (next.age > checks) {
        this.#fail(`all ${this.#streamsMax} streams of a connection are in use; increase --conns`);
      }
    }, timeoutMs / checks);
    this.#socket.on("close", () => clearInterval(timer));
  }

  #fail(reason: string): void {
    this.#closeReason ??= reason;
    this.#socket.destroy();
    for (const stream of this.#streams.values()) this.#end(stream, reason);
    for (const stream of this.#waiting) this.#end(stream, reason);
  }
}

/** @throws if the endpoint is invalid. */
export function resolveAddress(
  endpoint: string,
  { isSecure = false, proxy }: Access,
): { url: URL } & Pick<DialOptions, "socketPath" | "tunnel" | "proxy"> {
  const parsed = parseEndpoint(endpoint, isSecure);
  if (parsed === undefined) {
    throw new Error(`an endpoint must be HOST:PORT, a URL or unix:PATH; received "${endpoint}"`);
  }
  const { origin, socketPath, tunnel } = parsed;
  return { url: new URL(origin), socketPath, tunnel, proxy };
}

const joined = (parts: readonly Buffer[]): Buffer =>
  (parts.length === 1 && parts[0]) || Buffer.concat(parts);
