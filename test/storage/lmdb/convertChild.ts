// A process that converts a store to another LMDB package, and kills itself at the step given
// on its command line.
//   convertChild.ts DIRECTORY PACKAGE STEP
import { findStoreEngine } from "../../../src/storage/engineNames.ts";
import { openLmdbBackend } from "../../../src/storage/lmdb/lmdbBackend.ts";
import { backendOptions } from "./storeFixture.ts";

const [, , directory = "", wanted, step] = process.argv;
const engine = findStoreEngine(wanted ?? "") ?? "auto";
const backend = openLmdbBackend(
  backendOptions(directory, {
    engine,
    onConvertStep: (reached) => {
      if (reached === step) process.kill(process.pid, "SIGKILL");
    },
  }),
);
await backend.close();
process.stdout.write("done\n");
