// Stores the trust state in two files, so that a renewal or the deletion of a user need not rewrite
// the list of certificates.
//
// `trust.json` always has the rotation, the revoked certificates and a record of each family, which
// is all that a revocation depends on. The journal has further records of those families and
// revocations of names, one per line, until `trust.json` is written again.
import { existsSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { namingFile } from "../../base/fileError.ts";
import { StartError } from "../../base/startError.ts";
import { readIfPresent, readTextFile, writeFileDurably } from "../../storage/jsonFile.ts";
import { remedies } from "../../storage/remedies.ts";
import { syncDirectoryAsync, syncHandle } from "../../storage/syncDirectory.ts";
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
  if (format === 1 && isTrustState(state)) return state;
  throw new StartError(`${file} is damaged or has a newer format: ${remedies.sharedKeys}`);
}

function readJournal(file: string): readonly unknown[] {
  const text = namingFile("read", file, () => readIfPresent(file));
  return text?.split("\n").map((line) => parseFields(line)) ?? [];
}

export async function writeTrust(file: string, state: TrustState): Promise<void> {
  await writeFileDurably(file, serializeInParts(state));
  await fs.rm(journalBeside(file), { force: true });
}

/** Serializes the state in parts, between which the thread can do other work. */
function* serializeInParts({ rotation, certificates, names }: TrustState): Iterable<string> {
  yield `${JSON.stringify({ format: 1, rotation, names }).slice(0, -1)},"certificates":[\n`;
  for (let at = 0; at < certificates.length; at += pageRecordsMax) {
    const lines = certificates.slice(at, at + pageRecordsMax).map((one) => JSON.stringify(one));
    yield `${at > 0 ? ",\n" : ""}${lines.join(",\n")}`;
  }
  yield "\n]}\n";
}

/** Appends durably. After a failure or a restart, `writeTrust` must precede the next call. */
export function appendToJournal(file: string, entries: readonly JournalEntry[]): Promise<void> {
  const journal = journalBeside(file);
  return namingFile("write", journal, async () => {
    const isNew = !existsSync(journal);
    const handle = await fs.open(journal, "a", 0o600);
    try {
      await handle.writeFile(entries.map((one) => `${JSON.stringify(one)}\n`).join(""));
      // The order does not matter, and a slow disk then delays the caller only once.
      const syncs = [syncHandle(handle)];
      if (isNew) syncs.push(syncDirectoryAsync(path.dirname(journal)));
      await Promise.all(syncs);
    } finally {
      await handle.close();
    }
  });
}
