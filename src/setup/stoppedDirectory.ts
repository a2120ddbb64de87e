// Reads the state of a data directory on which no member runs, and changes nothing in it.
import path from "node:path";
import { LogIndex, Term } from "../base/brand.ts";
import { errorMessage } from "../base/builtins.ts";
import { isSystemError } from "../base/fileError.ts";
import { StartError } from "../base/startError.ts";
import { isSecured } from "../cluster/securedDirectory.ts";
import { EntryKind } from "../raft/types.ts";
import { Applier } from "../state/apply/applier.ts";
import { memberDirectory, stateDirectory, storeIn } from "../storage/directory/dataDir.ts";
import { inDataDir } from "../storage/directory/dataDirError.ts";
import { isLocked } from "../storage/directory/dataDirLock.ts";
import { readIdentity } from "../storage/directory/identityFile.ts";
import type { DataMember } from "../storage/directory/markerFile.ts";
import { supersededBy, supersededFileIn } from "../storage/directory/supersededFile.ts";
import type { Engine } from "../storage/engine.ts";
import { EngineFault } from "../storage/engineFault.ts";
import { currentStoreFile, storeFileIn } from "../storage/lmdb/lmdbBoot.ts";
import { checkLmdbFile } from "../storage/lmdb/lmdbCheck.ts";
import type { StoreOwner } from "../storage/lmdb/lmdbOwner.ts";
import { ReadOnlyEngine } from "../storage/lmdb/readOnlyEngine.ts";
import { MemoryEngine } from "../storage/memory/memoryEngine.ts";
import { LogFault } from "../storage/wal/log.ts";
import { openReadOnlyLog, type ReadOnlyLog } from "../storage/wal/readOnlyLog.ts";
import { LocalMember } from "./localMember.ts";
import type { Phase } from "./phase.ts";

const readBytesMax = 4 << 20;

type Fault = {
  readonly part: "log" | "store";
  readonly reason: string;
  readonly isLogMissing?: true;
};

export class IncompleteError extends Error {}

/** Values that a fault hides are undefined, as are those of a member that has never started. */
export type StoppedMember = {
  readonly name: string;
  readonly id: string;
  readonly logDirectory: string;
  /** Of two logs, the one with the higher term is more complete, or else the longer one. */
  readonly lastEntry?: { readonly term: number; readonly index: number } | undefined;
  /** The revision after all log entries, committed or not, as --force-new-cluster keeps them. */
  readonly revision?: number | undefined;
  /** The revision without the entries that only the log holds. */
  readonly storeRevision?: number | undefined;
  readonly historyId?: string | undefined;
  /** The peer whose history has superseded the member's, and the file that prevents its start. */
  readonly superseded?: { readonly peer: string; readonly file: string } | undefined;
  readonly faults: readonly Fault[];
};

export type StoppedDirectory = {
  readonly phase: Phase;
  readonly clusterId?: string | undefined;
  /** A directory of `quorlet dev` has several members. */
  readonly members: readonly StoppedMember[];
};

/**
 * Holds no lock while it reads, so that it never delays the start of the member.
 *
 * @param walDir the location of the log, if it is not the one that the directory records.
 * @returns undefined if a member is running, or if the directory has never had one.
 * @throws {StartError | DataDirError}
 */
export async function readStoppedDirectory(
  dataDir: string,
  walDir?: string,
): Promise<StoppedDirectory | undefined> {
  const local = new LocalMember(dataDir);
  // This throws for the inner directory of another member.
  await isSecured(dataDir);
  const phase = await local.phase();
  const isRunning = (): Promise<boolean> => inDataDir(dataDir, () => isLocked(dataDir));
  if (phase === "empty" || (await isRunning())) return undefined;

  // The data of an unfinished restore cannot be inspected.
  const found = phase === "restoring" ? undefined : await local.inspect();
  if (found?.kind !== "ours") return { phase, members: [] };
  const { clusterId } = found.marker;
  const present = found.complete ? found.marker.members.filter(({ removed }) => !removed) : [];
  if (walDir !== undefined && present.length > 1) {
    throw new StartError(`--wal-dir requires one member, but ${dataDir} has ${present.length}`);
  }

  const members: StoppedMember[] = [];
  const read = async (): Promise<void> => {
    for (const one of present) members.push(await readMember(one, { dataDir, walDir, clusterId }));
  };
  await read().finally(async () => {
    if (await isRunning()) throw new StartError(`${dataDir} is in use now: repeat the command`);
  });

  // The log has a new name only if the member had a quorum after it was renamed.
  const name = (await local.record()).config?.flags.name;
  const named = members.map((member) => ({ ...member, name: name ?? member.name }));
  return { phase, clusterId: clusterId.toString(16), members: named };
}

