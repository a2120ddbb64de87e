// Slows the disk of a server process by preloading syncDelay.c.
import { execFileSync, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Environment } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { projectRoot } from "../../support/paths.ts";

export const noSlowDisksReason = (): string | false =>
  spawnSync("cc", ["--version"]).status !== 0 && "slow disks require a C compiler";

export class SlowDisks {
  readonly #directory = tempDir();
  readonly #library = join(this.#directory, "syncDelay.so");

  constructor() {
    const source = join(projectRoot, "test/e2e/hosts/syncDelay.c");
    execFileSync("cc", ["-shared", "-fPIC", "-o", this.#library, source]);
  }

  environment(host: number): Environment {
    return { LD_PRELOAD: this.#library, SYNC_DELAY_FILE: this.#file(host), UV_USE_IO_URING: "0" };
  }

  setDelay(host: number, ms: number): void {
    writeFileSync(this.#file(host), Buffer.alloc(ms));
  }

  #file(host: number): string {
    return join(this.#directory, `h${host}`);
  }
}
