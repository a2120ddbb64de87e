// A model of what POSIX guarantees after a power cut. A name survives only if it was there when its
// directory was last synced, and a file has the contents that it had when it was last synced.
import { createHash } from "node:crypto";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import path from "node:path";
import type { TestContext } from "node:test";
import { loadPackage } from "../../src/base/loadPackage.ts";
import { engines } from "../storage/lmdb/storeFixture.ts";

const lockFile = /lock\.mdb$|\.quorlet\.lock/;
/** With any of these, LMDB reports a commit before its pages are on disk. */
const unsafeLmdbOptions = ["noSync", "mapAsync", "overlappingSync"];

/** File systems reuse inode numbers, so the creation time is a part of a file's identity. */
const idOf = ({ dev, ino, birthtimeNs }: fs.BigIntStats): string => `${dev}:${ino}:${birthtimeNs}`;
const idAt = (file: string): string => idOf(fs.lstatSync(file, { bigint: true }));
const entryOf = (file: string): string => `${path.basename(file)} ${idAt(file)}`;
const nameOf = (entry: string): string => entry.slice(0, entry.lastIndexOf(" "));
const digestOf = (file: string): string =>
  createHash("sha1").update(fs.readFileSync(file)).digest("hex");

/** Unlike a recursive `readdir`, it follows no links. */
function pathsBelow(directory: string): string[] {
  return fs.readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const file = path.join(directory, entry.name);
    if (lockFile.test(file)) return [];
    return entry.isDirectory() ? [file, ...pathsBelow(file)] : [file];
  });
}

class Disk {
  readonly #root: string;
  /** By identity: the entries of a directory, or the digest of a file. */
  readonly #synced = new Map<string, readonly string[]>();
  /** By identity: whether LMDB syncs the commits of a store, as it was last opened. */
  readonly #syncsCommits = new Map<string, boolean>();
  readonly #earlyPublications: string[] = [];

  constructor(root: string) {
    this.#root = root;
  }

  /**
   * @returns the function that completes the sync. It covers nothing that was written meanwhile.
   */
  beginSync(fd: number): () => void {
    const stats = fs.fstatSync(fd, { bigint: true });
    const id = idOf(stats);
    const all = pathsBelow(this.#root);
    const state = stats.isDirectory()
      ? all.filter((file) => idAt(path.dirname(file)) === id).map(entryOf)
      : all.filter((file) => idAt(file) === id).map(digestOf);
    return () => void this.#synced.set(id, state);
  }

  onStoreOpened(options: Readonly<Record<string, unknown>>): void {
    const isSafe = unsafeLmdbOptions.every((name) => !options[name]);
    this.#syncsCommits.set(idAt(path.join(`${options.path}`, "data.mdb")), isSafe);
  }

  /** A rename or a link can reach the disk at once, and declares the files before it complete. */
  onPublish(from: string, to: string): void {
    const isMoved = (file: string): boolean => file === from || file.startsWith(from + path.sep);
    for (const loss of this.#unsyncedContents(isMoved)) {
      this.#earlyPublications.push(`${loss} when ${path.relative(this.#root, to)} appeared`);
    }
  }

  losses(): string[] {
    const names = pathsBelow(this.#root)
      .filter((file) => !this.#synced.get(idAt(path.dirname(file)))?.includes(entryOf(file)))
      .map((file) => `name of ${path.relative(this.#root, file)}`);
    return [...names, ...this.#unsyncedContents(() => false), ...this.#earlyPublications];
  }

  /** Names that are gone, but were there when their directory was last synced. */
  removals(): string[] {
    const all = [this.#root, ...pathsBelow(this.#root)];
    return all
      .filter((file) => fs.lstatSync(file).isDirectory())
      .flatMap((at) => (this.#synced.get(idAt(at)) ?? []).map((one) => path.join(at, nameOf(one))))
      .filter((file) => !all.includes(file))
      .map((file) => `removal of ${path.relative(this.#root, file)}`);
  }

  /** LMDB leaves its last commit to the next one. The log covers that only for a store in use. */
  #unsyncedContents(needsLastCommit: (file: string) => boolean): string[] {
    return pathsBelow(this.#root)
      .filter((file) => fs.lstatSync(file).isFile() && fs.lstatSync(file).size > 0)
      .filter((file) => needsLastCommit(file) || !this.#syncsCommits.get(idAt(file)))
      .filter((file) => !this.#synced.get(idAt(file))?.includes(digestOf(file)))
      .map((file) => `contents of ${path.relative(this.#root, file)}`);
  }
}

/**
 * Observes this thread until the test ends. Only one operation at a time may write below `root`.
 *
 * @param onPublish is called before each rename and link.
 * @returns a function that lists what a power cut could lose below `root`, except locks. It
 *   includes the contents that were not synced at the time of an earlier rename or link. Removals
 *   are listed on request, because a temporary file may return.
 */
export function trackUnsynced(
  t: TestContext,
  root: string,
  onPublish?: (to: string) => void,
): (options?: { readonly removals: boolean }) => string[] {
  const disk = new Disk(root);
  for (const name of ["fsync", "fdatasync"] as const) {
    t.mock.method(fs, `${name}Sync`, (fd: number) => disk.beginSync(fd)());
    t.mock.method(fs, name, (fd: number, done: fs.NoParamCallback) => {
      const complete = disk.beginSync(fd);
      // Slower than other calls, so that code that does not wait for it gets ahead of it.
      setTimeout(() => {
        complete();
        done(null);
      }, 2);
    });
  }
  for (const name of ["rename", "link"] as const) {
    const observed =
      <T>(publish: (from: string, to: string) => T) =>
      (from: string, to: string): T => {
        disk.onPublish(from, to);
        onPublish?.(to);
        return publish(from, to);
      };
    t.mock.method(fs, `${name}Sync`, observed(fs[`${name}Sync`]));
    t.mock.method(fs.promises, name, observed(fs.promises[name]));
  }
  observeStores(t, disk);
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.reset();
    syncBuiltinESMExports();
  });
  return (options) => [...disk.losses(), ...(options?.removals ? disk.removals() : [])];
}

interface Opener {
  open(options: Record<string, unknown>): unknown;
}

/** LMDB syncs in native code, so the model relies on the options that its packages receive. */
function observeStores(t: TestContext, disk: Disk): void {
  for (const engine of engines) {
    const loaded: Opener & { Env: { prototype: Opener } } = loadPackage(engine);
    const opener = engine === "lmdb" ? loaded : loaded.Env.prototype;
    const { open } = opener;
    t.mock.method(opener, "open", function (this: Opener, options: Record<string, unknown>) {
      const opened = open.call(this, options);
      disk.onStoreOpened({ overlappingSync: engine === "lmdb", ...options });
      return opened;
    });
  }
}
