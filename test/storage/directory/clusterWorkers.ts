// Two workers of Node's cluster module try to lock a directory, and their results are printed.
//   clusterWorkers.ts DIRECTORY

import cluster from "node:cluster";
import { once } from "node:events";
import { lockDirectory } from "../../../src/storage/directory/dataDirLock.ts";

const [, , directory = ""] = process.argv;
if (cluster.isPrimary) {
  for (let i = 0; i < 2; i++) {
    // With this PATH, the worker finds no flock.
    const [result] = await once(cluster.fork({ PATH: directory }), "message");
    console.log(result);
  }
  for (const worker of Object.values(cluster.workers ?? {})) worker?.kill();
} else {
  const result = await lockDirectory(directory).then(
    () => "locked",
    (error: Error) => error.message,
  );
  process.send?.(result);
}
