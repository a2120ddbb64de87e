// Loads a dependency at first use, with Node's own loader. The loaders of Jest and Vitest cannot
// require an ES module, and would initialize a native package again for each test file.
import type { createRequire } from "node:module";
import { runInThisContext } from "node:vm";
import { uninterrupted } from "./threadGate.ts";

export const loadPackage = <Exports>(name: string): Exports =>
  uninterrupted(() => nodeRequire()(name));

/** The path of the file that `loadPackage` loads. */
export const resolvePackage = (name: string): string => nodeRequire().resolve(name);

function nodeRequire(): ReturnType<typeof createRequire> {
  // In a test runner's sandbox, an import of node:module yields the runner's replacement.
  const requireFrom: typeof createRequire = runInThisContext(
    'process.getBuiltinModule("node:module").createRequire',
  );
  return requireFrom(import.meta.url);
}

/**
 * Loads a dependency that is only an ES module. Yarn Plug'n'Play cannot `require` one that has
 * dependencies.
 */
export function importPackage<Exports>(name: string): Promise<Exports> {
  // A script that runs from cached bytecode has no `import()`; see loader/cachedScript.ts.
  return Reflect.get(globalThis, "importForScript")?.(name) ?? import(name);
}
