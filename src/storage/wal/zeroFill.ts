// Fills a new segment with zeros, so that the syncs of its appends need not write metadata.
//
// Linux can cache a write as one unit (a folio) of up to 2 MiB, and ext4 then visits all of its
// blocks for each append and each sync. The zeros are therefore written in small pieces while the
// appends are small.
//
// The file gets its length first. XFS would otherwise preallocate up to as much again behind the end
// of the growing file, and keep that while the segment is open.
import fs from "node:fs";
import { promisify } from "node:util";
import { writeAll, writeAsync } from "./fsSegmentFile.ts";

export const pieceBytesMin = 128 << 10;
/** A spare file is synced after this many bytes, so that other syncs do not wait for all of it. */
export const pieceBytesMax = 4 << 20;
/**
 * Each piece takes a turn. To stay ahead of the log, a piece is at least this many times as long as
 * the longest append.
 */
const leadFactor = 16;
const zeros = Buffer.alloc(pieceBytesMax);

export function fillNow(fd: number, bytes: number): void {
  fs.ftruncateSync(fd, bytes);
  for (let offset = 0; offset < bytes; offset += pieceBytesMin) {
    writeAll(fd, zeros, Math.min(pieceBytesMin, bytes - offset), offset);
  }
}

/** Fills a file that appends are waiting for, without syncing it. */
export async function fillAsync(fd: number, bytes: number): Promise<void> {
  await promisify(fs.ftruncate)(fd, bytes);
  for (let offset = 0; offset < bytes; offset += pieceBytesMax) {
    await promisify(writeAsync)(fd, [zeros.subarray(0, bytes - offset)], offset);
  }
}

interface LogProgress {
  lastWriteBytes(): number;
  /** Ends the fill early. */
  isClosed(): boolean;
}

/** Fills and syncs a spare file while the log continues. */
export function fillAhead(
  fd: number,
  bytes: number,
  log: LogProgress,
  done: (error: Error | undefined) => void,
): void {
  let written = 0;
  let synced = 0;
  let pieceBytes = pieceBytesMin;

  const step = (error: Error | null): void => {
    const syncAt = Math.min(bytes, synced + pieceBytesMax);
    if (error || log.isClosed() || synced === bytes) {
      done(error ?? undefined);
    } else if (written === syncAt) {
      synced = written;
      fs.fdatasync(fd, step);
    } else {
      while (pieceBytes < leadFactor * log.lastWriteBytes()) pieceBytes *= 2;
      fs.write(fd, zeros, 0, Math.min(pieceBytes, syncAt - written), written, (failure, count) => {
        written += count;
        step(failure);
      });
    }
  };

  fs.ftruncate(fd, bytes, step);
}
