// Metrics for the space on the file systems of a member's log and store.
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type FileSystemSpace, measureFileSystem } from "../../storage/fileSystemSpace.ts";
import { dataName } from "../../storage/lmdb/lmdbBoot.ts";
import type { MetricsText, Series } from "../../telemetry/metricsText.ts";

/** A disk that hangs must not prevent the scrape, which then reports the previous values. */
const measureMsMax = 250;

export interface DirectoryUsage extends FileSystemSpace {
  readonly directory: "log" | "store";
}

export class DiskUsage {
  /** The last measurement. It omits a directory whose file system reports no size. */
  latest: readonly DirectoryUsage[] = [];
  readonly #paths: Readonly<Record<DirectoryUsage["directory"], string>>;
  /** At most one measurement runs, so that a hung disk cannot occupy the whole thread pool. */
  #measuring: Promise<void> | undefined;

  constructor(paths: { readonly log: string; readonly store: string }) {
    this.#paths = paths;
  }

  /** Updates `latest`. It never rejects. */
  measure(): Promise<void> {
    this.#measuring ??= Promise.race([
      this.#read(),
      sleep(measureMsMax, undefined, { ref: false }),
    ]);
    return this.#measuring;
  }

  async #read(): Promise<void> {
    const usages: DirectoryUsage[] = [];
    const storeFile = path.join(this.#paths.store, dataName);
    for (const directory of ["log", "store"] as const) {
      const space = await measureFileSystem(this.#paths[directory], storeFile);
      if (space !== undefined) usages.push({ directory, ...space });
    }
    this.latest = usages;
    this.#measuring = undefined;
  }
}

export function writeDiskUsage(
  text: MetricsText,
  usages: readonly DirectoryUsage[],
  isFull: boolean,
): void {
  const help = "1 while the member rejects writes because its disk is full.";
  text.gauge("quorlet_disk_full", help, Number(isFull));

  for (const [name, field, helpStart] of [
    ["quorlet_disk_size_bytes", "sizeBytes", "Size of"],
    ["quorlet_disk_available_bytes", "availableBytes", "Free space on"],
    ["quorlet_disk_available_inodes", "availableInodes", "Free inodes on"],
  ] as const) {
    const series = usages.flatMap(({ directory, [field]: value }): Series[] =>
      value === undefined ? [] : [[{ directory }, value]],
    );
    text.gauges(name, `${helpStart} the file system of the log or the store.`, series);
  }
}
