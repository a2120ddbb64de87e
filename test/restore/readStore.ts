// Reads the store in the data directory of a member that does not run.
import assert from "node:assert/strict";
import {
  inspectDataDir,
  memberDirectory,
  stateDirectory,
  storeIn,
} from "../../src/storage/directory/dataDir.ts";
import type { Engine } from "../../src/storage/engine.ts";
import { storeFileIn } from "../../src/storage/lmdb/lmdbBoot.ts";
import { ReadOnlyEngine } from "../../src/storage/lmdb/readOnlyEngine.ts";

export async function readStore<T>(dataDir: string, read: (engine: Engine) => T): Promise<T> {
  const state = await inspectDataDir(dataDir);
  assert.ok(state.kind === "ours" && state.marker.members[0]);
  const owner = { clusterId: state.marker.clusterId, memberId: state.marker.members[0].id };
  const store = storeIn(memberDirectory(stateDirectory(dataDir), owner.memberId));

  const engine = new ReadOnlyEngine(storeFileIn(store).file, owner);
  try {
    return read(engine);
  } finally {
    await engine.close();
  }
}
