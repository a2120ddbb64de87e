// Validates a whole file of keys, and then writes them.

import { emptyBytes, equalBytes, joinBytes } from "../../base/bytes.ts";
import { fileErrorReason } from "../../base/fileError.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import type { Client } from "../../client/client.ts";
import { quoteKey } from "../../client/kv/requests.ts";
import {
  type FilePair,
  type ImportCounts,
  importPairs,
  leasedWarning,
  withoutLeased,
} from "../../client/kv/transfer.ts";
import { compare, op } from "../../client/kv/txn.ts";
import type { KeyValue } from "../../protocol/proto/kv.ts";
import { ExitCode, Failure } from "../failure.ts";
import type { FormatName } from "./formatNames.ts";
import { parseFile, repeatable } from "./formats.ts";
import { KeyHashes } from "./keyHashes.ts";
import { type PreviewOutput, previewPairs } from "./preview.ts";
import { openText } from "./textFile.ts";

export interface KeyFile {
  readonly pairs: Iterable<FilePair>;
  readonly largest: FilePair | undefined;
  readonly warnings: readonly string[];
}

interface ReadOptions {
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

const sizeOf = ({ key, value }: FilePair): number => key.length + value.length;
const describeError = (error: unknown): string => escapeControls(fileErrorReason(error));

/** @throws {Failure} if any part of the file is invalid. */
export async function readKeyFile(
  source: string | AsyncIterable<Uint8Array>,
  { force, overwrites, skipLeased, keepLeased, format, prefix = emptyBytes }: ReadOptions = {},
): Promise<KeyFile> {
  const path = typeof source === "string" ? source : undefined;
  try {
    const parsed = parseFile(await openText(source), format, path);
    const defect = parsed.defect ?? (overwrites ? parsed.overwriteDefect : undefined);
    const warning = parsed.warning ?? parsed.defect ?? parsed.overwriteDefect;
    if (defect !== undefined && !force) {
      throw new SyntaxError(`${defect} (quorlet import --force accepts it)`);
    }

    const hashes = new KeyHashes();
    let largest: FilePair | undefined;
    let leased = 0;
    let prefixed = 0;
    const kept: FilePair[] = [];
    let totalBytes = 0;
    for (const pair of parsed.pairs) {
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

    const file = { pairs: skipLeased ? withoutLeased(pairs) : pairs, largest, warnings };
    return prefix.length === 0 ? file : withPrefix(file, prefix);
  } catch (cause) {
    const name = path ?? "standard input";
    throw new Failure(`cannot import ${name}: ${describeError(cause)}`, ExitCode.invalidInput, {
      cause,
    });
  }
}

function withPrefix({ pairs, largest, warnings }: KeyFile, prefix: Uint8Array): KeyFile {
  const moved = (pair: FilePair): FilePair => ({ ...pair, key: joinBytes([prefix, pair.key]) });
  const all = repeatable(function* () {
    for (const pair of pairs) yield moved(pair);
  });
  return { pairs: all, largest: largest && moved(largest), warnings };
}

/** Leaves out keys with a lease, whose owners are clients of another cluster. */
export function buildKeyFile(keyValues: Iterable<KeyValue>): KeyFile {
  let largest: FilePair | undefined;
  let leased = 0;
  const all = repeatable(function* () {
    for (const { key, value, lease } of keyValues) yield { key, value, isLeased: lease !== 0n };
  });

  for (const pair of all) {
    if (pair.isLeased) leased++;
    else if (largest === undefined || sizeOf(pair) > sizeOf(largest)) largest = pair;
  }

  const warnings = leased > 0 ? [`keys with a lease are left out: ${leased}`] : [];
  return { pairs: withoutLeased(all), largest, warnings };
}

interface ImportOptions {
  readonly overwrites: boolean;
  /** If set, the changes are printed there instead of being written. */
  readonly dryRunIo?: PreviewOutput | undefined;
}

/** @throws {Failure} with the number of keys that were written before the error. */
export async function importKeyFile(
  client: Client,
  { pairs, largest }: KeyFile,
  { overwrites, dryRunIo: io }: ImportOptions,
): Promise<ImportCounts> {
  if (largest !== undefined) await checkAccepted(client, largest);

  let counts = { written: 0, kept: 0 };
  try {
    const progress = io
      ? previewPairs(client, pairs, { overwrites, io })
      : importPairs(client, pairs, { overwrites });
    for await (const next of progress) counts = next;
    return counts;
  } catch (cause) {
    throw new Failure(
      `${describeError(cause)} (${io ? 0 : counts.written} written)`,
      ExitCode.error,
      {
        cause,
      },
    );
  }
}

/** Only the server knows its size limit, so send it a put whose condition is never true. */
async function checkAccepted(client: Client, { key, value }: FilePair): Promise<void> {
  try {
    await client.txn().if(compare(key).version("<", 0)).then(op.put(key, value)).commit();
  } catch (cause) {
    throw new Failure(
      `cannot import key ${quoteKey(key)}: ${describeError(cause)} (0 written)`,
      ExitCode.error,
      { cause },
    );
  }
}
