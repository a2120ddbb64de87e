// The requests to an S3 bucket, with retries. The build makes this module and the SDK a file of
// their own, so other modules must load it with `import()`, and cannot share classes with it.
import { createHash, getFips } from "node:crypto";
import type { Readable } from "node:stream";
import { setTimeout as delay } from "node:timers/promises";
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { createClient } from "./s3Client.ts";
import type { CredentialSource } from "./s3Credentials.ts";
import {
  explainCredentialsError,
  explainRequestError,
  mayNeedOtherKeys,
  S3RequestError,
} from "./s3Errors.ts";
import { S3Handler } from "./s3Handler.ts";
import type { S3Settings } from "./s3Settings.ts";

export interface S3Limits {
  /** A request fails if the server neither accepts nor sends data for this long. */
  readonly idleTimeoutMs: number;
  /** The pause before each retry. */
  readonly retryDelaysMs: readonly number[];
}

export interface S3Options {
  readonly write: boolean;
  readonly limits?: S3Limits;
  /** Ends requests and the pauses between them. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * The outcome of a conditional write. It is `uncertain` if an earlier attempt may have succeeded.
 */
export type WriteOutcome = "created" | "exists" | "uncertain";

export interface Upload {
  add(part: Uint8Array): Promise<void>;
  complete(): Promise<WriteOutcome>;
  /** If this fails, the parts stay until the bucket's lifecycle rule removes them. */
  abort(): Promise<void>;
}

const defaultLimits: S3Limits = {
  idleTimeoutMs: 30_000,
  retryDelaysMs: [200, 1_000, 2_000, 4_000, 8_000, 8_000, 8_000],
};
/**
 * Few retries suffice if the endpoint may be wrong, or if a running backup will log the failure and
 * repeat the step.
 */
const briefRetries = 2;
/** A request that times out has already waited for longer than all pauses together. */
const timeoutsMax = 3;
const permissions = {
  list: "s3:ListBucket",
  get: "s3:GetObject (and kms:Decrypt with SSE-KMS)",
  put: "s3:PutObject (and kms:GenerateDataKey with SSE-KMS), and QUORLET_S3_SSE if a policy requires encryption",
  part: "s3:PutObject (and kms:Decrypt with SSE-KMS)",
  abort: "s3:AbortMultipartUpload",
  delete: "s3:DeleteObject",
} as const;

type Operation = keyof typeof permissions;

/** The failures of one request. */
interface Failures {
  count: number;
  timeouts: number;
  hasReloadedKeys?: boolean;
}

/** Methods fail with an `S3RequestError`, or with the reason of the signal. */
export class S3Bucket {
  readonly #settings: S3Settings;
  readonly #options: Required<S3Options>;
  readonly #handler: S3Handler;
  readonly #client: S3Client;
  readonly #region: string;
  /** The source of the credentials, or undefined if the keys are in environment variables. */
  readonly #credentialSource: CredentialSource | undefined;
  #hasCredentials = false;
  #hasResponded = false;

  private constructor(
    settings: S3Settings,
    options: Required<S3Options>,
    handler: S3Handler,
    { client, region, credentialSource }: Awaited<ReturnType<typeof createClient>>,
  ) {
    this.#settings = settings;
    this.#options = options;
    this.#handler = handler;
    this.#client = client;
    this.#region = region;
    this.#credentialSource = credentialSource;
  }

  static async create(settings: S3Settings, options: S3Options): Promise<S3Bucket> {
    const { write, limits = defaultLimits, signal } = options;
    const handler = new S3Handler(settings, limits.idleTimeoutMs, signal);
    const client = await createClient(settings, handler);
    return new S3Bucket(settings, { write, limits, signal }, handler, client);
  }

