// Gives a member's data directory a file system of its own.
import { execFileSync, spawnSync } from "node:child_process";
import { chmodSync, mkdirSync, statfsSync } from "node:fs";
import { Unavailable } from "../../../bench/conditions/unavailable.ts";
import type { Cleanup } from "./cleanup.ts";

/** @param source the arguments of `mount` before the directory. @throws {Unavailable} */
export function mountDisk(dataDir: string, source: readonly string[], cleanup: Cleanup): void {
  mkdirSync(dataDir);
  if (spawnSync("mount", [...source, dataDir]).status !== 0) {
    throw new Unavailable("mounting a file system requires root");
  }
  chmodSync(dataDir, 0o700);

  const unmount = (): void => void spawnSync("umount", ["--lazy", dataDir]);
  process.prependListener("exit", unmount);
  cleanup.defer(() => {
    process.off("exit", unmount);
    unmount();
  });
}

/** The file system is on a loop device. @throws {Unavailable} */
export function mountExt4(dataDir: string, mib: number, cleanup: Cleanup): void {
  const image = `${dataDir}.ext4`;
  // A member that runs as root could otherwise use blocks that are not reported as available.
  if (spawnSync("mkfs.ext4", ["-q", "-m", "0", image, `${mib}M`]).status !== 0) {
    throw new Unavailable("creating a file system requires mkfs.ext4");
  }
  mountDisk(dataDir, ["-o", "loop", image], cleanup);
}

export function usedDiskBytes(dataDir: string): number {
  const { blocks, bfree, bsize } = statfsSync(dataDir);
  return (blocks - bfree) * bsize;
}

/** Sets the size of a tmpfs to what it holds, plus `freeBytes`. */
export function leaveFree(dataDir: string, freeBytes: number): void {
  execFileSync("mount", ["-o", `remount,size=${usedDiskBytes(dataDir) + freeBytes}`, dataDir]);
}
