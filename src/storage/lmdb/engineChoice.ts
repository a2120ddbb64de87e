// Chooses the package that opens a store: the requested one; else the one that wrote the store, if
// it loads; else node-lmdb before lmdb, except on macOS.

import { errorMessage } from "../../base/builtins.ts";
import { EngineFault } from "../engineFault.ts";
import { type EngineName, engineNames, type StoreEngine } from "../engineNames.ts";
import type { DataVersion, LmdbAddon } from "./lmdbAddon.ts";
import { lmdbJsAddon } from "./lmdbJs.ts";
import { nodeLmdbAddon } from "./nodeLmdb.ts";

const loaders: { readonly [N in EngineName]: () => LmdbAddon } = {
  "node-lmdb": nodeLmdbAddon,
  lmdb: lmdbJsAddon,
};

/** @throws the error of loading the package. */
export const loadAddon = (name: EngineName): LmdbAddon => loaders[name]();

/**
 * @param found data version of the store's file; undefined without a file.
 * @throws {EngineFault} noEngine.
 */
export function chooseAddon(wanted: StoreEngine, found: DataVersion | undefined): LmdbAddon {
  const reasons: string[] = [];
  for (const name of candidates(wanted, found)) {
    try {
      return loadAddon(name);
    } catch (error) {
      const reason = errorMessage(error);
      reasons.push(`${name}: ${reason.split(/\r?\n/, 1)[0]}`);
    }
  }
  throw new EngineFault({ kind: "noEngine", wanted, reason: reasons.join("; ") });
}

export interface EngineRequest {
  readonly wanted: StoreEngine;
  readonly found: DataVersion | undefined;
}

export type EngineChoice = { readonly name: EngineName } | { readonly error: string };

/** `chooseAddon` with a result that can be sent to another thread. */
export function tryChooseEngine({ wanted, found }: EngineRequest): EngineChoice {
  try {
    return { name: chooseAddon(wanted, found).name };
  } catch (error) {
    return { error: errorMessage(error) };
  }
}

function candidates(wanted: StoreEngine, found: DataVersion | undefined): readonly EngineName[] {
  if (wanted !== "auto") return [wanted];
  // On macOS, only lmdb flushes the cache of the drive (F_FULLFSYNC).
  const prefersLmdb = found === undefined ? process.platform === "darwin" : found === 2;
  return prefersLmdb ? engineNames.toReversed() : engineNames;
}
