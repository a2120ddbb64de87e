// Validates a whole file of keys, and then writes them.
import { escapeControls } from "../../base/controlCharacters.ts";
import type { Client } from "../../client/client.ts";
import { quoteKey } from "../../client/requests.ts";
import { type FilePair, type ImportCounts, importPairs } from "../../client/transfer.ts";
import { compare, op } from "../../client/txn.ts";
import { ExitCode, Failure } from "../failure.ts";
import { parsePairs } from "./formats.ts";
import { openLines } from "./textFile.ts";

export interface KeyFile {
  readonly pairs: Iterable<FilePair>;
  readonly largest: FilePair | undefined;
}

const sizeOf = ({ key, value }: FilePair): number => key.length + value.length;
const messageOf = (error: unknown): string =>
  escapeControls(error instanceof Error ? error.message : String(error));

/** @throws {Failure} if any part of the file is invalid. */
export async function readKeyFile(source: string | AsyncIterable<Uint8Array>): Promise<KeyFile> {
  try {
    const pairs = parsePairs(await openLines(source));
    const keys = new Set<string>();
    let largest: FilePair | undefined;
    for (const pair of pairs) {
      const key = Buffer.from(pair.key).toString("latin1");
      if (keys.has(key)) throw new SyntaxError(`key ${quoteKey(pair.key)} must appear only once`);
      keys.add(key);
      if (largest === undefined || sizeOf(pair) > sizeOf(largest)) largest = pair;
    }
    return { pairs, largest };
  } catch (cause) {
    const name = typeof source === "string" ? source : "standard input";
    throw new Failure(`cannot import ${name}: ${messageOf(cause)}`, ExitCode.invalidInput, {
      cause,
    });
  }
}

/** @throws {Failure} with the number of keys that were written before the error. */
export async function importKeyFile(
  client: Client,
  { pairs, largest }: KeyFile,
  options: { readonly overwrites: boolean; readonly dryRun?: boolean },
): Promise<ImportCounts> {
  if (largest !== undefined) await checkAccepted(client, largest);
  let counts = { written: 0, kept: 0 };
  try {
    for await (const next of importPairs(client, pairs, options)) counts = next;
    return counts;
  } catch (cause) {
    throw new Failure(
      `${messageOf(cause)} (${options.dryRun ? 0 : counts.written} written)`,
      ExitCode.error,
      { cause },
    );
  }
}

/** Only the server knows its size limit, so send it a put whose condition is never true. */
async function checkAccepted(client: Client, { key, value }: FilePair): Promise<void> {
  try {
    await client.txn().if(compare(key).version("<", 0)).then(op.put(key, value)).commit();
  } catch (cause) {
    throw new Failure(
      `cannot import key ${quoteKey(key)}: ${messageOf(cause)} (0 written)`,
      ExitCode.error,
      { cause },
    );
  }
}
