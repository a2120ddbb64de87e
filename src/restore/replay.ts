// Writes the database that an etcd would have after its next start: the state machine takes the old
// one, applies the rest of the log, and finishes the last compaction.
//
// A crashed etcd has its last writes only in its log. They are applied to a copy of the database in
// `.replaying`, which is then restored.
import { closeSync, openSync, writeFileSync, writeSync } from "node:fs";
import path from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { MemberId } from "../base/brand.ts";
import {
  type EtcdError,
  errAuthOldRevision,
  errPermissionDenied,
  errUserEmpty,
} from "../base/errors.ts";
import type { OnProgress } from "../base/ports.ts";
import type { Entry } from "../raft/types.ts";
import { Applier } from "../state/apply/applier.ts";
import { releaseRows } from "../state/apply/outcome.ts";
import { unflushedBytesMax } from "../state/apply/remainingEntries.ts";
import type { EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import { EtcdFile } from "../state/etcdFormat/etcdFile.ts";
import { EtcdRows } from "../state/etcdFormat/etcdRows.ts";
import type { Applied } from "../state/mvcc/savedState.ts";
import { DbFileWriter, headPages } from "../storage/bolt/dbFile.ts";
import type { Engine } from "../storage/engine.ts";
import type { StoreEngine } from "../storage/engineNames.ts";
import { chooseAddon } from "../storage/lmdb/engineChoice.ts";
import { defaultMapBytes, LmdbEngine } from "../storage/lmdb/lmdbEngine.ts";
import { translateEtcdEntry } from "./etcdCommands.ts";
import type { EtcdEntry } from "./etcdLog.ts";
import { createOutcomeCheck } from "./uncertainReplays.ts";
import { flushState, writeRows } from "./writeRows.ts";

/** Steps are limited, so that a signal can end the process between two of them. */
const stepRowsMax = 10_000;
/** No member ever opens this store. */
const owner = { clusterId: 1n, memberId: MemberId(1n) };
const denials = new Set([errPermissionDenied, errUserEmpty, errAuthOldRevision]);

export interface EtcdReplay {
  readonly database: EtcdDatabase;
  /** The entries that the database lacks. */
  readonly entries: Iterable<EtcdEntry>;
  /** The folder that receives all files. The caller removes it. */
  readonly folder: string;
  readonly storeEngine: StoreEngine;
  readonly onProgress: OnProgress | undefined;
  /** Receives the possible differences from what etcd has applied. */
  readonly onWarning: ((message: string) => void) | undefined;
}

/**
 * @returns the path of the new database.
 * @throws {BoltFileError | SnapshotFileError | EngineFault}
 */
export async function replayEtcd(replay: EtcdReplay): Promise<string> {
  const { database, entries, folder, storeEngine, onProgress, onWarning } = replay;
  const { name } = chooseAddon(storeEngine, undefined);
  const directory = path.join(folder, "store");
  const engine = new LmdbEngine({ engine: name, directory, mapBytes: defaultMapBytes, owner });

  try {
    const rows = new EtcdRows(database, { members: [], bumpRevision: 0 });
    await writeRows(engine, rows.rows(), { fileBytes: database.file.bytes, onProgress });

    let deniedCount = 0;
    const uncertain = new Set<string>();
    await applyEtcdEntries(engine, renumbered(entries), {
      onDenied: () => deniedCount++,
      onUncertain: (request) => uncertain.add(request),
    });

    for (const request of uncertain) {
      onWarning?.(
        `the log has ${request}, which etcd may have applied differently: to be sure, restart etcd and import a snapshot instead`,
      );
    }
    if (deniedCount > 0) {
      onWarning?.(
        `requests skipped for lack of permission: ${deniedCount}. An etcd before 3.5.30 may have allowed them: to be sure, restart etcd and import a snapshot instead`,
      );
    }

    const file = path.join(folder, "db");
    await writeDatabase(engine, file);
    return file;
  } finally {
    await engine.close();
  }
}

/** The rows of a cluster without members are at index 0 and term 1. */
function* renumbered(entries: Iterable<EtcdEntry>): Generator<Entry, void> {
  let index = 0;
  for (const { request } of entries) {
    index++;
    yield translateEtcdEntry({ index, term: 1, request });
  }
}

interface ReplayChecks {
  /** Called for each request whose caller lacks the permission. */
  readonly onDenied: (entry: Entry, error: EtcdError) => void;
  /** Called with a description of each request that etcd may have applied differently. */
  readonly onUncertain: (request: string) => void;
  /** Later entries, which are only checked. The engine does not receive their changes. */
  readonly uncommitted?: readonly Entry[];
}

/**
 * @param entries continue the state in the engine.
 * @returns the position of the last one.
 */
export async function applyEtcdEntries(
  engine: Engine,
  entries: Iterable<Entry>,
  { onDenied, onUncertain, uncommitted = [] }: ReplayChecks,
): Promise<Applied> {
  const applier = Applier.open(engine);
  const apply = (entry: Entry): void => {
    const check = createOutcomeCheck(applier, entry);
    // The log also has the requests that etcd refused; they are refused again.
    for (const outcome of applier.apply(entry, true) ?? []) {
      if (outcome.kind === "rejected" && denials.has(outcome.error)) onDenied(entry, outcome.error);
      const uncertain = check(outcome);
      releaseRows(outcome);
      if (uncertain !== undefined) onUncertain(uncertain);
    }
  };

  for (const entry of entries) {
    apply(entry);
    if (applier.unflushedBytes > unflushedBytesMax) await flushState(applier, engine);
  }

  do {
    applier.store.sweep(stepRowsMax);
    await flushState(applier, engine);
  } while (!applier.store.compactionSettled);

  const applied = { index: applier.applied, term: applier.appliedTerm };
  for (const entry of uncommitted) apply(entry);
  return applied;
}

async function writeDatabase(engine: Engine, file: string): Promise<void> {
  const fd = openSync(file, "w", 0o600);
  try {
    // The first pages name the root, so they are written again at the end.
    writeFileSync(fd, Buffer.concat(headPages({ rootPage: 0, pageCount: 0 })));

    const writer = new DbFileWriter((bytes, fillBytes) => {
      writeFileSync(fd, Buffer.concat([bytes], bytes.length + fillBytes));
    });
    const content = new EtcdFile(engine.pin(), writer);
    let rowCount = 0;
    const mayContinue = (): boolean => {
      rowCount++;
      return rowCount % stepRowsMax !== 0;
    };
    while (content.step(mayContinue)) await nextTurn();

    const head = Buffer.concat(headPages(writer.finish()));
    writeSync(fd, head, 0, head.length, 0);
  } finally {
    closeSync(fd);
  }
}
