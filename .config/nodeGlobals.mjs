// Injected into the library's bundles in place of these globals, which jsdom removes or replaces
// with its own. An application's fake timers do not reach them either.
export const {
  setTimeout,
  clearTimeout,
  setInterval,
  clearInterval,
  setImmediate,
  clearImmediate,
} = process.getBuiltinModule("node:timers");
export const { TextDecoder, TextEncoder } = process.getBuiltinModule("node:util");
export const { URL } = process.getBuiltinModule("node:url");
