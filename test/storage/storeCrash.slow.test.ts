// A store that is replaced by a snapshot, or built anew, and the process killed at each step of it: what the
// next start finds is the old state whole or the new one whole, and nothing is left beside it.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { Child } from "../../bench/harness/child.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { LogIndex, Term } from "../../src/base/brand.ts";
import { type Engine, Table } from "../../src/storage/engine.ts";
import { type BackendStep, openLmdbBackend } from "../../src/storage/lmdb/lmdbBackend.ts";
import type { StoreMoment } from "../../src/storage/storeBackend.ts";
import { nodeArgs } from "../support/paths.ts";
import { backendOptions, onEachEngine } from "./storeFixture.ts";

const folder = tempDir();
const crashing = nodeArgs(new URL("./storeCrashChild.ts", import.meta.url));

const beginning: StoreMoment = { index: LogIndex(0), term: Term(0) };
const snapshot: StoreMoment = { index: LogIndex(9), term: Term(1) };

/** Where the process dies, where the log begins by then, and what is found. */
const deaths: readonly {
  at: BackendStep;
  logBase: StoreMoment;
  want: "old" | "new";
  anew?: true;
}[] = [
  { at: "begun", logBase: beginning, want: "old" },
  { at: "synced", logBase: beginning, want: "old" },
  { at: "finished", logBase: beginning, want: "old" },
  { at: "finished", logBase: snapshot, want: "new" },
  { at: "closed", logBase: snapshot, want: "new" },
  { at: "renamed", logBase: snapshot, want: "new" },
  { at: "opened", logBase: snapshot, want: "new" },
  { at: "removed", logBase: snapshot, want: "new" },
  // Built anew, the log does not change: it leads on from either.
  { at: "finished", logBase: beginning, want: "old", anew: true },
  { at: "closed", logBase: beginning, want: "old", anew: true },
  { at: "renamed", logBase: beginning, want: "new", anew: true },
  { at: "opened", logBase: beginning, want: "new", anew: true },
];

for (const [i, { at, logBase, want, anew }] of deaths.entries()) {
  const what = anew ? "built anew" : "a snapshot";
  onEachEngine(
    `${what}, killed when ${at}, log behind ${logBase.index}: the ${want} store`,
    async (engine) => {
      const directory = path.join(folder, engine, `${i}`, "store");
      const args = [...crashing, directory, engine, at, ...(anew ? ["anew"] : [])];
      const child = new Child({ command: process.execPath, args });
      assert.equal(await child.ended({ timeoutMs: 60_000 }), "ended with SIGKILL", child.output);
      // Twice: the first start may not leave anything for the second to stumble over.
      for (let start = 0; start < 2; start++) {
        const backend = openLmdbBackend(backendOptions(directory, { engine, logBase }));
        assert.deepEqual(valuesOf(backend.engine), { [`${want}.`]: 3000 });
        assert.deepEqual(fs.readdirSync(path.dirname(directory)), ["store"]);
        await backend.close();
      }
    },
  );
}

/** How many rows begin with which four letters. */
function valuesOf(engine: Engine): Record<string, number> {
  const counts: Record<string, number> = {};
  engine.scan({ table: Table.key, from: Buffer.alloc(0) }, (_, value) => {
    const text = Buffer.from(value).toString();
    const start = text.slice(0, 4);
    assert.equal(text, start.repeat(20));
    counts[start] = (counts[start] ?? 0) + 1;
    return true;
  });
  return counts;
}
