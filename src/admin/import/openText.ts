// Opens a file or a pipe as text. A regular file is read again instead of being held in memory.
import { closeSync, createReadStream, openSync, readSync, statSync } from "node:fs";
import { checkBuffered, chunkBytes, decodeFile, rejectBinary, type TextFile } from "./textFile.ts";

export async function openText(source: string | AsyncIterable<Uint8Array>): Promise<TextFile> {
  if (typeof source === "string" && statSync(source).isFile()) {
    return () => decodeFile(readChunks(source));
  }

  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of typeof source === "string" ? createReadStream(source) : source) {
    if (length === 0) rejectBinary(chunk);
    length += chunk.length;
    checkBuffered(length);
    chunks.push(chunk);
  }
  return () => decodeFile(chunks);
}

function* readChunks(path: string): Generator<Uint8Array, void> {
  const fd = openSync(path, "r");
  const buffer = new Uint8Array(chunkBytes);
  try {
    let count = readSync(fd, buffer);
    rejectBinary(buffer.subarray(0, count));
    for (; count > 0; count = readSync(fd, buffer)) {
      yield buffer.subarray(0, count);
    }
  } finally {
    closeSync(fd);
  }
}
