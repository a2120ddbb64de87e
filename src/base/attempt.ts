// Operations whose failure is expected and needs no explanation.

/** @returns undefined if `run` throws. */
export function attempt<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}
