// Reads a file of keys for a command, and writes them.

import type { Client } from "../../client/client.ts";
import {
  type FilePair,
  type ImportCounts,
  importPairs,
  withoutLeased,
} from "../../client/kv/transfer.ts";
import type { KeyValue } from "../../protocol/proto/kv.ts";
import { ExitCode, Failure } from "../failure.ts";
import { repeatable } from "./formats.ts";
import { openText } from "./openText.ts";
import { type PreviewOutput, previewPairs } from "./preview.ts";
import {
  checkAccepted,
  describeError,
  type KeyFile,
  parseKeyFile,
  type ReadOptions,
  sizeOf,
} from "./validation.ts";

/** @throws {Failure} if any part of the file is invalid. */
export async function readKeyFile(
  source: string | AsyncIterable<Uint8Array>,
  options: ReadOptions = {},
): Promise<KeyFile> {
  const path = typeof source === "string" ? source : undefined;
  try {
    return parseKeyFile(await openText(source), path, options);
  } catch (cause) {
    const name = path ?? "standard input";
    throw new Failure(`cannot import ${name}: ${describeError(cause)}`, ExitCode.invalidInput, {
      cause,
    });
  }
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
  return { pairs: withoutLeased(all), largest, warnings, leftOut: leased };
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
  if (largest !== undefined) await checkAccepted(client, largest, { overwrites });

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
