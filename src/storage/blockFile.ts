// A file of blocks that is read once. It is never synced: its reader can do without it.
//
//   block: | length u32 | CRC32C u32 of the bytes of all blocks so far | bytes |      little-endian
import fs from "node:fs";
import { DamagedBlocks, type ReadBlock, type WriteBlock } from "../base/blocks.ts";
import { crc32c } from "../base/crc.ts";
import type { OnProgress } from "../base/ports.ts";

const headBytes = 8;
const mebibyte = 2 ** 20;
/** Not 0, so that zeros are no empty block. */
const firstChecksum = 1;

/** @throws the disk's error; no file is left then. */
export function writeBlockFile(file: string, fill: (write: WriteBlock) => void): void {
  const fd = fs.openSync(file, "w", 0o600);
  const head = Buffer.alloc(headBytes);
  let checksum = firstChecksum;
  try {
    fill(({ buffer, byteOffset, byteLength }) => {
      const bytes = new Uint8Array(buffer, byteOffset, byteLength);
      checksum = crc32c(bytes, 0, byteLength, checksum);
      head.writeUInt32LE(byteLength, 0);
      head.writeUInt32LE(checksum, 4);
      if (fs.writevSync(fd, [head, bytes]) < headBytes + byteLength)
        throw new Error("the disk is full");
    });
  } catch (error) {
    fs.rmSync(file, { force: true });
    throw error;
  } finally {
    fs.closeSync(fd);
  }
}

export interface TakenBlocks {
  readonly read: ReadBlock;
  close(): void;
}

/**
 * Opens the file and removes its name.
 *
 * @param onProgress called with the MiB that were read.
 * @returns undefined if that is not possible.
 */
export function takeBlockFile(file: string, onProgress: OnProgress): TakenBlocks | undefined {
  try {
    const fd = fs.openSync(file, "r");
    fs.rmSync(file);
    // Close it on the pool, since that frees the file's space.
    return { read: blocksOf(fd, onProgress), close: () => fs.close(fd, () => {}) };
  } catch {
    return undefined;
  }
}

function blocksOf(fd: number, onProgress: OnProgress): ReadBlock {
  const fileBytes = fs.fstatSync(fd).size;
  const head = Buffer.alloc(headBytes);
  let offset = 0;
  let checksum = firstChecksum;
  return () => {
    onProgress(Math.floor(offset / mebibyte), Math.ceil(fileBytes / mebibyte));
    readWhole(fd, head);
    const length = head.readUInt32LE(0);
    offset += headBytes + length;
    if (offset > fileBytes) throw new DamagedBlocks("the file ends within a block");
    const block = new ArrayBuffer(length);
    const bytes = new Uint8Array(block);
    readWhole(fd, bytes);
    checksum = crc32c(bytes, 0, length, checksum);
    if (checksum !== head.readUInt32LE(4)) throw new DamagedBlocks("a block fails its checksum");
    return block;
  };
}

function readWhole(fd: number, target: Uint8Array): void {
  let count: number;
  try {
    count = fs.readSync(fd, target, 0, target.length, null);
  } catch (cause) {
    throw new DamagedBlocks("the file cannot be read", { cause });
  }
  if (count < target.length) throw new DamagedBlocks("the file ends within a block");
}
