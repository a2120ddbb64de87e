// Loads native code from the assets. The C library loads only files, so each addon is copied to an
// anonymous file in memory, which other users cannot reach and `noexec` mounts do not affect.
import { findAsset, listAssets, readAsset } from "./assets.ts";
import { createMemoryFile } from "./libc.ts";

const fs = process.getBuiltinModule("node:fs");
const threads = process.getBuiltinModule("node:worker_threads");

const addonNames = listAssets().filter((name) => name.endsWith(".node"));
/** For each addon, the descriptor of its file, or 0. LMDB needs one copy for all threads. */
const descriptorsKey = "quorlet:addons";

export function serveAddons(): void {
  if (threads.isMainThread) {
    const memory = new SharedArrayBuffer(addonNames.length * Int32Array.BYTES_PER_ELEMENT);
    threads.setEnvironmentData(descriptorsKey, new Int32Array(memory));
  }

  const { dlopen } = process;
  process.dlopen = (module, file) => {
    const name = findAsset(file);
    if (name === undefined) throw new Error(`the executable does not contain ${file}`);
    if (!fs.existsSync("/proc/self/fd")) throw new Error("/proc is not mounted");
    dlopen(module, `/proc/self/fd/${openAddon(name)}`);
  };
}

/** The descriptor stays open, because the C library recognizes a loaded file by its path. */
function openAddon(name: string): number {
  const descriptors = threads.getEnvironmentData(descriptorsKey) as Int32Array;
  const index = addonNames.indexOf(name);
  const known = Atomics.load(descriptors, index);
  if (known !== 0) return known;

  const own = createMemoryFile(name, readAsset(name));
  const ofOtherThread = Atomics.compareExchange(descriptors, index, 0, own.fd);
  if (ofOtherThread === 0) return own.fd;
  own.close();
  return ofOtherThread;
}
