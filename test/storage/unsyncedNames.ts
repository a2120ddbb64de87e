// A model of POSIX's guarantee for names: a directory entry survives a power cut only if it was
// there when its directory was last synced.
import fs from "node:fs";
import path from "node:path";
import type { TestContext } from "node:test";

/** File systems reuse inode numbers, so the creation time is a part of a file's identity. */
const idOf = ({ dev, ino, birthtimeNs }: fs.BigIntStats): string => `${dev}:${ino}:${birthtimeNs}`;

/** Everything below `root`, with the identity of its directory and of the entry itself. */
function entriesBelow(root: string): { name: string; directory: string; entry: string }[] {
  const idAt = (name: string): string => idOf(fs.statSync(path.join(root, name), { bigint: true }));
  return fs.readdirSync(root, { recursive: true, encoding: "utf8" }).map((name) => ({
    name,
    directory: idAt(path.dirname(name)),
    entry: `${path.basename(name)} ${idAt(name)}`,
  }));
}

/**
 * Observes this thread's syncs until the test ends.
 *
 * @returns a function that lists the names below `root` that a power cut could lose, except locks.
 */
export async function trackUnsyncedNames(t: TestContext, root: string): Promise<() => string[]> {
  const synced = new Map<string, readonly string[]>();
  const onSync = (fd: number): void => {
    const stats = fs.fstatSync(fd, { bigint: true });
    if (!stats.isDirectory()) return;
    const inside = entriesBelow(root).filter(({ directory }) => directory === idOf(stats));
    synced.set(
      idOf(stats),
      inside.map(({ entry }) => entry),
    );
  };
  t.mock.method(fs, "fsyncSync", onSync);
  t.mock.method(fs, "fsync", (fd: number, done: fs.NoParamCallback) => {
    onSync(fd);
    done(null);
  });
  return () =>
    entriesBelow(root)
      .filter(({ directory, entry }) => !synced.get(directory)?.includes(entry))
      .map(({ name }) => name)
      .filter((name) => !/lock\.mdb$|\.quorlet\.lock/.test(name));
}
