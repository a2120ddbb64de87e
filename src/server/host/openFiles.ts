// Keeps open files within the limit of the process, `ulimit -n`. Members have priority over
// clients: a member that cannot open the next file of its log stops, while a refused client tries
// again.

import { StartError } from "../../base/startError.ts";
import { openFilesMax } from "../../base/system.ts";

/** Reserved for log, store and peers; the same number as in etcd. */
const filesOfMember = 150;
/** No member can start with fewer files. */
const filesOfProcessMin = 22;
const filesOfMemberMin = 10;

/** @throws {StartError} if the limit is too low to start this many members. */
export function checkOpenFiles(members: number, filesMax = openFilesMax()): void {
  const needed = filesOfProcessMin + members * filesOfMemberMin;
  if (filesMax >= needed) return;
  throw new StartError(
    `this process may open ${filesMax} files and needs ${needed}, with one more for each client: raise ulimit -n`,
  );
}

/** Limit of client connections that leaves enough files for a single member in its process. */
export function clientConnectionsMax(filesMax = openFilesMax()): number {
  return Math.max(filesMax - filesOfMember, Math.floor(filesMax / 2));
}
