// Validates a whole file of keys before any is written. The dashboard uses this too, so it must
// need no module of Node.

import { emptyBytes, equalBytes, joinBytes } from "../../base/bytes.ts";
import { fileErrorReason } from "../../base/fileError.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import type { Client } from "../../client/client.ts";
import { quoteKey } from "../../client/kv/requests.ts";
import {
  type FilePair,
  type ImportCounts,
  leasedWarning,
  withoutLeased,
} from "../../client/kv/transfer.ts";
import { compare, op } from "../../client/kv/txn.ts";
import { ExitCode, Failure } from "../failure.ts";
import type { FormatName } from "./formatNames.ts";
import { parseFile, repeatable } from "./formats.ts";
import { KeyHashes } from "./keyHashes.ts";
import type { TextFile } from "./textFile.ts";

export interface KeyFile {
  readonly pairs: Iterable<FilePair>;
  readonly largest: FilePair | undefined;
  readonly warnings: readonly string[];
  /** The number of keys that `pairs` omits because of their leases. */
  readonly leftOut: number;
}

export interface CountedKeyFile extends KeyFile {
  /** The number of keys in the file, including those that are left out. */
  readonly count: number;
  readonly leased: number;
}

export interface ReadOptions {
  /** Accept a file that has a defect, such as an incomplete dump. */
  readonly force?: boolean;
  /** Whether the pairs will replace existing values. */
  readonly overwrites?: boolean;
  /** Without one of these two, a key with a lease is an error. */
  readonly skipLeased?: boolean;
  readonly keepLeased?: boolean;
  readonly format?: FormatName | undefined;
  /** The bytes to add to the start of each key. */
  readonly prefix?: Uint8Array;
}

/** The pairs of a file are kept if they fit into this much memory, and otherwise parsed again. */
const keptBytesMax = 8 << 20;
const pairOverheadBytes = 400;

export const sizeOf = ({ key, value }: FilePair): number => key.length + value.length;
export const describeError = (error: unknown): string => escapeControls(fileErrorReason(error));

/**
 * @param path the file's name, which only affects the advice in errors.
 * @throws {Error} if any part of the file is invalid.
 */
export function parseKeyFile(
  text: TextFile,
  path: string | undefined,
  { force, overwrites, skipLeased, keepLeased, format, prefix = emptyBytes }: ReadOptions,
): CountedKeyFile {
  const parsed = parseFile(text, format, path);
  const defect = parsed.defect ?? (overwrites ? parsed.overwriteDefect : undefined);
  const warning = parsed.warning ?? parsed.defect ?? parsed.overwriteDefect;
  if (defect !== undefined && !force) {
    throw new SyntaxError(`${defect} (quorlet import --force accepts it)`);
  }

  const hashes = new KeyHashes();
  let largest: FilePair | undefined;
  let count = 0;
  let leased = 0;
  let prefixed = 0;
  const kept: FilePair[] = [];
  let totalBytes = 0;
  for (const pair of parsed.pairs) {
    count++;
    totalBytes += sizeOf(pair) + pairOverheadBytes;
    if (totalBytes <= keptBytesMax) kept.push(pair);
    hashes.add(pair.key);
    if (prefix.length > 0 && equalBytes(pair.key.subarray(0, prefix.length), prefix)) prefixed++;
    if (pair.isLeased) leased++;
    if (pair.isLeased && skipLeased) continue;
    if (largest === undefined || sizeOf(pair) > sizeOf(largest)) largest = pair;
  }

  const pairs = totalBytes <= keptBytesMax ? kept : parsed.pairs;
  const duplicate = hashes.findDuplicate(pairs);
  if (duplicate) throw new SyntaxError(`key ${quoteKey(duplicate)} must appear only once`);
  if (leased > 0 && !skipLeased && !keepLeased) {
    throw new RangeError(
      `${leasedWarning(leased)} Pass --skip-leased to leave out such keys, or --keep-leased to import them.`,
    );
  }

  const warnings = warning === undefined ? [] : [warning];
  if (largest === undefined && leased === 0) warnings.push("the file contains no keys");
  if (leased > 0 && skipLeased) warnings.push(`keys with a lease are left out: ${leased}`);
  if (prefixed > 0) {
    warnings.push(`--prefix is added to each key; keys that already start with it: ${prefixed}`);
  }

  const leftOut = skipLeased ? leased : 0;
  const file = { pairs: skipLeased ? withoutLeased(pairs) : pairs, largest, warnings, leftOut };
  return { ...(prefix.length === 0 ? file : withPrefix(file, prefix)), count, leased };
}

/** Accounts for every key of the file. */
export function summarizeImport(
  { written, kept }: ImportCounts,
  { leftOut }: KeyFile,
  format: (count: number) => string = String,
): string {
  const summary = `${format(written)} written, ${format(kept + leftOut)} skipped`;
  return leftOut > 0 ? `${summary} (${format(leftOut)} with a lease)` : summary;
}

function withPrefix({ pairs, largest, ...rest }: KeyFile, prefix: Uint8Array): KeyFile {
  const moved = (pair: FilePair): FilePair => ({ ...pair, key: joinBytes([prefix, pair.key]) });
  const all = repeatable(function* () {
    for (const pair of pairs) yield moved(pair);
  });
  return { ...rest, pairs: all, largest: largest && moved(largest) };
}

/** Only the server knows its size limit, so send it a put that is never executed. */
export async function checkAccepted(
  client: Client,
  { key, value }: FilePair,
  { overwrites }: { readonly overwrites: boolean },
): Promise<void> {
  const put = op.put(key, value);
  // A condition needs the permission to read, which an import that overwrites does not.
  const txn = overwrites
    ? client.txn().else(put)
    : client.txn().if(compare(key).version("<", 0)).then(put);
  try {
    await txn.commit();
  } catch (cause) {
    throw new Failure(
      `cannot import key ${quoteKey(key)}: ${describeError(cause)} (0 written)`,
      ExitCode.error,
      { cause },
    );
  }
}
