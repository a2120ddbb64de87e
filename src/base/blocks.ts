// A port for saving pages of memory as they are, and for reading them back in the same order.

export type WriteBlock = (block: ArrayBufferView) => void;

/**
 * @returns the next block, which belongs to the caller.
 * @throws {DamagedBlocks}
 */
export type ReadBlock = () => ArrayBuffer;

/** A block is missing, or is not what was written. */
export class DamagedBlocks extends Error {
  override readonly name = "DamagedBlocks";
}

/** @param numbers signed 32-bit integers. */
export function writeNumbers(write: WriteBlock, numbers: readonly number[]): void {
  write(new Int32Array(numbers));
}

export const readNumbers = (read: ReadBlock): number[] => Array.from(new Int32Array(read()));

export function writePages(write: WriteBlock, pages: readonly ArrayBufferView[]): void {
  writeNumbers(write, [pages.length]);
  for (const page of pages) write(page);
}

export function readPages(read: ReadBlock): ArrayBuffer[] {
  const [length = 0] = readNumbers(read);
  return Array.from({ length }, read);
}
