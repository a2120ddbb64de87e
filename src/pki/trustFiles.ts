// Stores the trust state in two files, so that a renewal or the deletion of a user need not rewrite
// the list of certificates.
//
// `trust.json` always has the rotation, the revoked certificates and a record of each family, which
// is all that a revocation depends on. The journal has further records of those families and
// revocations of names, one per line, until `trust.json` is written again.
//
// While the journal has a revocation, `trust.json` has format 2 instead of 1. A reader of format 1
// would skip such a line, and admit the revoked certificates again.
import { existsSync } from "node:fs";
import fs, { type FileHandle } from "node:fs/promises";
import path from "node:path";
import { namingFile } from "../base/fileError.ts";
import { StartError } from "../base/startError.ts";
import { readIfPresent, readTextFile, writeFileDurably } from "../storage/jsonFile.ts";
import { remedies } from "../storage/remedies.ts";
import { syncDirectoryAsync, syncHandle } from "../storage/syncDirectory.ts";
import { familyOf } from "./clientCertificate.ts";
import { parseFields } from "./protocol.ts";
import { pageRecordsMax } from "./trustIndex.ts";
import {
  type CertificateRecord,
  emptyTrust,
  isCertificateRecord,
  isNameRevocation,
  isTrustState,
  mergeTrust,
  type NameRevocation,
  type TrustState,
} from "./trustState.ts";

export const journalName = "renewals.jsonl";

export type JournalEntry = CertificateRecord | NameRevocation;

const formats = { complete: 1, needsJournal: 2 } as const;
/** `trust.json` begins with this text and the one digit of its format. */
const formatPrefix = '{"format":';

const journalBeside = (file: string): string => path.join(path.dirname(file), journalName);

/** @throws {StartError} for a damaged file, because ignoring it would undo revocations. */
export function readTrust(file: string): TrustState {
  // The journal is read first, so that a concurrent `writeTrust` cannot hide a record.
  const entries = readJournal(journalBeside(file));
  const state = existsSync(file) ? readMainFile(file) : emptyTrust;
  if (entries.length === 0) return state;

  // An earlier release leaves the journal in place when it joins another cluster.
  const families = new Set(state.certificates.map(({ serial }) => familyOf(serial)));
  const certificates = entries
    .filter(isCertificateRecord)
    .filter(({ serial }) => families.has(familyOf(serial)));
  // A line that a crash left incomplete was never confirmed, and matches neither type.
  return mergeTrust(state, { certificates, names: entries.filter(isNameRevocation) }, 0);
}

function readMainFile(file: string): TrustState {
  const { format, ...state } = parseFields(readTextFile(file));
  const isKnown = format === formats.complete || format === formats.needsJournal;
  if (isKnown && isTrustState(state)) return state;
  throw new StartError(`${file} is damaged or has a newer format: ${remedies.sharedKeys}`);
}

function readJournal(file: string): readonly unknown[] {
  const text = namingFile("read", file, () => readIfPresent(file));
  return text?.split("\n").map((line) => parseFields(line)) ?? [];
}

function beginsWithFormat(file: string, format: number): boolean {
  const text = namingFile("read", file, () => readIfPresent(file));
  return text?.startsWith(formatPrefix + format) === true;
}

/** Whether the files are as `writeTrust` leaves them. */
export const isCompacted = (file: string): boolean =>
  !existsSync(journalBeside(file)) && beginsWithFormat(file, formats.complete);

export async function writeTrust(file: string, state: TrustState): Promise<void> {
  await writeFileDurably(file, serializeInParts(state));
  await fs.rm(journalBeside(file), { force: true });
}

/** Serializes the state in parts, between which the thread can do other work. */
function* serializeInParts({ rotation, certificates, names }: TrustState): Iterable<string> {
  const head = JSON.stringify({ format: formats.complete, rotation, names });
  yield `${head.slice(0, -1)},"certificates":[\n`;
  for (let at = 0; at < certificates.length; at += pageRecordsMax) {
    const lines = certificates.slice(at, at + pageRecordsMax).map((one) => JSON.stringify(one));
    yield `${at > 0 ? ",\n" : ""}${lines.join(",\n")}`;
  }
  yield "\n]}\n";
}

/** Appends durably. `writeTrust` must precede the first call, and the next one after a failure. */
export async function appendToJournal(
  file: string,
  entries: readonly JournalEntry[],
): Promise<void> {
  const journal = journalBeside(file);
  // The order of the syncs does not matter, and a slow disk then delays the caller only once.
  const writes = [namingFile("write", journal, () => appendLines(journal, entries))];
  if (entries.some(isNameRevocation)) {
    writes.push(namingFile("write", file, () => requireJournal(file)));
  }

  // A write that outlasted the other's failure could alter the files of the next `writeTrust`.
  await Promise.allSettled(writes);
  await Promise.all(writes);
}

function appendLines(journal: string, entries: readonly JournalEntry[]): Promise<void> {
  const isNew = !existsSync(journal);
  return withFile(journal, "a", async (handle) => {
    await handle.writeFile(entries.map((one) => `${JSON.stringify(one)}\n`).join(""));
    const syncs = [syncHandle(handle)];
    if (isNew) syncs.push(syncDirectoryAsync(path.dirname(journal)));
    await Promise.all(syncs);
  });
}

/** Changes the format in place. A crash cannot tear the write of one byte. */
function requireJournal(file: string): Promise<void> {
  return withFile(file, "r+", async (handle) => {
    const head = Buffer.alloc(formatPrefix.length + 1);
    await handle.read(head, 0, head.length, 0);
    if (`${head}` === formatPrefix + formats.needsJournal) return;
    if (`${head}` !== formatPrefix + formats.complete) {
      throw new Error("another program has changed it");
    }

    await handle.write(`${formats.needsJournal}`, formatPrefix.length);
    await syncHandle(handle);
  });
}

async function withFile(
  file: string,
  flags: string,
  work: (handle: FileHandle) => Promise<void>,
): Promise<void> {
  const handle = await fs.open(file, flags, 0o600);
  try {
    await work(handle);
  } finally {
    await handle.close();
  }
}
