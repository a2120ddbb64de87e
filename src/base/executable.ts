// What the rest of the source can ask of Quorlet's single executable. src/executable/main.ts
// provides it in each thread.

export interface Executable {
  readonly findFile: (path: string | URL) => Buffer | undefined;
  /** Calls flock(2) without waiting. "missing" means that the file system has no locks. */
  readonly flock: (fd: number, isShared: boolean) => "locked" | "taken" | "missing";
}

/** A global, because each script of the bundle has its own copy of this module. */
export const executableKey = "quorletExecutable";

/** Unlike `isSea` of node:sea, this finds nothing in another executable that embeds a cluster. */
export const findExecutable = (): Executable | undefined => Reflect.get(globalThis, executableKey);

export const isExecutable = (): boolean => findExecutable() !== undefined;

/**
 * Code that opens a file of the bundle must try this first, since the executable's files are not on
 * the disk.
 * @returns the bytes without copying them; writing to them would crash the process. Undefined
 * outside the executable, and for any other file.
 */
export const embeddedFile = (path: string | URL): Buffer | undefined =>
  findExecutable()?.findFile(path);
