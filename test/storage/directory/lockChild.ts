// A process that has a directory in one of the ways below, says so, and waits to be killed.
//   lockChild.ts DIRECTORY kernel|file|store

import { lockDirectory } from "../../../src/storage/directory/dataDirLock.ts";
import { defaultMapBytes, LmdbEngine } from "../../../src/storage/lmdb/lmdbEngine.ts";

const [, , directory = "", way] = process.argv;
if (way === "store") {
  new LmdbEngine({ engine: "node-lmdb", directory, mapBytes: defaultMapBytes });
} else {
  await lockDirectory(directory, { holder: "the child", kind: way === "file" ? "file" : "kernel" });
}
process.stdout.write("locked\n");
setInterval(() => {}, 60_000);
