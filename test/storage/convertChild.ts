// A process that opens a store by another package than the one that wrote it, and kills itself at the step that
// it is told.
//   convertChild.ts DIRECTORY PACKAGE STEP
import { storeEngineOf } from "../../src/storage/engineNames.ts";
import { openLmdbBackend } from "../../src/storage/lmdb/lmdbBackend.ts";
import { backendOptions } from "./storeFixture.ts";

const [, , directory = "", wanted, step] = process.argv;
const engine = storeEngineOf(wanted ?? "") ?? "auto";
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