  /** Yields the objects whose key starts with the prefix and has no further slash, in pages. */
  async *list(Prefix: string, MaxKeys?: number): AsyncGenerator<{ key: string; bytes: number }[]> {
    const query = { Bucket: this.#settings.bucket, Prefix, Delimiter: "/", MaxKeys };
    let ContinuationToken: string | undefined;
    for (;;) {
      const input = { ...query, ContinuationToken };
      const page = await this.#request("list", (s3) => s3.send(new ListObjectsV2Command(input)));
      yield (page.Contents ?? []).map(({ Key = "", Size = 0 }) => ({ key: Key, bytes: Size }));
      if (!page.IsTruncated) return;

      if (!page.NextContinuationToken || page.NextContinuationToken === ContinuationToken) {
        const message = `${this.#handler.server} sent an incomplete listing without a new continuation token`;
        throw new S3RequestError("configuration", "", message);
      }
      ContinuationToken = page.NextContinuationToken;
    }
  }

  /** Streams an object. After a broken connection, it resumes at the first missing byte. */
  async *get(key: string): AsyncGenerator<Uint8Array, void> {
    let received = 0;
    let size: number | undefined;
    let etag: string | undefined;
    let failures: Failures = { count: 0, timeouts: 0 };

    while (received !== size) {
      const rest = received > 0 && { Range: `bytes=${received}-`, IfMatch: etag };
      const input = { ...this.#objectInput(key), ...rest };
      const send = (s3: S3Client) => s3.send(new GetObjectCommand(input));
      const { Body, ETag, ContentLength, $metadata } = await this.#request("get", send, failures);
      etag ??= ETag;
      size ??= ContentLength;

      // A server may ignore the range.
      let at = $metadata.httpStatusCode === 206 ? received : 0;
      try {
        for await (const chunk of Body as Readable) {
          this.#options.signal?.throwIfAborted();
          const fresh: Uint8Array = chunk.subarray(Math.max(0, received - at));
          at += chunk.length;
          if (fresh.length === 0) continue;
          received = at;
          failures = { count: 0, timeouts: 0 };
          yield fresh;
        }
        return;
      } catch (error) {
        await this.#pauseOrThrow("get", error, failures);
      }
    }
  }

  /** Stores an object unless its key exists. */
  put(key: string, bytes: Uint8Array): Promise<WriteOutcome> {
    const input = { ...this.#newObjectInput(key), ...withChecksum(bytes), IfNoneMatch: "*" };
    return this.#ifAbsent("put", (s3) => s3.send(new PutObjectCommand(input)));
  }

  /** Starts an upload in parts, which never replaces an object. */
  async startUpload(key: string): Promise<Upload> {
    const { UploadId } = await this.#request("put", (s3) =>
      s3.send(new CreateMultipartUploadCommand(this.#newObjectInput(key))),
    );
    const upload = { ...this.#objectInput(key), UploadId };
    const Parts: { PartNumber: number; ETag: string | undefined }[] = [];

    return {
      add: async (part) => {
        const input = { ...upload, ...withChecksum(part), PartNumber: Parts.length + 1 };
        const { ETag } = await this.#request("part", (s3) => s3.send(new UploadPartCommand(input)));
        Parts.push({ PartNumber: input.PartNumber, ETag });
      },
      complete: () => {
        const input = { ...upload, MultipartUpload: { Parts }, IfNoneMatch: "*" };
        return this.#ifAbsent("part", (s3) => s3.send(new CompleteMultipartUploadCommand(input)));
      },
      abort: async () => {
        const send = (s3: S3Client) => s3.send(new AbortMultipartUploadCommand(upload));
        await this.#request("abort", send).catch(() => {});
      },
    };
  }

  async delete(key: string): Promise<void> {
    await this.#request("delete", (s3) => s3.send(new DeleteObjectCommand(this.#objectInput(key))));
  }

  #objectInput(Key: string): { Bucket: string; Key: string } {
    return { Bucket: this.#settings.bucket, Key };
  }

  #newObjectInput(key: string): CreateMultipartUploadCommand["input"] {
    const { encryption, kmsKeyId } = this.#settings;
    return { ...this.#objectInput(key), ServerSideEncryption: encryption, SSEKMSKeyId: kmsKeyId };
  }

  async #ifAbsent(
    operation: Operation,
    send: (s3: S3Client) => Promise<unknown>,
  ): Promise<WriteOutcome> {
    const failures: Failures = { count: 0, timeouts: 0 };
    try {
      await this.#request(operation, send, failures);
      return "created";
    } catch (error) {
      const { code } = error as S3RequestError;
      const wasRepeated = failures.count > 0;
      if (code === "PreconditionFailed") return wasRepeated ? "uncertain" : "exists";
      // A completed upload no longer exists.
      if (code === "NoSuchUpload" && wasRepeated) return "uncertain";
      throw error;
    }
  }

  async #request<T>(
    operation: Operation,
    send: (s3: S3Client) => Promise<T>,
    failures: Failures = { count: 0, timeouts: 0 },
  ): Promise<T> {
    for (;;) {
      try {
        // Fetching the SDK's cached credentials first separates their errors from the bucket's.
        await this.#client.config.credentials().catch((cause: unknown) => {
          throw explainCredentialsError(cause, this.#credentialSource?.name, this.#hasCredentials);
        });
        this.#hasCredentials = true;

        const result = await send(this.#client);
        this.#hasResponded = true;
        return result;
      } catch (error) {
        await this.#pauseOrThrow(operation, error, failures);
      }
    }
  }

  async #pauseOrThrow(operation: Operation, cause: unknown, failures: Failures): Promise<void> {
    const { write, limits, signal } = this.#options;
    signal?.throwIfAborted();

    const permission = permissions[operation];
    const context = { server: this.#handler.server, region: this.#region, permission };
    const error = explainRequestError(cause, context);
    // Only an error without a response is already an `S3RequestError`.
    this.#hasResponded ||= error !== cause;

    const source = this.#credentialSource;
    if (source === undefined && error.code === "ExpiredToken") {
      throw new S3RequestError("expired", error.code, error.message, cause);
    }
    if (source?.reload && mayNeedOtherKeys(error) && !failures.hasReloadedKeys) {
      failures.hasReloadedKeys = true;
      return source.reload();
    }

    // A failure would discard a whole restore, or the earlier parts of an upload.
    const isPatient = this.#hasResponded && (!write || operation === "part");
    const delaysMs = isPatient ? limits.retryDelaysMs : limits.retryDelaysMs.slice(0, briefRetries);
    const delayMs = delaysMs[failures.count];
    if (error.code === "ETIMEDOUT") failures.timeouts++;
    const canRecover = error.kind === "unavailable" && error.code !== "NoSuchUpload";
    if (!canRecover || delayMs === undefined || failures.timeouts === timeoutsMax) throw error;

    failures.count++;
    await delay(delayMs, undefined, { signal });
  }
}

/** Buckets with Object Lock require a checksum. In FIPS mode, Node does not provide MD5. */
const withChecksum = (Body: Uint8Array): { Body: Uint8Array; ContentMD5: string | undefined } => ({
  Body,
  ContentMD5: getFips() ? undefined : createHash("md5").update(Body).digest("base64"),
});
