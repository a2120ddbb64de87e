// Lets one process at a time use a data directory. The lock never outlives its process, not even
// after kill -9.
//
// Linux: flock(2) on a file in the directory. The kernel releases it with the process, and every
// process that can open the file sees it, from any container; on NFS from other machines, too.
// The name of an abstract socket is taken as well, because flock(2) may be unavailable.
// Windows: the name of a pipe.
// Others: a file with the process id; see `lockByFile`.
import { spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { closeSync, constants, existsSync, openSync } from "node:fs";
import fs from "node:fs/promises";
import net from "node:net";
import path from "node:path";
import { errorCode } from "../../base/builtins.ts";
import { findExecutable } from "../../base/executable.ts";
import { DataDirError, inDataDir } from "./dataDirError.ts";

export interface DataDirLock {
  /** Whether every process that can open the directory sees the lock. */
  readonly isVisibleToAll: boolean;
  release(): Promise<void>;
}

export type LockKind = "kernel" | "file";

export interface LockOptions {
  /** A description of this process, shown to others that want the directory. */
  readonly holder?: string;
  readonly kind?: LockKind;
}

/** Temporary files of a lock begin with this name, too. */
export const lockName = ".quorlet.lock";
const hasKernelLocks = process.platform === "linux" || process.platform === "win32";

/** @throws {DataDirError} inUse, or io. */
export async function lockDirectory(
  directory: string,
  { holder = "", kind = hasKernelLocks ? "kernel" : "file" }: LockOptions = {},
): Promise<DataDirLock> {
  return await inDataDir(directory, async () => {
    if (kind === "file") return await lockByFile(directory);
    if (process.platform === "win32") return await lockByPipes(directory);
    return await lockByKernel(directory, holder);
  });
}

/** Whether a process holds the lock of a directory. Creates and changes no file. */
export async function isLocked(directory: string): Promise<boolean> {
  const file = path.join(directory, lockName);
  if (!hasKernelLocks) return isHeld(file);

  if (process.platform === "linux" && existsSync(file)) {
    const shared = await lockForReading(file);
    if (shared === undefined) return true;
    await shared.release();
  }

  const socket = net.connect(await deriveSocketName(directory));
  return once(socket, "connect")
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}

/**
 * Keeps other programs that use flock(2), such as etcd, from writing a file. Several processes may
 * read it at the same time.
 *
 * @returns undefined if a process writes it. Without locks on this system, it is taken to be free.
 * @throws {Error} if the file cannot be read.
 */
export async function lockForReading(
  file: string,
): Promise<Pick<DataDirLock, "release"> | undefined> {
  if (process.platform === "darwin") return openWithSharedLock(file);

  const fd = openSync(file, constants.O_RDONLY);
  const outcome = await flock(fd, "-s").catch((error: unknown) => {
    closeSync(fd);
    throw error;
  });

  if (outcome !== "taken") return { release: async () => closeSync(fd) };
  closeSync(fd);
  return undefined;
}

/** O_SHLOCK of macOS, which has no flock program. Node does not export this constant. */
const sharedLockFlag = 0x10;

function openWithSharedLock(file: string): Pick<DataDirLock, "release"> | undefined {
  try {
    const fd = openSync(file, constants.O_RDONLY | constants.O_NONBLOCK | sharedLockFlag);
    return { release: async () => closeSync(fd) };
  } catch (error) {
    const { code } = Object(error);
    if (code === "EAGAIN") return undefined;
    if (code === "ENOTSUP") return { release: async () => {} };
    throw error;
  }
}

async function lockByKernel(directory: string, holder: string): Promise<DataDirLock> {
  const file = path.join(directory, lockName);
  // Keep the number: garbage collection would close a handle object, and release the lock.
  const fd = openSync(file, constants.O_RDWR | constants.O_CREAT, 0o600);
  try {
    const outcome = await flock(fd);
    if (outcome === "taken") {
      const by = await fs.readFile(file, "utf8").catch(() => "");
      throw new DataDirError({ kind: "inUse", directory, by });
    }

    const name = await lockByName(directory);
    // Other machines see the text only once the file is closed, so `fd` is not used. The text is
    // only information, so errors are ignored.
    await fs.writeFile(file, holder).catch(() => {});
    return {
      isVisibleToAll: outcome === "locked",
      release: async () => {
        await name.release();
        closeSync(fd);
      },
    };
  } catch (error) {
    closeSync(fd);
    const isInUse = error instanceof DataDirError && error.failure.kind === "inUse";
    if (!isInUse || !(await isOpenInThisProcess(file))) throw error;
    throw new DataDirError({ ...error.failure, isThisProcess: true });
  }
}

/** Asks the kernel, because a reloaded module has no state, and containers share process IDs. */
async function isOpenInThisProcess(file: string): Promise<boolean> {
  const target = await fs.realpath(file).catch(() => file);
  const descriptors = "/proc/self/fd";
  for (const fd of await fs.readdir(descriptors).catch(() => [])) {
    const openFile = await fs.readlink(path.join(descriptors, fd)).catch(() => "");
    if (openFile === target) return true;
  }
  return false;
}

/** Takes two pipes. The first has the process ID in its name, to detect a lock of this process. */
async function lockByPipes(directory: string): Promise<DataDirLock> {
  const own = await lockByName(directory, true);
  const shared = await lockByName(directory).catch(async (error: unknown) => {
    await own.release();
    throw error;
  });
  return { isVisibleToAll: true, release: () => shared.release().then(own.release) };
}

/**
 * Node has no flock, so an external program takes the lock (util-linux, busybox). The lock belongs
 * to the open file, not to the process that took it, so it outlives that program.
 *
 * @returns "missing" if the program does not exist or the file system has no locks.
 * @throws {Error} if the program was interrupted: the result is then unknown.
 */
async function flock(
  fd: number,
  mode: "-x" | "-s" = "-x",
): Promise<"locked" | "taken" | "missing"> {
  // The host of the single executable may have no other programs.
  const executable = findExecutable();
  if (executable !== undefined) return executable.flock(fd, mode === "-s");

  let errorText = "";
  try {
    const child = spawn("flock", [mode, "-n", "3"], { stdio: ["ignore", "ignore", "pipe", fd] });
    child.stderr?.on("data", (text: Buffer) => {
      errorText += text.toString();
    });

    const [code, signal] = await once(child, "close");
    if (signal !== null) throw new Error(`flock was ended by ${signal}`);
    if (code === 0) return "locked";
    return code === 1 && errorText === "" ? "taken" : "missing";
  } catch (error) {
    const reason = errorCode(error);
    // ERR_ACCESS_DENIED is Node's own, if its permissions forbid other programs.
    if (["ENOENT", "EACCES", "ERR_ACCESS_DENIED"].includes(String(reason))) return "missing";
    throw error;
  }
}

// Binding is atomic, and the kernel frees the name with the process. Device and inode make the
// name, so that all paths to a directory share one. Linux keeps such names per network namespace.
async function lockByName(directory: string, isThisProcess = false): Promise<DataDirLock> {
  const name = await deriveSocketName(directory);
  const server = net.createServer((socket) => socket.destroy());
  await new Promise<void>((resolve, reject) => {
    server.once("error", (error) => {
      const inUse = "code" in error && error.code === "EADDRINUSE";
      reject(inUse ? new DataDirError({ kind: "inUse", directory, isThisProcess }) : error);
    });
    // Without `exclusive`, the workers of Node's cluster module would share one socket.
    const path = isThisProcess ? `${name}-${process.pid}` : name;
    server.listen({ path, exclusive: true }, resolve);
  });

  // The lock must not keep the process alive.
  server.unref();
  return {
    isVisibleToAll: true,
    release: () => new Promise((resolve) => server.close(() => resolve())),
  };
}

async function deriveSocketName(directory: string): Promise<string> {
  const { dev, ino } = await fs.stat(directory, { bigint: true });
  const prefix = process.platform === "win32" ? "\\\\.\\pipe\\" : "\0";
  return `${prefix}quorlet-${dev}-${ino}`;
}

// 1. Link a file with our process id to the lock's name. This is atomic and fails if the name is
//    taken.
// 2. If the lock's process is gone, remove the lock. Only the process that has linked its file to a
//    second name may do that, so that none removes a lock that another has just taken.
//
// A crash between the two steps leaves the second name behind; the next process removes it and
// gives up.
async function lockByFile(directory: string): Promise<DataDirLock> {
  const unique = `${process.pid}.${randomBytes(6).toString("hex")}`;
  const own = path.join(directory, `${lockName}.${unique}.tmp`);
  const lock = path.join(directory, lockName);
  await fs.writeFile(own, `${unique}.${queryStartTime(process.pid)}`, { mode: 0o600 });

  try {
    const isAcquired = (await link(own, lock)) || (await takeStale(own, lock));
    if (!isAcquired) {
      const holder = await fs.readFile(lock, "utf8").catch(() => "");
      const isThisProcess = holder.startsWith(`${process.pid}.`);
      throw new DataDirError({ kind: "inUse", directory, isThisProcess });
    }
  } finally {
    await fs.rm(own, { force: true });
  }

  return {
    isVisibleToAll: true,
    release: () => fs.rm(lock, { force: true }),
  };
}

/** @returns false if the lock is held, or another process is taking it. */
async function takeStale(own: string, lock: string): Promise<boolean> {
  const taking = `${lock}.taking`;
  if (await isHeld(lock)) return false;
  if (!(await link(own, taking))) {
    if (!(await isHeld(taking))) await fs.rm(taking, { force: true });
    return false;
  }

  try {
    // Check again: the lock may have changed hands before this process got the second name.
    if (await isHeld(lock)) return false;
    await fs.rm(lock, { force: true });
    return await link(own, lock);
  } finally {
    await fs.rm(taking, { force: true });
  }
}

/** @returns false if `to` exists. */
async function link(from: string, to: string): Promise<boolean> {
  try {
    await fs.link(from, to);
    return true;
  } catch (error) {
    if (errorCode(error) === "EEXIST") return false;
    throw error;
  }
}

/** Whether the file names a running process. */
async function isHeld(file: string): Promise<boolean> {
  const text = await fs.readFile(file, "utf8").catch(() => "");
  const pid = Number(text.split(".")[0]);
  if (!Number.isSafeInteger(pid) || pid <= 0) return false;

  // Another process may have been given the same ID.
  const recordedStart = text.split(".")[2];
  if (recordedStart) {
    const actualStart = queryStartTime(pid);
    if (actualStart !== "" && actualStart !== recordedStart) return false;
  }

  return processExists(pid);
}

export function processExists(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    // EPERM: the process exists and belongs to another user.
    return errorCode(error) === "EPERM";
  }
}

/** @returns "" if it is unknown. */
function queryStartTime(pid: number): string {
  const env = { LC_ALL: "C", TZ: "UTC" };
  const { status, stdout } = spawnSync("/bin/ps", ["-o", "lstart=", "-p", `${pid}`], {
    env,
    encoding: "utf8",
  });
  return status === 0 ? stdout.trim() : "";
}
