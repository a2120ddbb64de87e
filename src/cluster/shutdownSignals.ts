// Ends a server's process on a signal after closing everything, from the first moment on. It
// handles the signals because they do not end a process with PID 1, which a server in a container
// usually is, unless it has a handler.
import type { ServiceManager } from "./serviceManager.ts";

export class GracefulShutdown {
  readonly #controller = new AbortController();
  readonly #manager: ServiceManager | undefined;
  #close: () => Promise<void> = () => Promise.resolve();

  constructor(manager: ServiceManager | undefined) {
    this.#manager = manager;
    for (const signal of ["SIGINT", "SIGTERM"] as const) {
      process.once(signal, () => void this.#leave());
    }
  }

  /** Aborted when the process ends because of a signal. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Sets the function that must run before the process ends. */
  closes(close: () => Promise<void>): void {
    this.#close = close;
  }

  async #leave(): Promise<void> {
    this.#controller.abort();
    await Promise.all([this.#manager?.stopping(), this.#close()]);
    process.exit(0);
  }
}
