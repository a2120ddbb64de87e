// A log disk that measures the duration of syncs and the number of written bytes.
import { Histogram } from "../../base/histogram.ts";
import type { Clock } from "../../base/ports.ts";
import { diskBoundsSec } from "../../member/counters.ts";
import type { LogDisk, SegmentFile } from "../../storage/wal/logDisk.ts";

export class DiskCounters {
  readonly syncSec = new Histogram(diskBoundsSec);
  readonly writeSec = new Histogram(diskBoundsSec);
  writtenBytes = 0;
}

export interface TimedDiskOptions {
  readonly counters: DiskCounters;
  readonly clock: Clock;
  /** A sync took longer than `slowSyncMs`. */
  readonly onSlowSync: (tookMs: number) => void;
}

/** etcd's threshold for a warning. */
export const slowSyncMs = 1_000;

/** The same disk, except that files from `open` and `create` are measured. */
export function timedDisk(disk: LogDisk, options: TimedDiskOptions): LogDisk {
  return {
    get isBackground() {
      return disk.isBackground === true;
    },
    list: () => disk.list(),
    open: (name) => new TimedFile(disk.open(name), options),
    create: (name, head, bytes) => new TimedFile(disk.create(name, head, bytes), options),
    prepare: (bytes, done) => disk.prepare(bytes, done),
    rename: (from, to) => disk.rename(from, to),
    remove: (name) => disk.remove(name),
    close: () => disk.close(),
  };
}

class TimedFile implements SegmentFile {
  readonly #file: SegmentFile;
  readonly #options: TimedDiskOptions;

  constructor(file: SegmentFile, options: TimedDiskOptions) {
    this.#file = file;
    this.#options = options;
  }

  get name(): string {
    return this.#file.name;
  }

  get bytes(): number {
    return this.#file.bytes;
  }

  read(into: Uint8Array, offset: number): number {
    return this.#file.read(into, offset);
  }

  write(from: Uint8Array, count: number, offset: number): void {
    const { counters, clock } = this.#options;
    const startMs = clock.nowMs();
    this.#file.write(from, count, offset);
    counters.writeSec.observe((clock.nowMs() - startMs) / 1000);
    counters.writtenBytes += count;
  }

  syncNow(): void {
    const startMs = this.#options.clock.nowMs();
    this.#file.syncNow();
    this.#observe(startMs);
  }

  sync(done: (error: Error | undefined) => void): void {
    const startMs = this.#options.clock.nowMs();
    this.#file.sync((error) => {
      this.#observe(startMs);
      done(error);
    });
  }

  close(): void {
    this.#file.close();
  }

  #observe(startMs: number): void {
    const { counters, clock, onSlowSync } = this.#options;
    const tookMs = clock.nowMs() - startMs;
    counters.syncSec.observe(tookMs / 1000);
    if (tookMs > slowSyncMs) onSlowSync(tookMs);
  }
}
