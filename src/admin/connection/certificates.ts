// The certificates that all connections of a command share. A command may outlive their files.
import { within } from "../../client/connection/retry.ts";
import type { TlsOptions } from "../../client/connection/tlsOptions.ts";
import { realTime } from "../../client/platform.ts";

const reloadIntervalMs = 1_000;
/** Opening a named pipe again blocks until it has another writer. */
const reloadWaitMsMax = 500;

export class Certificates {
  readonly #reload: (() => Promise<TlsOptions>) | undefined;
  #tls: TlsOptions;
  #dueMs = realTime.nowMs() + reloadIntervalMs;
  #reloaded: Promise<void> | undefined;

  constructor(tls: TlsOptions, reload?: () => Promise<TlsOptions>) {
    this.#tls = tls;
    this.#reload = reload;
  }

  /** Reads the files again if that is due. If they are unusable, the previous contents remain. */
  async current(): Promise<TlsOptions> {
    if (this.#reload !== undefined && realTime.nowMs() >= this.#dueMs) {
      this.#dueMs = Number.POSITIVE_INFINITY;
      const reading = this.#read(this.#reload);
      this.#reloaded = within(reading, { timeoutMs: reloadWaitMsMax }).catch(() => {});
    }
    await this.#reloaded;
    return this.#tls;
  }

  async #read(reload: () => Promise<TlsOptions>): Promise<void> {
    // Files may be incomplete while they are replaced, and a pipe is empty the second time.
    const tls = await reload().catch(() => undefined);
    if (tls !== undefined && !Object.values(tls).includes("")) this.#tls = tls;
    this.#dueMs = realTime.nowMs() + reloadIntervalMs;
  }
}
