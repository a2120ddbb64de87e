// Syncs a store that is being built while its next batches are written. Its rows need not be
// durable before it is complete, but a single sync at the end would occupy the disk and delay the
// log.
import { syncFileAsync } from "../syncDirectory.ts";

/** Written bytes after which the next sync starts. */
export const bytesPerSync = 4 << 20;

export class BackgroundSync {
  readonly #file: string;
  #unsyncedBytes = 0;
  #syncing = Promise.resolve();

  constructor(file: string) {
    this.#file = file;
  }

  /**
   * Call it after each batch, and write the next one when it resolves.
   * @throws as `settled`.
   */
  async onWritten(bytes: number): Promise<void> {
    this.#unsyncedBytes += bytes;
    if (this.#unsyncedBytes < bytesPerSync) return;
    this.#unsyncedBytes = 0;
    const previous = this.#syncing;
    this.#syncing = previous.then(() => syncFileAsync(this.#file));
    // A later call reports the error.
    this.#syncing.catch(() => {});
    await previous;
  }

  /** @throws the error of any sync so far, which the kernel would not report to a later one. */
  settled(): Promise<void> {
    return this.#syncing;
  }
}
