// A process that replaces its store with a snapshot or a defragmented copy, and kills itself at
// the given step.
//   storeCrashChild.ts DIRECTORY ENGINE STEP [defragment]
import { LogIndex, Term } from "../../../src/base/brand.ts";
import { Table, type TableRow } from "../../../src/storage/engine.ts";
import { findStoreEngine } from "../../../src/storage/engineNames.ts";
import { openLmdbBackend } from "../../../src/storage/lmdb/lmdbBackend.ts";
import { backendOptions, finished } from "./storeFixture.ts";

const [, , directory = "", name = "", step = "", what = "snapshot"] = process.argv;
const backend = openLmdbBackend(
  backendOptions(directory, {
    engine: findStoreEngine(name) ?? "auto",
    onStep: (reached) => {
      if (reached === step) process.kill(process.pid, "SIGKILL");
    },
  }),
);

const rows = (value: string): TableRow[] =>
  Array.from({ length: 3000 }, (_, i) => ({
    table: Table.key,
    key: Buffer.from(`key ${10_000 + i}`),
    value: Buffer.from(value.repeat(20)),
  }));

await finished((done) => backend.engine.submit({ puts: rows("old."), deletes: [] }, done));
const incoming = backend.begin();
await finished((done) => incoming.add(rows("new."), done));
await finished((done) => incoming.finish({ index: LogIndex(9), term: Term(1) }, done));
await finished((done) => (what === "defragment" ? incoming.replace(done) : incoming.commit(done)));
await backend.close();
process.stdout.write("done\n");
