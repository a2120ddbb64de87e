// Reads a text file as often as needed, without holding all of it in memory.
import { errorMessage } from "../../base/builtins.ts";
import { decodeChunks } from "../../base/text/text.ts";
import type { FilePair } from "../../client/kv/transfer.ts";
import { unpackingAdvice } from "../../restore/packaging.ts";
import { startsLikeBoltFile } from "../../storage/bolt/page.ts";

export interface ParsedFile {
  /**
   * The pairs, which can be iterated repeatedly. To save memory, large formats parse them again.
   */
  readonly pairs: Iterable<FilePair>;
  /** The reason why the file is probably not what the user meant to save. */
  readonly defect?: string | undefined;
  /** A defect that is harmful only if the pairs replace existing values. */
  readonly overwriteDefect?: string | undefined;
  readonly warning?: string | undefined;
}

export const chunkBytes = 1 << 16;
/**
 * Limits what is held in memory: one line, one JSON or YAML document, or the contents of a pipe.
 */
export const bufferedMiBMax = 256;

export function checkBuffered(length: number): void {
  if (length > bufferedMiBMax << 20) {
    throw new RangeError(
      `input larger than ${bufferedMiBMax} MiB must be a regular file in the format of quorlet export`,
    );
  }
}

export function rejectBinary(head: Uint8Array): void {
  if (startsLikeBoltFile(head)) {
    throw new SyntaxError(
      "it is a snapshot; extract its keys with quorlet export --from-snapshot FILE, or start a new cluster from it with quorlet snapshot restore",
    );
  }
  const advice = unpackingAdvice(head);
  if (advice !== undefined) throw new SyntaxError(advice);
}

/** Each call starts at the beginning, and yields the text in pieces. Line breaks become LF. */
export type TextFile = () => Iterable<string>;

/** Reads a file that is in memory. */
export function bytesAsText(bytes: Uint8Array): TextFile {
  rejectBinary(bytes);
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    chunks.push(bytes.subarray(at, at + chunkBytes));
  }
  return () => decodeFile(chunks);
}

export function* decodeFile(chunks: Iterable<Uint8Array>): Generator<string, void> {
  let isAfterCr = false;
  for (const text of decodeChunks(chunks)) {
    // A CRLF can span two chunks.
    const start = isAfterCr && text.startsWith("\n") ? 1 : 0;
    if (text !== "") isAfterCr = text.endsWith("\r");
    yield text.slice(start).split(/\r\n?/).join("\n");
  }
}

export function* readLines(file: TextFile): Generator<string, void> {
  let line = "";
  for (const chunk of file()) {
    const [first = "", ...others] = chunk.split("\n");
    line += first;
    checkBuffered(line.length);
    for (const next of others) {
      yield line;
      line = next;
    }
  }
  yield line;
}

export function readWholeText(file: TextFile): string {
  let text = "";
  for (const chunk of file()) {
    text += chunk;
    checkBuffered(text.length);
  }
  return text;
}

/** Adds a position in the file to the errors of `parse`. */
export function withLocation<T>(location: () => string, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    throw new SyntaxError(`${location()}: ${errorMessage(cause)}`, {
      cause,
    });
  }
}

export function lineAt(text: string, offset: number): string {
  let line = 1;
  for (let at = text.indexOf("\n"); at >= 0 && at < offset; at = text.indexOf("\n", at + 1)) line++;
  return `line ${line}`;
}
