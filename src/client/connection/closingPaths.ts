// The probes at which the proxy at one address closes the connection, instead of denying them.

/** One connection may be lost during a probe by chance. */
const closingsMin = 2;

export class ClosingPaths {
  /** How often each path has ended a connection. */
  readonly #closings = new Map<string, number>();
  /** These have reached a member, so only a fault can interrupt them. */
  readonly #passed = new Set<string>();

  has(path: string): boolean {
    if (!this.#closings.has(path)) return false;
    return [...this.#closings.values()].reduce((sum, count) => sum + count) >= closingsMin;
  }

  onPassed(path: string): void {
    this.#passed.add(path);
    this.#closings.delete(path);
  }

  onClosed(path: string): void {
    if (!this.#passed.has(path)) this.#closings.set(path, (this.#closings.get(path) ?? 0) + 1);
  }

  clear(): void {
    this.#closings.clear();
  }
}
