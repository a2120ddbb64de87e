// Runs a bundled script with the bytecode that an earlier run cached next to it. Anyone who can
// modify the cache can also modify the script, so it needs no extra trust. Node's compile cache is
// unavailable in Node 20, and uses a directory shared by all users.
const fs = process.getBuiltinModule("node:fs");

/**
 * @param file path of a CommonJS script. Its name contains a hash of its text, because V8 compares only the length.
 * @param variant distinguishes runs with different V8 flags, which would overwrite each other's cache.
 * @returns its exports.
 */
export function runScript(file, variant = 0) {
  const require = (name) =>
    process.getBuiltinModule(name) ??
    process.getBuiltinModule("node:module").createRequire(file)(name);
  globalThis.importForScript = (name) => import(name);
  // Node applies source maps only to what it has loaded itself.
  if (process.sourceMapsEnabled || process.env.NODE_DISABLE_COMPILE_CACHE) return require(file);
  const cacheFile = `${file}.${process.version}-${process.arch}-${variant}.cache`;
  const cachedData = readCache(cacheFile);
  const { Script } = require("node:vm");
  const bytes = fs.readFileSync(file);
  // Decoding a megabyte as UTF-8 takes 4 ms.
  const body = bytes.toString(require("node:buffer").isAscii(bytes) ? "latin1" : "utf8");
  const text = `(function (module, require, __filename) {${body}\n})`;
  const script = new Script(text, { filename: file, cachedData });
  if (cachedData === undefined || script.cachedDataRejected) {
    // V8 compiles a function at its first call, so the cache is most complete at exit.
    process.once("exit", (code) => code === 0 && writeCache(cacheFile, script));
  }
  const module = { exports: {} };
  script.runInThisContext()(module, require, file);
  return module.exports;
}

/**
 * V8 verifies no checksum, and damaged bytecode crashes the process. So the file holds the bytecode twice: unlike a
 * checksum, a comparison needs neither node:zlib nor node:crypto to be loaded.
 */
function readCache(file) {
  try {
    const copies = fs.readFileSync(file);
    const bytecode = copies.subarray(0, copies.length >>> 1);
    return bytecode.length > 0 && bytecode.equals(copies.subarray(bytecode.length)) ? bytecode : undefined;
  } catch {
    return undefined;
  }
}

/** Writes a temporary file and renames it, so that no run reads an incomplete cache. */
function writeCache(file, script) {
  const temporary = `${file}.${Math.random().toString(36).slice(2)}.cache`;
  try {
    const descriptor = fs.openSync(temporary, "wx", 0o644);
    try {
      const bytecode = script.createCachedData();
      fs.writeFileSync(descriptor, Buffer.concat([bytecode, bytecode]));
      fs.fsyncSync(descriptor);
      fs.renameSync(temporary, file);
    } finally {
      fs.closeSync(descriptor);
      fs.rmSync(temporary, { force: true });
    }
  } catch {
    // The folder is read-only or the disk is full: the next run compiles again.
  }
}
