// Extends the SDK's HTTP handler with proxies, a private CA, a limit on the size of responses, and
// a timeout that ends only requests without progress. Requests for credentials to STS use it too.
import type { IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { HttpRequest } from "@smithy/core/protocols";
import { NodeHttpHandler } from "@smithy/node-http-handler";
import { errorMessage, isUint8Array } from "../../base/builtins.ts";
import { proxyFor } from "../../net/proxyRules.ts";
import { createAgent } from "./s3Agent.ts";
import { explainNetworkError, S3RequestError } from "./s3Errors.ts";
import type { S3Settings } from "./s3Settings.ts";

/** The limit of any response other than an object. A page of 1,000 names has less than 2 MiB. */
const responseBytesMax = 16 << 20;
/** Node does not report the progress of a single write to a TLS socket. */
const sliceBytes = 64 << 10;
/** Linux buffers up to this much per socket, and Node cannot see how fast it is sent. */
const socketBufferBytes = 4 << 20;
/** The number of additional timeouts that a full buffer gets to drain. */
const drainTimeouts = 3;

type Handled = Awaited<ReturnType<NodeHttpHandler["handle"]>>;

interface Route {
  readonly server: string;
  readonly handler: NodeHttpHandler;
}

export class S3Handler {
  readonly metadata = { handlerProtocol: "http/1.1" };
  /** The server and proxy of the latest request, for messages. */
  server = "the server";
  readonly #settings: S3Settings;
  readonly #idleTimeoutMs: number;
  readonly #signal: AbortSignal | undefined;
  /** The routes to the bucket and to credential services, by origin. */
  readonly #routes = new Map<string, Route>();

  constructor(settings: S3Settings, idleTimeoutMs: number, signal: AbortSignal | undefined) {
    this.#settings = settings;
    this.#idleTimeoutMs = idleTimeoutMs;
    this.#signal = signal;
  }

  async handle(request: HttpRequest): Promise<Handled> {
    this.#signal?.throwIfAborted();
    const { server, handler } = this.#ensureRoute(request);
    this.server = server;

    const abort = new AbortController();
    const timedOut = (ms: number): S3RequestError => {
      const message = `the request to ${server} failed: no response for ${Math.round(ms / 1000)} s`;
      return new S3RequestError("unavailable", "ETIMEDOUT", message);
    };
    let timer: NodeJS.Timeout | undefined;
    let isWaiting = true;
    const onProgress = (sentBytes: number): void => {
      const fill = Math.min(1, sentBytes / socketBufferBytes);
      const ms = this.#idleTimeoutMs * (1 + drainTimeouts * fill);
      clearTimeout(timer);
      if (isWaiting) timer = setTimeout(() => abort.abort(timedOut(ms)), ms);
    };

    const onInterrupt = (): void => abort.abort(this.#signal?.reason);
    this.#signal?.addEventListener("abort", onInterrupt);
    onProgress(0);

    const sent = HttpRequest.clone(request);
    if (isUint8Array(request.body)) {
      sent.body = Readable.from(sliceWithProgress(request.body, onProgress));
    }
    try {
      const { response } = await handler.handle(sent, { abortSignal: abort.signal });
      isWaiting = false;
      clearTimeout(timer);

      const body: IncomingMessage = response.body;
      body.setTimeout(this.#idleTimeoutMs, () => body.destroy(timedOut(this.#idleTimeoutMs)));
      if (request.query["x-id"] === "GetObject" && response.statusCode < 300) return { response };

      const bytes = await collect(body);
      // A server can reject an upload early. The rest is not sent.
      if (sent.body?.readable) abort.abort();
      // The SDK would take a web page for an empty listing.
      const isListing = "list-type" in request.query && response.statusCode === 200;
      if (isListing && !bytes.includes("</ListBucketResult>")) {
        throw new S3RequestError("configuration", "", `${server} is not an S3 server`);
      }
      response.body = Readable.from([bytes]);
      return { response };
    } catch (error) {
      const isAborted = abort.signal.aborted && !(error instanceof S3RequestError);
      throw isAborted ? abort.signal.reason : explainNetworkError(error, server);
    } finally {
      isWaiting = false;
      clearTimeout(timer);
      this.#signal?.removeEventListener("abort", onInterrupt);
    }
  }

  #ensureRoute({ protocol, hostname, port }: HttpRequest): Route {
    const portSuffix = port ? `:${port}` : "";
    const url = new URL(`${protocol}//${hostname}${portSuffix}`);
    const known = this.#routes.get(url.origin);
    if (known !== undefined) return known;

    let proxy: URL | undefined;
    try {
      proxy = proxyFor(url, this.#settings.proxy);
    } catch (error) {
      throw new S3RequestError("configuration", "", errorMessage(error));
    }

    const { ca } = this.#settings;
    const agent = createAgent(url, { proxy, ca, handshakeTimeoutMs: this.#idleTimeoutMs });
    const route = {
      server: proxy ? `${url.origin} through the proxy ${proxy.origin}` : url.origin,
      handler: new NodeHttpHandler({ httpAgent: agent, httpsAgent: agent }),
    };
    this.#routes.set(url.origin, route);
    return route;
  }
}

function* sliceWithProgress(
  bytes: Uint8Array,
  onProgress: (bytes: number) => void,
): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += sliceBytes) {
    onProgress(Math.min(at + sliceBytes, bytes.length));
    yield bytes.subarray(at, at + sliceBytes);
  }
}

async function collect(body: AsyncIterable<Buffer>): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > responseBytesMax) {
      throw new Error(`a response is larger than ${responseBytesMax >> 20} MiB`);
    }
  }
  return Buffer.concat(chunks);
}
