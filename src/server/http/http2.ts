// HTTP/2 for the HTTP API: requests without gRPC's content type, on the listener's own server.

import { asBuffer, copyBytes } from "../../base/bytes.ts";
import { type EtcdError, errMessageTooLarge } from "../../base/errors.ts";
import { MessageParts } from "../../base/memory/partCompactor.ts";
import { ErrorCode } from "../../protocol/http2/frames.ts";
import type { RequestHead } from "../../protocol/http2/requestHead.ts";
import { literalFields } from "../../protocol/http2/responseBlocks.ts";
import type {
  Http2Stream,
  PartialMessage,
  Route,
  StreamReceiver,
} from "../../protocol/http2/stream.ts";
import type { CapacityWaiter } from "../../protocol/memory/responseQueue.ts";
import { corsFields } from "./access.ts";
import { errBodyBacklog, rejectRequest } from "./errors.ts";
import {
  type Fields,
  type HttpReply,
  type HttpRequest,
  headerValue,
  type ReplyEvents,
} from "./exchange.ts";
import { readTarget } from "./requestTarget.ts";
import type { BodyConsumer, HttpApi } from "./server.ts";

type ConnectionFacts = Pick<HttpRequest, "isSecure" | "address" | "hasCertificate">;

/**
 * As in etcd, the HTTP API serves every request over TLS that is not gRPC. Without TLS, it leaves
 * unknown paths to the gRPC server.
 * @returns undefined for a request that the HTTP API does not serve.
 */
export function routeToHttpApi(
  httpApi: HttpApi,
  head: RequestHead,
  connection: ConnectionFacts,
): Route | undefined {
  const request = new Http2Request(head, connection);
  if (!connection.isSecure && !httpApi.knows(request.path)) return undefined;

  return {
    open(stream, ended) {
      const exchange = new Http2Exchange(httpApi, request, stream);
      return exchange.start(ended);
    },
  };
}

const noBytes = Buffer.alloc(0);
const noBody: BodyConsumer = { kind: "none" };

class Http2Request implements HttpRequest {
  readonly #head: RequestHead;
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly isSecure: boolean;
  readonly hasCertificate: boolean;
  readonly address: string;

  constructor(head: RequestHead, { isSecure, address, hasCertificate = false }: ConnectionFacts) {
    const { path, query } = readTarget(head.path);
    this.#head = head;
    this.isSecure = isSecure;
    this.hasCertificate = hasCertificate;
    this.address = address;
    this.method = head.method;
    this.path = path;
    this.query = query;
  }

  header(name: string): string | undefined {
    const value = this.#head.get(name);
    return value === undefined && name === "host" ? this.#head.get(":authority") : value;
  }
}

/** One request and its response on one stream. */
class Http2Exchange implements StreamReceiver, HttpReply {
  readonly #httpApi: HttpApi;
  readonly #request: HttpRequest;
  readonly #stream: Http2Stream;
  readonly #body = new MessageParts();
  #consumer: BodyConsumer = noBody;
  #isOver = false;
  #isFull = false;
  #events: ReplyEvents | undefined;

  constructor(httpApi: HttpApi, request: HttpRequest, stream: Http2Stream) {
    this.#httpApi = httpApi;
    this.#request = request;
    this.#stream = stream;
  }

  /** @returns itself, or undefined if the request is already answered. */
  start(ended: boolean): StreamReceiver | undefined {
    this.#consumer = this.#httpApi.handle(this.#request, this);
    if (ended) this.#onEnd();
    return this.#isOver && this.#stream.closed ? undefined : this;
  }

