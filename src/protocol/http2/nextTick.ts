// Captures `process.nextTick` at load time, because Jest's fake timers replace it.

/** Browsers have no `process` and use a microtask. */
export const nextTick: (run: () => void) => void =
  globalThis.process?.nextTick ?? ((run: () => void) => queueMicrotask(run));
