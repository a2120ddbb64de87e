// Signs, sends and retries the HTTP requests of an S3 destination. It replaces s3mini's own
// transport, which supports no private CA, session token, payload hash or idle timeout.
import http from "node:http";
import https from "node:https";
import { setTimeout as delay } from "node:timers/promises";
import aws4 from "aws4";
import { errorMessage } from "../../base/builtins.ts";
import { escapeControls } from "../../base/controlCharacters.ts";
import type { DestinationFault } from "./destination.ts";
import type { S3Settings } from "./s3Settings.ts";

export interface S3Limits {
  /** A request fails if the server neither accepts nor sends data for this long. */
  readonly idleTimeoutMs: number;
  /** The pause before each retry. */
  readonly retryDelaysMs: readonly number[];
}

/** For responses other than an object. A page of 1,000 names has less than 2 MiB. */
const responseBytesMax = 16 << 20;
const transientCode =
  /^(RequestTimeout|InternalError|SlowDown|ConditionalRequestConflict|OperationAborted|NoSuchUpload|BadDigest|XAmzContentSHA256Mismatch|IncompleteBody)$/;
const certificateCode = /CERT|UNABLE_TO_VERIFY|UNABLE_TO_GET_ISSUER/;
const hints: Readonly<Record<string, string>> = {
  InvalidAccessKeyId: "check AWS_ACCESS_KEY_ID",
  SignatureDoesNotMatch: "check AWS_SECRET_ACCESS_KEY",
  ExpiredToken: "renew AWS_SESSION_TOKEN",
  NoSuchBucket: "create the bucket first",
  RequestTimeTooSkewed: "check this machine's clock",
  AuthorizationHeaderMalformed: "check AWS_REGION",
  AccessDenied: "the credentials must be allowed to list, get, put and delete objects there",
};

export class S3RequestError extends Error {
  override readonly name = "S3RequestError";
  readonly kind: DestinationFault;
  /** S3's error code, or that of the system. s3mini would replace an error with a `code`. */
  readonly errorCode: string;

  constructor(kind: DestinationFault, code: string, message: string) {
    super(escapeControls(message));
    this.kind = kind;
    this.errorCode = code;
  }
}

export class S3Transport {
  readonly #settings: S3Settings;
  readonly #limits: S3Limits;
  readonly #origin: string;
  readonly #http: typeof http | typeof https;
  readonly #agent: http.Agent;

  constructor(settings: S3Settings, limits: S3Limits) {
    this.#settings = settings;
    this.#limits = limits;
    this.#origin = new URL(settings.bucketUrl).origin;
    this.#http = this.#origin.startsWith("https:") ? https : http;
    this.#agent = new this.#http.Agent({ keepAlive: true, ca: settings.ca });
  }

