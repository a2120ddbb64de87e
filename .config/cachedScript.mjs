// Runs a bundled script with the bytecode that an earlier run cached next to it. Anyone who can
// modify the cache can also modify the script, so it needs no extra trust. Node's compile cache is
// unavailable in Node 20, and uses a directory shared by all users.
// There is one `*.cache` file per Node version and set of flags. A damaged one is replaced.
// The image and the Debian package include the variant "packaged", because V8's tag for the flags also depends on
// the processor, although the bytecode does not. V8 rejects it if the flags differ.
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
  const cacheOf = (name) => `${file}.${process.version}-${process.arch}-${name}.cache`;
  const cacheFile = cacheOf(variant);
  const { Script } = require("node:vm");
  const text = withContents(file, ["(function (module, require, __filename) {", "\n})"], (bytes) =>
    // Decoding a megabyte as UTF-8 takes 4 ms.
    bytes.toString(require("node:buffer").isAscii(bytes) ? "latin1" : "utf8"),
  );
  const compile = (cachedData) => new Script(text, { filename: file, cachedData });
  const script = withCache(cacheFile, compile) ?? withCache(cacheOf("packaged"), compile) ?? compile();
  if (script.cachedDataRejected !== false) {
    const flagsHashAtLoad = flagsHash();
    // V8 compiles a function at its first call, so the cache is most complete at exit.
    let isSaved = false;
    const save = () => {
      if (!isSaved) writeCache(cacheFile, script, flagsHashAtLoad);
      isSaved = true;
    };
    process.once("exit", (code) => code === 0 && save());
    // For a thread of the pool, which is terminated without that event.
    globalThis.saveScriptCache = save;
  }
  const module = { exports: {} };
  script.runInThisContext()(module, require, file);
  return module.exports;
}

/**
 * V8 verifies no checksum, and damaged bytecode crashes the process. So the file holds the bytecode twice: unlike a
 * checksum, a comparison needs neither node:zlib nor node:crypto to be loaded.
 */
function withCache(file, use) {
  try {
    return withContents(file, ["", ""], (copies) => {
      const bytecode = copies.subarray(0, copies.length >>> 1);
      return bytecode.length > 0 && bytecode.equals(copies.subarray(bytecode.length)) ? use(bytecode) : undefined;
    });
  } catch {
    return undefined;
  }
}

/**
 * Passes a file's bytes, between two ASCII texts, to a function. Their memory then returns to the system, because V8 maps
 * a resizable buffer itself. malloc would keep these megabytes for the life of the process.
 */
function withContents(file, [before, after], use) {
  const descriptor = fs.openSync(file);
  try {
    const { size } = fs.fstatSync(descriptor);
    const length = before.length + size + after.length;
    const memory = new ArrayBuffer(length, { maxByteLength: length });
    const bytes = Buffer.from(memory, 0, length);
    bytes.write(before);
    for (let done = 0; done < size; ) {
      const read = fs.readSync(descriptor, bytes, before.length + done, size - done, done);
      if (read === 0) throw new Error(`${file} was truncated while it was read`);
      done += read;
    }
    bytes.write(after, before.length + size);
    const result = use(bytes);
    memory.resize?.(0);
    return result;
  } finally {
    fs.closeSync(descriptor);
  }
}

/** The position of the hash of V8's flags in the header of its bytecode. */
const flagsHashOffset = 12;

function flagsHash() {
  const { Script } = process.getBuiltinModule("node:vm");
  const bytecode = new Script("").createCachedData();
  return bytecode.length < flagsHashOffset + 4 ? 0 : bytecode.readUInt32LE(flagsHashOffset);
}

/**
 * V8 labels bytecode with the flags of the moment at which it is saved. A server has changed them since it loaded the
 * script, although none that affects bytecode (src/base/v8Flags.ts), so the next run would reject the cache.
 */
function bytecodeOf(script, flagsHashAtLoad) {
  const bytecode = script.createCachedData();
  if (flagsHash() !== flagsHashAtLoad) bytecode.writeUInt32LE(flagsHashAtLoad, flagsHashOffset);
  return bytecode;
}

/** Writes a temporary file and renames it, so that no run reads an incomplete cache. */
function writeCache(file, script, flagsHashAtLoad) {
  const temporary = `${file}.${Math.random().toString(36).slice(2)}.cache`;
  try {
    const descriptor = fs.openSync(temporary, "wx", 0o644);
    try {
      const bytecode = bytecodeOf(script, flagsHashAtLoad);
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
