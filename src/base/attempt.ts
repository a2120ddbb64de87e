// Runs an operation, and ignores or converts its error.

/** @returns undefined if `run` throws. */
export function attempt<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}

/** Throws the result of `convert` instead of an error of `run`, which may be asynchronous. */
export function convertingErrors<T>(run: () => T, convert: (error: unknown) => unknown): T {
  try {
    const result = run();
    if (!isPromise(result)) return result;
    return result.catch((error) => Promise.reject(convert(error))) as T;
  } catch (error) {
    throw convert(error);
  }
}

const isPromise = (value: unknown): value is Promise<unknown> =>
  typeof Object(value).catch === "function";
