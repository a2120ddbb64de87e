// Lets a member measure the free space of its disks.

import { statSync } from "node:fs";
import { hostname } from "node:os";
import path from "node:path";
import { crc32c } from "../../base/crc.ts";
import { readBootId } from "../../base/system.ts";
import type { DiskPort, FreeSpace } from "../../member/ports.ts";
import { measureFileSystem } from "../../storage/fileSystemSpace.ts";
import { dataName } from "../../storage/lmdb/lmdbBoot.ts";
import { findSegmentBytes } from "./segmentSize.ts";

interface Folders {
  readonly store: string;
  readonly log: string;
}

export function createDiskPort(folders: Folders, isEnding: () => boolean): DiskPort {
  // Host names differ between the containers of one host, and can be equal on cloned hosts.
  const host = readBootId() ?? hostname();
  return {
    id: crc32c(Buffer.from(`${host} ${statSync(folders.store).dev}`)),
    segmentBytes: findSegmentBytes(folders.log),
    measure: (done) => {
      const report = (free: FreeSpace): void => {
        if (!isEnding()) done(free);
      };
      // Outside the promise, an error that `done` throws is an uncaught exception.
      void measure(folders).then((free) => process.nextTick(report, free));
    },
  };
}

/** One call at a time, so that a disk that hangs occupies only one thread of the pool. */
async function measure(folders: Folders): Promise<FreeSpace> {
  const storeFile = path.join(folders.store, dataName);
  const store = await measureFileSystem(folders.store, storeFile);
  const log = await measureFileSystem(folders.log, storeFile);
  return {
    storeBytes: store?.availableBytes ?? Infinity,
    logBytes: log?.availableBytes ?? Infinity,
  };
}
