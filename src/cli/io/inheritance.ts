// Lets the job of `lock` inherit what Node.js would keep from it: open files and unread input.

import { lstatSync, read, readlinkSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

const firstDescriptor = 3;
/** At its start, Node.js marks these as close-on-exec, and further ones up to the first gap. */
const markedDescriptorsMin = 16;
const inputPollMs = 20;

/**
 * Lists the descriptors beyond the standard streams that a child would lose; none without /proc.
 * Call it before this process opens a file or a connection.
 */
export function listInheritedDescriptors(): readonly number[] {
  const open: { fd: number; target: string; mode: number }[] = [];
  for (let fd = firstDescriptor; ; fd++) {
    const link = `/proc/self/fd/${fd}`;
    const mode = lstatSync(link, { throwIfNoEntry: false })?.mode;
    if (mode !== undefined) open.push({ fd, target: readlinkSync(link), mode });
    else if (fd >= markedDescriptorsMin) break;
  }

  // An event loop has anonymous files, and both ends of its pipes. A link's mode tells the end.
  const isOfEventLoop = ({ target, mode }: (typeof open)[number]): boolean => {
    if (!target.startsWith("pipe:")) return target.startsWith("anon_inode:");
    return open.some((other) => other.target === target && other.mode !== mode);
  };
  return open.filter((one) => !isOfEventLoop(one)).map(({ fd }) => fd);
}

/** Reads the standard input one byte at a time. Its stream would read ahead. */
export async function* readUnbuffered(): AsyncGenerator<Uint8Array> {
  for (;;) {
    try {
      const { bytesRead, buffer } = await promisify(read)(0, new Uint8Array(1), 0, 1, null);
      if (bytesRead === 0) return;
      yield buffer;
    } catch (error) {
      if (Object(error).code !== "EAGAIN") throw error;
      await sleep(inputPollMs);
    }
  }
}
