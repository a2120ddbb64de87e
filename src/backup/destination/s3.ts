// A destination in a bucket of an S3-compatible service.
import { createHash } from "node:crypto";
import { assert } from "../../base/assert.ts";
import {
  byName,
  type Chunks,
  type Destination,
  DestinationError,
  isObjectName,
  type StoredObject,
} from "./destination.ts";
import type { S3Bucket, S3Options, Upload, WriteOutcome } from "./s3Bucket.ts";
import type { S3RequestError } from "./s3Errors.ts";
import type { S3Settings } from "./s3Settings.ts";

/** One part is in memory at a time. S3 allows 10,000, so an object can have 156 GiB. */
const partBytes = 16 << 20;
const partsMax = 10_000;
/** An empty object that tests conditional writes. It is not a valid name, so listings omit it. */
const probeName = ".write-test";

export class S3Destination implements Destination {
  readonly location: string;
  readonly #folder: string;
  readonly #bucket: S3Bucket;

  private constructor({ location, folder }: S3Settings, bucket: S3Bucket) {
    this.location = location;
    this.#folder = folder;
    this.#bucket = bucket;
  }

  static async open(settings: S3Settings, options: S3Options): Promise<S3Destination> {
    const { S3Bucket } = await import("./s3Bucket.ts");
    const bucket = await S3Bucket.create(settings, options).catch((error: unknown) => {
      throw toDestinationError(`open ${settings.location}`, error);
    });
    const destination = new S3Destination(settings, bucket);

    // Some servers would create a misspelled bucket at the first write.
    await destination.#attempt("open", bucket.list(settings.folder, 1).next());
    if (options.write) {
      await destination.#checkConditionalWrites();
      await destination.#checkUploadsInParts();
    }
    return destination;
  }

  async create(name: string, content: Chunks): Promise<boolean> {
    const key = this.#resolveKey(name);
    const step = <T>(work: Promise<T>): Promise<T> => this.#attempt(`write ${name} to`, work);
    const hash = createHash("sha256");

    let upload: Upload | undefined;
    let parts = 0;
    let outcome: WriteOutcome | undefined;
    try {
      for await (const part of splitIntoParts(content)) {
        hash.update(part);
        if (upload === undefined && part.length < partBytes) {
          outcome = await step(this.#bucket.put(key, part));
        } else if (part.length > 0) {
          parts++;
          if (parts > partsMax) {
            const message = `${name} exceeds the limit of ${partsMax} parts of ${partBytes >> 20} MiB`;
            throw new DestinationError("configuration", message);
          }
          upload ??= await step(this.#bucket.startUpload(key));
          await step(upload.add(part));
        }
      }
      if (upload) outcome = await step(upload.complete());
    } finally {
      if (outcome !== "created") await upload?.abort();
    }

    if (outcome !== "uncertain") return outcome === "created";
    return (await this.#storedHash(name)) === hash.digest("hex");
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void> {
    for (let mayRepeat = true; ; mayRepeat = false) {
      try {
        for await (const chunk of this.#bucket.get(this.#resolveKey(name))) {
          mayRepeat = false;
          yield chunk;
        }
        return;
      } catch (error) {
        // If the right to list is limited to a path, some services deny reads of missing objects.
        const isDenied = hasCode(error, "AccessDenied");
        const isMissing = isDenied ? !(await this.has(name)) : hasCode(error, "NoSuchKey");
        if (isMissing) {
          throw new DestinationError("missing", `${name} is missing from ${this.location}`);
        }
        // A running backup may have stored the object between the read and the listing.
        if (!(isDenied && mayRepeat)) throw this.#wrapError(`read ${name} from`, error);
      }
    }
  }

  /** A listing needs no other right than usual, whereas a missing object's HEAD can be denied. */
  async has(name: string): Promise<boolean> {
    return (await this.list(name)).some((object) => object.name === name);
  }

  async list(prefix = ""): Promise<StoredObject[]> {
    const objects: StoredObject[] = [];
    try {
      for await (const page of this.#bucket.list(this.#folder + prefix)) {
        for (const { key, bytes } of page) {
          const name = key.slice(key.lastIndexOf("/") + 1);
          if (isObjectName(name)) objects.push({ name, bytes });
        }
      }
    } catch (error) {
      throw this.#wrapError("list", error);
    }
    return objects.sort(byName);
  }

  async remove(name: string): Promise<void> {
    await this.#bucket.delete(this.#resolveKey(name)).catch((error: unknown) => {
      if (!hasCode(error, "NoSuchKey")) throw this.#wrapError(`remove ${name} from`, error);
    });
  }

  /**
   * The hash shows whether this writer's unconfirmed attempt or another writer stored the object.
   */
  async #storedHash(name: string): Promise<string> {
    const hash = createHash("sha256");
    try {
      for await (const chunk of this.read(name)) hash.update(chunk);
    } catch (cause) {
      if ((cause as DestinationError).kind !== "missing") throw cause;
      const message = `cannot write ${name} to ${this.location}: it is missing after its upload`;
      throw new DestinationError("unavailable", message, { cause });
    }
    return hash.digest("hex");
  }

  /** A server that ignores the condition would let two writers replace each other's objects. */
  async #checkConditionalWrites(): Promise<void> {
    const put = (): Promise<WriteOutcome> =>
      this.#bucket.put(this.#folder + probeName, Buffer.alloc(0)).catch((error: unknown) => {
        if (hasCode(error, "NotImplemented")) return "created";
        throw this.#wrapError("write to", error);
      });
    // The first write may create the probe, but the second one must then be rejected.
    if ((await put()) === "created" && (await put()) === "created") {
      const message = `the server of ${this.location} must support conditional writes (If-None-Match)`;
      throw new DestinationError("configuration", message);
    }
  }

  /** Uploads in parts can need more rights, which would otherwise show only once the data grows. */
  async #checkUploadsInParts(): Promise<void> {
    let upload: Upload | undefined;
    try {
      upload = await this.#bucket.startUpload(this.#folder + probeName);
      await upload.add(Buffer.alloc(1));
    } catch (error) {
      if (hasCode(error, "AccessDenied")) throw this.#wrapError("write large files to", error);
    } finally {
      await upload?.abort();
    }
  }

  #resolveKey(name: string): string {
    assert(isObjectName(name), "an object name has only letters, digits, dots and dashes");
    return this.#folder + name;
  }

  #attempt<T>(action: string, work: Promise<T>): Promise<T> {
    return work.catch((error: unknown) => {
      throw this.#wrapError(action, error);
    });
  }

  #wrapError(action: string, cause: unknown): unknown {
    return toDestinationError(`${action} ${this.location}`, cause);
  }
}

function toDestinationError(action: string, cause: unknown): unknown {
  if (!isRequestError(cause)) return cause;
  return new DestinationError(cause.kind, `cannot ${action}: ${cause.message}`, { cause });
}

const isRequestError = (error: unknown): error is S3RequestError =>
  Object(error).name === "S3RequestError";

const hasCode = (error: unknown, code: string): boolean =>
  isRequestError(error) && error.code === code;

/** Yields equal parts, as some services require, and then a shorter one that may be empty. */
async function* splitIntoParts(content: Chunks): AsyncGenerator<Buffer, void> {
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
