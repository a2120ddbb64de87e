// A destination in a directory, with one file per object.
//
//   <directory>/.partial/    files being written; each is linked under its name once it is synced
import { randomUUID } from "node:crypto";
import { createReadStream } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { assert } from "../../base/assert.ts";
import { errorCode } from "../../base/builtins.ts";
import { isSystemError } from "../../base/fileError.ts";
import {
  makeDirectoryDurably,
  syncDirectoryAsync,
  syncHandle,
} from "../../storage/syncDirectory.ts";
import {
  byName,
  type Chunks,
  type Destination,
  DestinationError,
  isObjectName,
  type StoredObject,
} from "./destination.ts";

const partialName = ".partial";
/** Only files with such a name are removed, because other programs also use `.partial`. */
const partialFile = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
/**
 * A partial file without a write for this long was left by a crash. If its writer is only slow,
 * that write fails and no object is damaged.
 */
const abandonedAfterMs = 10 * 60_000;
const readChunkBytes = 1 << 20;
const statsAtOnce = 64;
const configurationCodes = ["EACCES", "EPERM", "EROFS", "ENOTDIR", "EEXIST", "ENAMETOOLONG"];
/** How file systems without hard links, such as exFAT and some network mounts, reject one. */
const noLinkCodes = ["EPERM", "ENOTSUP", "ENOSYS", "EISDIR"];

function ignoreMissing(error: unknown): undefined {
  if (errorCode(error) !== "ENOENT") throw error;
  return undefined;
}

export class DirectoryDestination implements Destination {
  readonly location: string;

  private constructor(directory: string) {
    this.location = directory;
  }

  static async open(directory: string, mayCreate: boolean): Promise<DirectoryDestination> {
    const destination = new DirectoryDestination(directory);
    const found = await destination.#attempt("open", fs.stat(directory).catch(ignoreMissing));
    if (found === undefined && !mayCreate) {
      throw new DestinationError("configuration", `${directory} does not exist`);
    }
    if (found !== undefined && !found.isDirectory()) {
      throw new DestinationError("configuration", `${directory} is not a directory`);
    }

    if (mayCreate) await destination.#attempt("create", makeDirectoryDurably(directory));
    return destination;
  }

  async create(name: string, content: Chunks): Promise<boolean> {
    const file = this.#resolvePath(name);
    const step = <T>(work: Promise<T>): Promise<T> => this.#attempt(`write ${name} to`, work);
    const partial = path.join(await step(this.#preparePartials()), randomUUID());
    const handle = await step(fs.open(partial, "wx", 0o600));

    try {
      try {
        for await (const chunk of content) await step(handle.appendFile(chunk));
        await step(syncHandle(handle));
      } finally {
        await step(handle.close());
      }

      const isCreated = await step(publish(partial, file));
      // The sync is needed even if the name exists, as its writer may have crashed before syncing.
      await step(syncDirectoryAsync(this.location));
      return isCreated;
    } finally {
      // After a failure, the file is removed later as abandoned.
      await fs.unlink(partial).catch(() => {});
    }
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void> {
    try {
      const file = this.#resolvePath(name);
      // Every read allocates a whole chunk, and large buffers cause full garbage collections.
      const highWaterMark = Math.min((await fs.stat(file)).size + 1, readChunkBytes);
      yield* createReadStream(file, { highWaterMark });
    } catch (error) {
      if (errorCode(error) !== "ENOENT") throw this.#wrapError(`read ${name} from`, error);
      throw new DestinationError("missing", `${name} is missing from ${this.location}`);
    }
  }

  async has(name: string): Promise<boolean> {
    const found = fs.stat(this.#resolvePath(name)).catch(ignoreMissing);
    return (await this.#attempt(`find ${name} in`, found))?.isFile() === true;
  }

  async list(prefix = ""): Promise<StoredObject[]> {
    const all = await this.#attempt("list", fs.readdir(this.location));
    const names = all.filter((name) => name.startsWith(prefix) && isObjectName(name));

    const objects: StoredObject[] = [];
    const add = async (name: string): Promise<void> => {
      const found = await fs.stat(this.#resolvePath(name)).catch(ignoreMissing);
      if (found?.isFile()) objects.push({ name, bytes: found.size });
    };
    for (let at = 0; at < names.length; at += statsAtOnce) {
      await this.#attempt("list", Promise.all(names.slice(at, at + statsAtOnce).map(add)));
    }
    return objects.sort(byName);
  }

  async remove(name: string): Promise<void> {
    const action = `remove ${name} from`;
    await this.#attempt(action, fs.unlink(this.#resolvePath(name)).catch(ignoreMissing));
    // The sync keeps removals in order across a power failure.
    await this.#attempt(action, syncDirectoryAsync(this.location));
  }

  /** Creates the directory of partial files, removes abandoned ones, and returns its path. */
  async #preparePartials(): Promise<string> {
    const directory = path.join(this.location, partialName);
    // Parents are not created, since a removed or unmounted destination must not reappear empty.
    await fs.mkdir(directory, { mode: 0o700 }).catch((error: unknown) => {
      if (errorCode(error) !== "EEXIST") throw error;
    });

    for (const name of (await fs.readdir(directory)).filter((name) => partialFile.test(name))) {
      const file = path.join(directory, name);
      const found = await fs.lstat(file).catch(ignoreMissing);
      if (found?.isFile() && Date.now() - found.mtimeMs > abandonedAfterMs) {
        await fs.unlink(file).catch(ignoreMissing);
      }
    }
    return directory;
  }

  #resolvePath(name: string): string {
    assert(isObjectName(name), "an object name has only letters, digits, dots and dashes");
    return path.join(this.location, name);
  }

  #attempt<T>(action: string, work: Promise<T>): Promise<T> {
    return work.catch((error: unknown) => {
      throw this.#wrapError(action, error);
    });
  }

  #wrapError(action: string, cause: unknown): unknown {
    if (!isSystemError(cause)) return cause;
    const kind = configurationCodes.includes(`${errorCode(cause)}`)
      ? "configuration"
      : "unavailable";
    const message = `cannot ${action} ${this.location}: ${cause.message}`;
    return new DestinationError(kind, message, { cause });
  }
}

/** Gives the file its name. Unlike a rename, a link fails if the name exists. */
async function publish(partial: string, file: string): Promise<boolean> {
  try {
    await fs.link(partial, file);
    return true;
  } catch (error) {
    if (errorCode(error) === "EEXIST") return false;
    if (!noLinkCodes.includes(`${errorCode(error)}`)) throw error;
    const message = `${path.dirname(file)} must be on a file system with hard links, which keep two writers from replacing each other's files (${errorCode(error)})`;
    throw new DestinationError("configuration", message, { cause: error });
  }
}