  /** Like `fetch`, but throws an `S3RequestError` for an error response. It never replaces an object. */
  fetch(url: URL, method: string, body: string | Uint8Array = ""): Promise<Response> {
    const bytes = typeof body === "string" ? Buffer.from(body) : body;
    // A PUT with an upload ID stores a part, and a POST with one completes the object.
    const createsObject = method === (url.searchParams.has("uploadId") ? "POST" : "PUT");
    return this.#withRetries(async () => {
      const response = await this.#send(url, method, bytes, createsObject);
      const text = await this.#textOf(response);
      // The completion of an upload can fail after its status 200 was sent.
      if (!isSuccess(response) || /<Error>/.test(text)) throw this.#errorOf(response, text);
      // A web page would otherwise count as an empty listing.
      if (method === "GET" && !text.includes("</ListBucketResult>")) {
        throw new S3RequestError("configuration", "", `${this.#origin} is not an S3 server`);
      }
      return new Response(text, { headers: { etag: response.headers.etag ?? "" } });
    });
  }

  /** Streams an object. After a broken connection, it resumes at the first missing byte. */
  async *download(url: URL): AsyncGenerator<Uint8Array, void> {
    let received = 0;
    let etag: string | undefined;
    for (let isDone = false; !isDone; ) {
      const start = received;
      const rest = start > 0 && etag ? { range: `bytes=${start}-`, "if-match": etag } : undefined;
      const response = await this.#withRetries(async () => {
        const response = await this.#send(url, "GET", Buffer.alloc(0), false, rest);
        if (response.statusCode === (rest ? 206 : 200)) return response;
        throw this.#errorOf(response, await this.#textOf(response));
      });
      etag = response.headers.etag;
      try {
        for await (const chunk of response) {
          received += chunk.length;
          yield chunk;
        }
        isDone = true;
      } catch (error) {
        if (received === start || !etag) throw this.#networkError(error);
      }
    }
  }

  async #withRetries<T>(attempt: () => Promise<T>): Promise<T> {
    for (let retries = 0; ; retries++) {
      try {
        return await attempt();
      } catch (cause) {
        const error = cause instanceof S3RequestError ? cause : this.#networkError(cause);
        const delayMs = this.#limits.retryDelaysMs[retries];
        if (error.kind !== "unavailable" || delayMs === undefined) throw error;
        await delay(delayMs);
      }
    }
  }

  #send(
    url: URL,
    method: string,
    body: Uint8Array,
    ifAbsent: boolean,
    extraHeaders: http.OutgoingHttpHeaders = {},
  ): Promise<http.IncomingMessage> {
    const { region, credentials } = this.#settings;
    const { idleTimeoutMs } = this.#limits;
    const unsigned: aws4.Request = {
      service: "s3",
      region,
      method,
      host: url.host,
      path: url.pathname + url.search,
      body: Buffer.from(body.buffer, body.byteOffset, body.length),
      headers: {
        "content-type": method === "POST" && ifAbsent ? "text/xml" : "application/octet-stream",
        ...(ifAbsent && { "if-none-match": "*" }),
        ...extraHeaders,
      },
    };
    const { path, headers } = aws4.sign(unsigned, credentials);
    return new Promise((resolve, reject) => {
      const options = { method, path, headers, agent: this.#agent, timeout: idleTimeoutMs };
      const request = this.#http.request(url, options, resolve).on("error", reject);
      request.on("timeout", () =>
        request.destroy(new Error(`no response for ${idleTimeoutMs / 1000} s`)),
      );
      request.end(body);
    });
  }

  async #textOf(response: http.IncomingMessage): Promise<string> {
    let text = "";
    for await (const chunk of response.setEncoding("utf8")) {
      text += chunk;
      if (text.length > responseBytesMax) {
        throw new Error(`a response is larger than ${responseBytesMax >> 20} MiB`);
      }
    }
    return text;
  }

  #errorOf({ statusCode = 0, headers }: http.IncomingMessage, text: string): S3RequestError {
    const field = (name: string): string | undefined =>
      new RegExp(`<${name}>([^<]{1,300})</${name}>`).exec(text)?.[1];
    const code = field("Code") ?? (statusCode === 412 ? "PreconditionFailed" : `${statusCode}`);
    const region = headers["x-amz-bucket-region"] ?? this.#settings.region;
    const hint = region === this.#settings.region ? hints[code] : `set AWS_REGION to ${region}`;
    const isTransient =
      (statusCode >= 500 && statusCode !== 501) ||
      [200, 408, 429].includes(statusCode) ||
      transientCode.test(code);
    const detail = field("Message")?.replace(/\.$/, "") ?? http.STATUS_CODES[statusCode];
    return new S3RequestError(
      isTransient && code !== "PreconditionFailed" ? "unavailable" : "configuration",
      code,
      `${this.#origin} responded with ${code} (${detail})${hint ? `; ${hint}` : ""}`,
    );
  }

  #networkError(cause: unknown): S3RequestError {
    const code = String(Object(cause).code ?? "");
    // The error for a name with several addresses has no message.
    const message = `the request to ${this.#origin} failed: ${errorMessage(cause).trim() || code}`;
    return certificateCode.test(code)
      ? new S3RequestError("configuration", code, `${message}; for a private CA, set AWS_CA_BUNDLE`)
      : new S3RequestError("unavailable", code, message);
  }
}

const isSuccess = ({ statusCode = 0 }: http.IncomingMessage): boolean =>
  statusCode >= 200 && statusCode < 300;
