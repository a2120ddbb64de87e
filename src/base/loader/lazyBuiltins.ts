// ws requires https, tls and zlib, which a member without TLS never uses. Loading tls parses all
// root certificates, and zlib includes Node's support for ZIP archives.

const lazyNames = ["https", "tls", "zlib"];

/**
 * While `load` runs, `require` returns objects that load these modules when a property is read.
 * @public The scripts of the bundle load ws with it (.config/bundle.mjs).
 */
export function withLazyBuiltins<T>(load: () => T): T {
  // For a name without the prefix "node:", `require` looks here before it looks for a built-in.
  const { cache } = process.getBuiltinModule("node:module").createRequire(process.execPath);
  for (const name of lazyNames) {
    const get = (_: object, key: string | symbol): unknown =>
      Reflect.get(process.getBuiltinModule(name) ?? {}, key);
    cache[name] = { exports: new Proxy({}, { get }), loaded: true } as NodeJS.Module;
  }

  try {
    return load();
  } finally {
    for (const name of lazyNames) delete cache[name];
  }
}
