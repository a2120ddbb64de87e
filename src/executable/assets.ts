// The files inside the executable. Their paths begin with that of the executable, as if it were the
// folder of the bundle, so no real file can have such a path.
import type { Place } from "./packs.ts";

const path = process.getBuiltinModule("node:path");
const sea = process.getBuiltinModule("node:sea");
const threads = process.getBuiltinModule("node:worker_threads");
const { fileURLToPath, pathToFileURL } = process.getBuiltinModule("node:url");

// Each thread asks the kernel for the path, which ends in " (deleted)" once an upgrade has replaced
// the file. All threads therefore use that of the main thread.
const pathKey = "quorlet:execPath";
if (threads.isMainThread) threads.setEnvironmentData(pathKey, path.resolve(process.execPath));
process.execPath = String(threads.getEnvironmentData(pathKey));

export const root = `${process.execPath}/`;
export const rootUrl: string = pathToFileURL(root).href;

const index: Readonly<Record<string, Place>> = JSON.parse(sea.getAsset("index", "utf8"));
/** V8 counts each buffer of a pack as allocated memory, so a thread creates only one. */
const packs = new Map<string, ArrayBuffer>();

export const listAssets = (): readonly string[] => Object.keys(index);

/** @returns the name of the asset, if the path or URL leads to one. */
export function findAsset(file: string | URL): string | undefined {
  const text = String(file).startsWith("file:") ? fileURLToPath(file) : String(file);
  const name = text.slice(root.length);
  return text.startsWith(root) && Object.hasOwn(index, name) ? name : undefined;
}

/** @returns a view of the mapped executable, which is read-only. */
export function readAsset(name: string): Buffer {
  const place = index[name];
  if (place === undefined) throw new Error(`the executable does not contain ${name}`);

  const [pack, offset, length] = place;
  return Buffer.from(packs.getOrInsertComputed(pack, sea.getRawAsset), offset, length);
}
