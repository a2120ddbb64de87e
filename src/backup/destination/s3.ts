// A destination in a bucket of an S3-compatible service.
import { S3mini, type UploadPart } from "s3mini";
import { assert } from "../../base/assert.ts";
import { errorMessage } from "../../base/builtins.ts";
import {
  byName,
  type Chunks,
  type Destination,
  DestinationError,
  isObjectName,
  type StoredObject,
} from "./destination.ts";
import type { S3Settings } from "./s3Settings.ts";
import { type S3Limits, S3RequestError, S3Transport } from "./s3Transport.ts";

/** One part is in memory at a time. S3 allows 10,000, so an object can have 156 GiB. */
const partBytes = 16 << 20;
const partsMax = 10_000;
const defaultLimits: S3Limits = { idleTimeoutMs: 30_000, retryDelaysMs: [200, 1_000] };
/** An empty object that tests conditional writes. It is not a valid name, so listings omit it. */
const probeName = ".write-test";

export class S3Destination implements Destination {
  readonly location: string;
  readonly #settings: S3Settings;
  readonly #transport: S3Transport;
  readonly #s3: S3mini;

  private constructor(settings: S3Settings, limits: S3Limits) {
    this.location = settings.location;
    this.#settings = settings;
    this.#transport = new S3Transport(settings, limits);
    this.#s3 = new S3mini({
      endpoint: settings.bucketUrl,
      // The transport signs the requests.
      accessKeyId: "",
      secretAccessKey: "",
      fetch: (url, { method = "GET", body } = {}) =>
        this.#transport.fetch(new URL(String(url)), method, body as string | Uint8Array),
    });
  }

  static async open(
    settings: S3Settings,
    willWrite: boolean,
    limits: S3Limits = defaultLimits,
  ): Promise<S3Destination> {
    const destination = new S3Destination(settings, limits);
    // Some servers would create a misspelled bucket at the first write.
    await destination.#attempt("open", destination.#s3.listObjects("/", settings.folder, 1));
    if (willWrite) await destination.#checkConditionalWrites();
    return destination;
  }

  async create(name: string, content: Chunks): Promise<boolean> {
    const key = this.#keyOf(name);
    const action = `write ${name} to`;
    const parts: UploadPart[] = [];
    let uploadId: string | undefined;
    try {
      for await (const part of partsOf(content)) {
        if (uploadId === undefined && part.length < partBytes) {
          return await this.#attempt(action, ifAbsent(this.#s3.putObject(key, part)));
        }
        if (part.length === 0) break;
        if (parts.length === partsMax) {
          const message = `${name} exceeds the limit of ${partsMax} parts of ${partBytes >> 20} MiB`;
          throw new DestinationError("configuration", message);
        }
        uploadId ??= await this.#attempt(action, this.#s3.getMultipartUploadId(key));
        const upload = this.#s3.uploadPart(key, uploadId, part, parts.length + 1);
        parts.push(await this.#attempt(action, upload));
      }
      assert(uploadId !== undefined, "content of several parts has an upload");
      const completion = this.#s3.completeMultipartUpload(key, uploadId, parts);
      const isCreated = await this.#attempt(action, ifAbsent(completion));
      if (isCreated) uploadId = undefined;
      return isCreated;
    } finally {
      // If this fails too, the parts stay until the bucket's lifecycle rule removes them.
      if (uploadId) await this.#s3.abortMultipartUpload(key, uploadId).catch(() => {});
    }
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void> {
    const path = this.#keyOf(name).split("/").map(encodeURIComponent).join("/");
    try {
      yield* this.#transport.download(new URL(`${this.#settings.bucketUrl}/${path}`));
    } catch (error) {
      if (!hasCode(error, "NoSuchKey")) throw this.#errorOf(`read ${name} from`, error);
      throw new DestinationError("missing", `${name} is missing from ${this.location}`);
    }
  }

  async list(prefix = ""): Promise<StoredObject[]> {
    const { folder } = this.#settings;
    const listing = this.#s3.listObjects("/", folder + prefix, undefined, { delimiter: "/" });
    return ((await this.#attempt("list", listing)) ?? [])
      .map(({ Key, Size }) => ({ name: Key.slice(Key.lastIndexOf("/") + 1), bytes: Size }))
      .filter(({ name }) => isObjectName(name))
      .sort(byName);
  }

  async remove(name: string): Promise<void> {
    await this.#s3.deleteObject(this.#keyOf(name)).catch((error: unknown) => {
      if (!hasCode(error, "NoSuchKey")) throw this.#errorOf(`remove ${name} from`, error);
    });
  }

  /** A server that ignores the condition would let two writers replace each other's objects. */
  async #checkConditionalWrites(): Promise<void> {
    const put = (): Promise<boolean> =>
      ifAbsent(this.#s3.putObject(this.#settings.folder + probeName, "")).catch((error) => {
        if (hasCode(error, "NotImplemented")) return true;
        throw this.#errorOf("write to", error);
      });
    if ((await put()) && (await put())) {
      const message = `the server of ${this.location} must support conditional writes (If-None-Match)`;
      throw new DestinationError("configuration", message);
    }
  }

  #keyOf(name: string): string {
    assert(isObjectName(name), "an object name has only letters, digits, dots and dashes");
    return this.#settings.folder + name;
  }

  #attempt<T>(action: string, work: Promise<T>): Promise<T> {
    return work.catch((error: unknown) => {
      throw this.#errorOf(action, error);
    });
  }

  #errorOf(action: string, cause: unknown): DestinationError {
    const kind = cause instanceof S3RequestError ? cause.kind : "unavailable";
    const message = `cannot ${action} ${this.location}: ${errorMessage(cause)}`;
    return new DestinationError(kind, message, { cause });
  }
}

const hasCode = (error: unknown, code: string): boolean =>
  error instanceof S3RequestError && error.errorCode === code;

/** @returns false if the request failed because the object exists. */
const ifAbsent = (request: Promise<unknown>): Promise<boolean> =>
  request.then(
    () => true,
    (error: unknown) => (hasCode(error, "PreconditionFailed") ? false : Promise.reject(error)),
  );

/** Yields full parts, and then one that is shorter and may be empty. Some services reject unequal parts. */
async function* partsOf(content: Chunks): AsyncGenerator<Buffer, void> {
  const pending: Uint8Array[] = [];
  let free = partBytes;
  for await (let chunk of content) {
    while (chunk.length >= free) {
      pending.push(chunk.subarray(0, free));
      chunk = chunk.subarray(free);
      free = partBytes;
      yield Buffer.concat(pending.splice(0));
    }
    pending.push(chunk);
    free -= chunk.length;
  }
  yield Buffer.concat(pending);
}
