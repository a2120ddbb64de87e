// Small file systems for tests of a full disk. Mounting one needs root.
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import path from "node:path";
import type { TestContext } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { attempt } from "../../src/base/attempt.ts";

/** ramfs reports no size, and has none. */
export type FileSystemKind = "tmpfs" | "ramfs" | "ext4" | "xfs" | "btrfs";

/** The options of mkfs, and the least size that it accepts. The images are sparse. */
const formats = {
  ext4: { options: ["-m", "0", "-b", "4096"], mebibytesMin: 0 },
  xfs: { options: [], mebibytesMin: 300 },
  btrfs: { options: [], mebibytesMin: 128 },
};

/** `fill` writes this much, since a file system needs blocks for itself too. */
const writtenBytesMin = 64 << 20;

const run = (command: string, ...args: string[]): unknown =>
  execFileSync(command, args, { stdio: "ignore" });

export class SmallDisk {
  readonly path: string;
  readonly #filler: string;
  readonly #lastFiller: string;

  private constructor(mount: string) {
    this.path = mount;
    this.#filler = path.join(mount, "filler");
    this.#lastFiller = path.join(mount, "last-filler");
  }

  /**
   * @param options for mkfs, or for mount if the file system has no image.
   * @returns undefined if the test is skipped.
   */
  static mount(
    t: TestContext,
    kind: FileSystemKind,
    mebibytes: number,
    options: readonly string[] = [],
  ): SmallDisk | undefined {
    const mount = path.join(tempDir(), "disk");
    const image = `${mount}.img`;
    fs.mkdirSync(mount);

    try {
      if (kind === "tmpfs" || kind === "ramfs") {
        run("mount", "-t", kind, "-o", `size=${mebibytes}m`, ...options, kind, mount);
      } else {
        const format = formats[kind];
        run("truncate", "-s", `${Math.max(mebibytes, format.mebibytesMin)}M`, image);
        run(`mkfs.${kind}`, ...format.options, ...options, image);
        run("mount", "-o", "loop", image, mount);
      }
    } catch {
      t.skip(`may not mount ${kind}`);
      return undefined;
    }
    t.after(() => run("umount", "-l", mount));
    return new SmallDisk(mount);
  }

  /** Lets another file take all blocks, except for `leftBytes`. */
  fill(leftBytes = 0): void {
    // Allocating most of the space is much faster than writing it.
    const { bavail, bsize } = fs.statfsSync(this.path);
    const bulkBytes = bavail * bsize - leftBytes - writtenBytesMin;
    if (bulkBytes > 0) {
      const offset = fs.statSync(this.#filler, { throwIfNoEntry: false })?.size ?? 0;
      attempt(() => run("fallocate", "-o", `${offset}`, "-l", `${bulkBytes}`, this.#filler));
    }

    const fd = fs.openSync(this.#filler, "a");
    // ext4 rejects a large write while small ones still fit.
    for (const bytes of [1 << 20, 4096, 4096]) {
      const zeros = Buffer.alloc(bytes);
      while (attempt(() => fs.writeSync(fd, zeros)) !== undefined);
      fs.fsyncSync(fd);
    }

    if (leftBytes > 0) fs.ftruncateSync(fd, fs.fstatSync(fd).size - leftBytes);
    fs.fsyncSync(fd);
    fs.closeSync(fd);

    // On ext4, a last block can remain that only another file can take.
    if (leftBytes > 0) return;
    attempt(() => fs.appendFileSync(this.#lastFiller, Buffer.alloc(4096), { flush: true }));
  }

  /** Limits the whole of a btrfs by a quota, which statfs does not show. */
  setQuota(mebibytes: number): void {
    run("btrfs", "quota", "enable", this.path);
    run("btrfs", "quota", "rescan", "-W", this.path);
    run("btrfs", "qgroup", "limit", `${mebibytes}M`, this.path);
  }

  /** Undoes `fill`. */
  free(): void {
    fs.rmSync(this.#filler);
    fs.rmSync(this.#lastFiller, { force: true });
    run("sync", "-f", this.path);
  }
}
