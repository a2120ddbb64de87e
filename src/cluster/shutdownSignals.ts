// Shuts a server down gracefully on a signal, even during its startup. A server in a container
// usually has PID 1, and such a process ignores the signals for which it has no handler.
import { constants } from "node:os";
import type { ServiceManager } from "./serviceManager.ts";

const signals = ["SIGINT", "SIGTERM"] as const;
/**
 * Under npx, one Ctrl-C arrives twice. A signal that is repeated later ends the process at once.
 */
const duplicateSignalMs = 2_000;

/**
 * Exits at once on a signal. Use it before the server starts, when there is nothing to close.
 * @returns a function that removes the handlers.
 */
export function exitOnSignal(): () => void {
  const exit = (signal: NodeJS.Signals): void => process.exit(128 + constants.signals[signal]);
  for (const signal of signals) process.on(signal, exit);
  return () => {
    for (const signal of signals) process.off(signal, exit);
  };
}

export class GracefulShutdown {
  readonly #controller = new AbortController();
  readonly #manager: ServiceManager | undefined;
  #close: () => Promise<void> = () => Promise.resolve();
  /** Called by `exit`. Code that ends the process by throwing an error must call it first. */
  beforeExit: () => Promise<void> = () => Promise.resolve();

  constructor(manager: ServiceManager | undefined) {
    this.#manager = manager;
    for (const signal of signals) {
      const onSignal = (): void => {
        setTimeout(() => process.off(signal, onSignal), duplicateSignalMs).unref();
        if (!this.signal.aborted) void this.#shutDown();
      };
      process.on(signal, onSignal);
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

  /** @param code defaults to `process.exitCode`, which `process.exit(undefined)` would reset. */
  async exit(code?: number): Promise<never> {
    await this.beforeExit();
    return process.exit(code ?? process.exitCode);
  }

  async #shutDown(): Promise<void> {
    this.#controller.abort();
    await Promise.all([this.#manager?.stopping(), this.#close()]);
    await this.exit(0);
  }
}
