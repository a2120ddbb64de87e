// Captures the timers at load time, so that an application's fake timers do not affect the library.
// Under jsdom, the global timers are not Node's.
export const { setImmediate, setTimeout, clearTimeout } =
  globalThis.process?.getBuiltinModule?.("node:timers") ?? globalThis;