interface Location {
  readonly dataDir: string;
  readonly walDir: string | undefined;
  readonly clusterId: bigint;
}

async function readMember(
  { name, id }: DataMember,
  { dataDir, walDir, clusterId }: Location,
): Promise<StoppedMember> {
  const root = stateDirectory(dataDir);
  const directory = memberDirectory(root, id);
  const identity = await readIdentity(directory);
  const recorded = identity.log && path.resolve(root, identity.log);
  const logDirectory = path.resolve(walDir ?? recorded ?? path.join(directory, "log"));

  const faults: Fault[] = [];
  const peer = supersededBy(directory);
  const superseded = peer === undefined ? undefined : { peer, file: supersededFileIn(directory) };
  const known = { name, id: id.toString(16), logDirectory, superseded, faults };
  if (!identity.started) return known;

  const attempt = <T>(part: Fault["part"], read: () => T): T | undefined => {
    try {
      return read();
    } catch (error) {
      const isStorageFault = [LogFault, EngineFault, IncompleteError].some(
        (type) => error instanceof type,
      );
      if (!isStorageFault && !isSystemError(error)) throw error;
      const isLogMissing = error instanceof LogFault && error.failure.kind === "missing";
      faults.push({ part, reason: errorMessage(error), ...(isLogMissing && { isLogMissing }) });
      return undefined;
    }
  };

  const owner = { clusterId, memberId: id };
  const log = attempt("log", () => openReadOnlyLog(logDirectory, owner));
  const engine = attempt("store", () => openStore(storeIn(directory), owner, log));
  try {
    const state = engine && attempt("store", () => Applier.open(engine, { hasDigest: false }));
    const storeRevision = state?.revision;
    const lastEntry = log && attempt("log", () => readLastEntry(log, state));
    const revision = lastEntry && state && attempt("store", () => applyRest(log, state));
    // The marker has the name with which the directory was created.
    const current = { name: state?.members.get(id)?.name || name, historyId: state?.historyId };
    return { ...known, ...current, lastEntry, revision, storeRevision };
  } finally {
    log?.close();
    await engine?.close();
  }
}

/** @throws if the store is missing, damaged or belongs to another member. */
export function openStore(
  directory: string,
  owner: StoreOwner | undefined,
  log: ReadOnlyLog | undefined,
): Engine {
  const logBase = log?.base();
  const { file, bytes } = logBase
    ? currentStoreFile({ directory, logBase })
    : storeFileIn(directory);
  // A log that begins with the first entry contains the whole state.
  if (bytes === 0 && logBase?.index === 0) return new MemoryEngine({ defer: setImmediate });

  const damage = bytes === 0 ? undefined : checkLmdbFile(file);
  if (bytes > 0 && damage === undefined) return new ReadOnlyEngine(file, owner);
  const reason = damage ? `is damaged at page ${damage.page}: ${damage.reason}` : "is missing";
  throw new IncompleteError(`the store ${file} ${reason}`);
}

/** @throws if the log lacks entries that this member has acknowledged. */
export function readLastEntry(
  log: ReadOnlyLog,
  state: Applier | undefined,
): NonNullable<StoppedMember["lastEntry"]> {
  const { repair } = log.initialState();
  const lastIndex = log.lastIndex();
  if (repair !== undefined) {
    throw new IncompleteError(
      `a leader has not yet repaired the log, which must reach entry ${repair.index} of term ${repair.term}`,
    );
  }
  if (state !== undefined && state.applied > lastIndex) throw mismatch(log, state);
  return { term: log.term(lastIndex) ?? Term(0), index: lastIndex };
}

/** Applies, in memory, the entries that the store does not hold. @returns the revision. */
function applyRest(log: ReadOnlyLog, state: Applier): number {
  if (state.applied < log.base().index) throw mismatch(log, state);

  const to = LogIndex(log.lastIndex() + 1);
  while (state.applied < log.lastIndex()) {
    const from = LogIndex(state.applied + 1);
    for (const entry of log.entries({ from, to, bytesMax: readBytesMax })) {
      // Changes of the membership affect neither the revision nor the history ID.
      if (entry.kind === EntryKind.normal) state.apply(entry, false);
      else state.skip(entry);
    }
  }
  return state.revision;
}

export const mismatch = (log: ReadOnlyLog, { applied }: Applier): LogFault =>
  new LogFault({
    kind: "unlikeStore",
    firstIndex: log.base().index + 1,
    lastIndex: log.lastIndex(),
    applied,
  });
