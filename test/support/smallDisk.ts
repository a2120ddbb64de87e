// Small file systems for tests of a full disk. Mounting one needs root.
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import path from "node:path";
import type { TestContext } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { attempt } from "../../src/base/attempt.ts";

/** ramfs reports no size, and has none. */
export type FileSystemKind = "tmpfs" | "ext4" | "ramfs";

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

  /** @returns undefined if the test is skipped. */
  static mount(t: TestContext, kind: FileSystemKind, mebibytes: number): SmallDisk | undefined {
    const mount = path.join(tempDir(), "disk");
    const image = `${mount}.img`;
    fs.mkdirSync(mount);

    try {
      if (kind === "ext4") {
        run("mkfs.ext4", "-m", "0", "-b", "4096", image, `${mebibytes}M`);
        run("mount", "-o", "loop", image, mount);
      } else {
        run("mount", "-t", kind, "-o", `size=${mebibytes}m`, kind, mount);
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
    const fd = fs.openSync(this.#filler, "a");
    // ext4 rejects a large write while small ones still fit.
    for (const bytes of [1 << 20, 4096, 4096]) {
      const zeros = Buffer.alloc(bytes);
      while (attempt(() => fs.writeSync(fd, zeros)) !== undefined);
      fs.fsyncSync(fd);
    }

    fs.ftruncateSync(fd, fs.fstatSync(fd).size - leftBytes);
    fs.fsyncSync(fd);
    fs.closeSync(fd);

    // On ext4, a last block can remain that only another file can take.
    if (leftBytes > 0) return;
    attempt(() => fs.appendFileSync(this.#lastFiller, Buffer.alloc(4096), { flush: true }));
  }

  /** Undoes `fill`. */
  free(): void {
    fs.truncateSync(this.#filler);
    fs.rmSync(this.#lastFiller, { force: true });
    run("sync", "-f", this.path);
  }
}
