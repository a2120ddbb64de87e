// Reports the failures of a retry loop: each new one, and periodically one that persists.

export const reminderMs = 60_000;

export class RepeatedWarning {
  readonly #warn: (message: string) => void;
  readonly #quietMs: number;
  #sinceMs: number | undefined;
  #last: { readonly message: string; readonly atMs: number } | undefined;

  /** @param quietMs failures are expected for this long, and not reported. */
  constructor(warn: (message: string) => void, quietMs = 0) {
    this.#warn = warn;
    this.#quietMs = quietMs;
  }

  failed(message: string): void {
    const atMs = performance.now();
    this.#sinceMs ??= atMs;
    const isRepeated = this.#last?.message === message;
    if (atMs - this.#sinceMs < this.#quietMs) return;
    if (isRepeated && atMs - (this.#last?.atMs ?? 0) < reminderMs) return;

    this.#last = { message, atMs };
    const minutes = Math.round((atMs - this.#sinceMs) / 60_000);
    this.#warn(isRepeated ? `${message} (failing for ${minutes} min)` : message);
  }

  succeeded(): void {
    this.#sinceMs = undefined;
    this.#last = undefined;
  }
}
