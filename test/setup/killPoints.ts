// Records the state in which a kill after each file operation would leave a directory. One run of a
// command yields all of them. Unlike a power cut, a kill loses no write that was not synced.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { mock } from "node:test";

/** The contents of each file, and undefined for each directory. Parents come first. */
export type Tree = ReadonlyMap<string, Buffer | undefined>;

const operations = ["open", "mkdir", "rename", "unlink", "rmdir", "copyFile", "writeFile"] as const;
const { openSync, closeSync } = fs;

export function readTree(root: string): Tree {
  const names = fs.readdirSync(root, { recursive: true, encoding: "utf8" }).sort();
  return new Map(
    names.map((name) => {
      const file = join(root, name);
      // LMDB loses its locks if this process closes a descriptor of the file, and ignores old ones.
      if (name.endsWith("lock.mdb")) return [name, Buffer.alloc(0)];
      if (fs.statSync(file).isDirectory()) return [name, undefined];
      const fd = openSync(file, "r");
      const bytes = fs.readFileSync(fd);
      closeSync(fd);
      return [name, bytes];
    }),
  );
}

export function writeTree(root: string, tree: Tree): void {
  fs.rmSync(root, { recursive: true, force: true });
  fs.mkdirSync(root);
  for (const [name, bytes] of tree) {
    if (bytes === undefined) fs.mkdirSync(join(root, name));
    else fs.writeFileSync(join(root, name), bytes);
  }
}

/** Who holds a lock is irrelevant after a kill. */
const withoutLocks = (tree: Tree): Tree =>
  new Map([...tree].filter(([name]) => !name.endsWith(".quorlet.lock")));

function isSame(a: Tree, b: Tree): boolean {
  const first = withoutLocks(a);
  const second = withoutLocks(b);
  const isEqual = ([name, bytes]: [string, Buffer | undefined]): boolean =>
    second.has(name) && (bytes === undefined || second.get(name)?.equals(bytes) === true);
  return first.size === second.size && [...first].every(isEqual);
}

/** @returns the distinct states of `root` during `run`, from the first change to the last. */
export async function killPoints(root: string, run: () => Promise<unknown>): Promise<Tree[]> {
  const trees = [readTree(root)];
  const record = (): void => {
    let tree: Tree;
    try {
      tree = readTree(root);
    } catch (error) {
      // An operation in the thread pool has removed a file meanwhile. The next call records that.
      if (Object(error).code === "ENOENT") return;
      throw error;
    }
    if (!isSame(tree, trees.at(-1) ?? new Map())) trees.push(tree);
  };
  const recordBefore = <Name extends string>(owner: Record<Name, CallableFunction>, name: Name) => {
    const original = owner[name];
    return mock.method(
      owner as Record<string, () => unknown>,
      name as string,
      (...args: unknown[]) => {
        if (typeof args[0] === "string" && args[0].startsWith(root)) record();
        return original(...args);
      },
    );
  };
  const mocks = [
    ...operations.flatMap((name) => [
      recordBefore(fs.promises, name),
      recordBefore(fs, `${name}Sync`),
    ]),
    mock.method(fs.promises, "rm", removeInSteps),
  ];
  syncBuiltinESMExports();
  try {
    await run();
    record();
  } finally {
    for (const one of mocks) one.mock.restore();
    syncBuiltinESMExports();
  }
  return trees.slice(1);
}

/** A recursive removal can be interrupted too. */
async function removeInSteps(file: string, options?: fs.RmOptions): Promise<void> {
  const stats = fs.lstatSync(file, { throwIfNoEntry: false });
  if (stats === undefined && options?.force) return;
  if (!stats?.isDirectory() || !options?.recursive) return fs.promises.unlink(file);
  for (const name of fs.readdirSync(file)) await removeInSteps(join(file, name), options);
  await fs.promises.rmdir(file);
}