  onData(bytes: Buffer, from: number, to: number, ended: boolean): void {
    if (this.#consumer.kind === "parts") {
      // Copy the part, since it is used after this call.
      if (to > from) this.#consumer.onPart(Buffer.from(bytes.subarray(from, to)), false);
    } else if (this.#consumer.kind === "buffered") {
      this.#bufferPart(bytes.subarray(from, to));
    }

    if (ended) this.#onEnd();
    else if (!this.#stream.closed) this.#stream.expect(this.#progress);
  }

  onEvicted(): void {
    this.#rejectBody(errBodyBacklog);
  }

  onDrain(): void {
    this.#isFull = false;
    this.#events?.onDrain();
  }

  onAborted(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#events?.onClose();
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  get backlogBytes(): number {
    return this.#stream.backlogBytes;
  }

  respond(status: number, fields: Fields, body: string | Buffer): void {
    if (this.#isOver) return;

    const bytes = typeof body === "string" ? Buffer.from(body) : body;
    this.begin(status, [...fields, ["content-length", `${bytes.length}`]]);

    const isHead = this.#request.method === "HEAD";
    if (!isHead && bytes.length > 0 && !this.#stream.write(noBytes, bytes)) this.abort();
    else this.end();
  }

  begin(status: number, fields: Fields): void {
    if (this.#isOver) return;

    const allFields = [...corsFields(this.#request, this.#httpApi.access), ...fields];
    this.#stream.begin(
      literalFields([
        [":status", `${status}`],
        ...allFields.map(([name, value]) => [name.toLowerCase(), headerValue(value)] as const),
      ]),
    );
  }

  write(part: string): boolean {
    if (this.#isOver) return false;
    if (!this.#stream.write(noBytes, Buffer.from(part))) {
      this.abort();
      this.#events?.onClose();
      return false;
    }

    const { streamBacklogBytesMax } = this.#httpApi.limits;
    this.#isFull = this.#stream.backlogBytes > streamBacklogBytesMax;
    if (this.#isFull) this.#stream.notifyBelow(streamBacklogBytesMax / 2);
    return !this.#isFull;
  }

  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#stream.finish();
  }

  abort(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#stream.reset(ErrorCode.internalError);
  }

  listen(events: ReplyEvents): void {
    this.#events = events;
  }

  mustWait(bytes: number, waiter: CapacityWaiter): boolean {
    return this.#stream.mustWait(bytes, waiter);
  }

  countCall(bytes: number): boolean {
    return this.#stream.countCall(bytes);
  }

  reserve(bytes: number): boolean {
    return this.#stream.reserve(bytes);
  }

  withholdWindow(bytes: number): void {
    this.#stream.withholdWindow(bytes);
  }

  get #progress(): PartialMessage {
    // Nothing is buffered, so the stream only needs its window to stay open.
    if (this.#consumer.kind !== "buffered") return { bufferedBytes: 0, missingBytes: 1 };

    const bufferedBytes = this.#body.length;
    const { initialWindowBytes } = this.#stream;
    // One more byte shows that a body is too long.
    const bytesMax = this.#httpApi.limits.bodyBytesMax + 1;
    const announced = Number(this.#request.header("content-length") ?? Number.NaN);

    // A body of unknown length that fills the initial window may have any length.
    const assumed = bufferedBytes < initialWindowBytes ? initialWindowBytes : bytesMax;
    const length = Number.isInteger(announced) && announced >= bufferedBytes ? announced : assumed;
    return { bufferedBytes, missingBytes: Math.min(length, bytesMax) - bufferedBytes };
  }

  #bufferPart(part: Buffer): void {
    const { bodyBytesMax, messageBytesMax } = this.#httpApi.limits;
    if (this.#body.length + part.length > bodyBytesMax) {
      this.#rejectBody(errMessageTooLarge(this.#body.length + part.length, messageBytesMax));
      return;
    }

    // A copy in Node's pool would keep all of it alive, so every short part would cause a join.
    const growthBytes = this.#body.add(asBuffer(copyBytes(part)));
    if (!this.#stream.countUnfinished(growthBytes)) this.#rejectBody(errBodyBacklog);
  }

  #rejectBody(error: EtcdError): void {
    this.#consumer = noBody;
    this.#body.clear();
    this.#stream.settle();
    rejectRequest(this, error);
  }

  #onEnd(): void {
    const consumer = this.#consumer;
    this.#consumer = noBody;
    this.#stream.settle();

    if (consumer.kind === "buffered") consumer.onBody(this.#body.take());
    else if (consumer.kind === "parts") consumer.onPart(noBytes, true);
  }
}
