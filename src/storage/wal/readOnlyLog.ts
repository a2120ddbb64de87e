// Opens a log for inspection. The ordinary recovery runs, on a disk that discards every change, so
// the result is what the member's next start would find.
import fs from "node:fs";
import path from "node:path";
import { silentLog } from "../../base/ports.ts";
import type { RaftLog } from "./log.ts";
import type { LogDisk, SegmentFile } from "./logDisk.ts";
import { firstSegmentBytes } from "./logFile.ts";
import { useNativeCrc } from "./nativeCrc.ts";
import { openRaftLog } from "./raftLog.ts";
import type { LogOwner } from "./segment.ts";

export type ReadOnlyLog = Pick<
  RaftLog,
  "base" | "close" | "entries" | "initialState" | "lastIndex" | "term"
>;

/** @throws {LogFault} if the log is missing, damaged or belongs to another member. */
export function openReadOnlyLog(directory: string, owner: LogOwner): ReadOnlyLog {
  useNativeCrc();
  return openRaftLog({
    disk: readOnlyDisk(directory),
    clock: { nowMs: () => 0 },
    log: silentLog,
    owner,
    salt: () => 0n,
    defer: ignore,
    segmentBytesMax: firstSegmentBytes,
    sync: "inline",
    membership: { voters: [], outgoing: [], learners: [] },
    mayCreate: false,
    mayRepair: false,
    recentBytesMax: 0,
  });
}

const ignore = (): void => {};

const discardingFile = (name: string, bytes: number): SegmentFile => ({
  name,
  bytes,
  read: () => 0,
  write: ignore,
  writeParts: ignore,
  syncNow: ignore,
  sync: ignore,
  close: ignore,
});

const readOnlyDisk = (directory: string): LogDisk => ({
  list: () => (fs.existsSync(directory) ? fs.readdirSync(directory) : []),
  open: (name) => openFile(directory, name),
  create: (name, _head, bytes) => discardingFile(name, bytes),
  prepare: ignore,
  rename: ignore,
  remove: ignore,
  close: ignore,
});

function openFile(directory: string, name: string): SegmentFile {
  const fd = fs.openSync(path.join(directory, name), "r");
  let isOpen = true;
  return {
    ...discardingFile(name, fs.fstatSync(fd).size),
    read: (into, offset) => {
      let count = 0;
      while (count < into.length) {
        const got = fs.readSync(fd, into, count, into.length - count, offset + count);
        if (got === 0) break;
        count += got;
      }
      return count;
    },
    close: () => {
      if (isOpen) fs.closeSync(fd);
      isOpen = false;
    },
  };
}
