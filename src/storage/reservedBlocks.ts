// Decides whether this process may use the blocks that ext4 reserves, by default 5% for root.
import fs from "node:fs";
import { attempt } from "../base/attempt.ts";

/** The result for each device. */
const results = new Map<number, boolean>();

/** @param directory on ext4. @returns false also if this cannot be determined. */
export function mayUseReservedBlocks(directory: string): boolean {
  if (process.geteuid?.() !== 0) return false;

  const isAllowed = attempt(() => {
    const { dev } = fs.statSync(directory);
    return results.getOrInsertComputed(dev, () => isRealRoot() && isReservedForRoot(dev));
  });
  return isAllowed === true;
}

/** To a file system, the root of a user namespace is an ordinary user. */
const isRealRoot = (): boolean =>
  /^\s*0\s+0\s+4294967295\s*$/.test(fs.readFileSync("/proc/self/uid_map", "utf8"));

/** The option `resuid` gives the blocks to another user. */
function isReservedForRoot(dev: number): boolean {
  const major = (dev >> 8) & 0xfff;
  const minor = (dev & 0xff) | ((dev >>> 12) & 0xfff00);
  const mounts = fs.readFileSync("/proc/self/mountinfo", "utf8").split("\n");
  const mount = mounts.find((line) => line.split(" ")[2] === `${major}:${minor}`);
  return mount !== undefined && !/,resuid=[1-9]/.test(mount);
}
