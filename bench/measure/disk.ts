// The bytes written to a block device. Linux's count for a process is of no use: it adds a whole
// folio of the page cache, up to 2 MiB, for each small write, although it writes only changed
// blocks.
import { existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { join } from "node:path";

const sectorBytes = 512;
const writtenSectorsField = 6;

/** The directory in /sys of the disk or partition that holds a path; undefined if there is none. */
export function findBlockDevice(path: string): string | undefined {
  const { dev } = statSync(path, { bigint: true });
  const major = (dev >> 8n) & 0xfffn;
  const minor = (dev & 0xffn) | ((dev >> 12n) & 0xfff00n);
  const link = `/sys/dev/block/${major}:${minor}`;
  return existsSync(join(link, "stat")) ? realpathSync(link) : undefined;
}

/** The count includes the writes of all processes and of the file system's journal. */
export function bytesWrittenTo(device: string): number {
  const fields = readFileSync(join(device, "stat"), "latin1").trim().split(/\s+/);
  return sectorBytes * Number(fields[writtenSectorsField]);
}
