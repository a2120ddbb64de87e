// Finds the segments of a log, and renames those of releases up to 0.15.0 from `.log` to `.wal`,
// because clean-up jobs delete `*.log`.
//
// Each rename is durable before the next one, and a log opens with any mixture of names. The oldest
// segment goes first. After a power cut, 0.15.0 then finds a log without its beginning, which it
// detects. A log without its end would look complete.
import { equalBytes } from "../../base/bytes.ts";
import { LogFault } from "./log.ts";
import type { LogDisk } from "./logDisk.ts";
import { parseSegmentSequence, segmentName } from "./segment.ts";

export interface NamedSegment {
  readonly sequence: number;
  readonly name: string;
}

/** Lists the segments in ascending order, each under one of its names. */
export function listSegments(disk: LogDisk): NamedSegment[] {
  const bySequence = new Map<number, NamedSegment>();
  for (const segment of listSegmentFiles(disk)) bySequence.set(segment.sequence, segment);
  return [...bySequence.values()];
}

/** @throws {LogFault} before any change, if a segment has two files with different contents. */
export function renameOldSegments(disk: LogDisk): void {
  const names = disk.list();
  const renames = listSegmentFiles(disk)
    .map(({ sequence, name }) => ({ from: name, to: segmentName(sequence) }))
    .filter(({ from, to }) => from !== to);

  for (const { from, to } of renames) {
    if (names.includes(to) && !haveEqualContents(disk, from, to)) {
      throw new LogFault({ kind: "twoFiles", file: to, otherFile: from });
    }
  }

  for (const { from, to } of renames) {
    // A rename has no effect if both names are links to one file.
    if (names.includes(to)) disk.remove(from);
    else disk.rename(from, to);
  }
}

function listSegmentFiles(disk: LogDisk): NamedSegment[] {
  const files = disk.list().flatMap((name) => {
    const sequence = parseSegmentSequence(name);
    return sequence === undefined ? [] : [{ sequence, name }];
  });
  return files.sort((a, b) => a.sequence - b.sequence);
}

const blockBytes = 1024 * 1024;

function haveEqualContents(disk: LogDisk, name: string, otherName: string): boolean {
  const file = disk.open(name);
  const other = disk.open(otherName);
  const block = new Uint8Array(blockBytes);
  const otherBlock = new Uint8Array(blockBytes);
  try {
    for (let offset = 0; offset < file.bytes; offset += blockBytes) {
      file.read(block, offset);
      other.read(otherBlock, offset);
      if (!equalBytes(block, otherBlock)) return false;
    }
    return file.bytes === other.bytes;
  } finally {
    file.close();
    other.close();
  }
}
