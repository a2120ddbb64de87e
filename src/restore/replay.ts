// Writes the database that an etcd would have after its next start: the state machine takes the old
// one, applies the rest of the log, and finishes the last compaction.
//
// A crashed etcd has its last writes only in its log. They are applied to a copy of the database in
// `.replaying`, which is then restored.
import { closeSync, openSync, writeFileSync, writeSync } from "node:fs";
import path from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { LogIndex, MemberId } from "../base/brand.ts";
import { errAuthOldRevision, errPermissionDenied, errUserEmpty } from "../base/errors.ts";
import type { OnProgress } from "../base/ports.ts";
import { EntryKind } from "../raft/types.ts";
import { Applier } from "../state/apply/applier.ts";
import { AuthenticatedCommandWriter } from "../state/apply/authenticatedCommand.ts";
import { BatchBuilder, CommandKind } from "../state/apply/command.ts";
import { releaseRows } from "../state/apply/outcome.ts";
import type { EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import { EtcdFile } from "../state/etcdFormat/etcdFile.ts";
import { EtcdRows } from "../state/etcdFormat/etcdRows.ts";
import { DbFileWriter, headPages } from "../storage/bolt/dbFile.ts";
import type { Engine } from "../storage/engine.ts";
import type { StoreEngine } from "../storage/engineNames.ts";
import { chooseAddon } from "../storage/lmdb/engineChoice.ts";
import { defaultMapBytes, LmdbEngine } from "../storage/lmdb/lmdbEngine.ts";
import { etcdCommandOf } from "./etcdCommands.ts";
import { flushState, unflushedBytesMax, writeRows } from "./writeRows.ts";

/** Signals must end the process between two steps. */
const stepRowsMax = 10_000;
/** No member ever opens this store. */
const owner = { clusterId: 1n, memberId: MemberId(1n) };
const denials = new Set([errPermissionDenied, errUserEmpty, errAuthOldRevision]);

export interface EtcdReplay {
  readonly database: EtcdDatabase;
  /** Of the entries that it lacks. */
  readonly requests: Iterable<Uint8Array>;
  /** For all that is written; the caller removes it. */
  readonly folder: string;
  readonly storeEngine: StoreEngine;
  readonly onProgress: OnProgress | undefined;
  /** Receives lines for the operator. */
  readonly onStatus: ((line: string) => void) | undefined;
}

/**
 * @returns the path of the new database.
 * @throws {BoltFileError | SnapshotFileError | EngineFault}
 */
export async function replayEtcd(replay: EtcdReplay): Promise<string> {
  const { database, requests, folder, storeEngine, onProgress, onStatus } = replay;
  const { name } = chooseAddon(storeEngine, undefined);
  const directory = path.join(folder, "store");
  const engine = new LmdbEngine({ engine: name, directory, mapBytes: defaultMapBytes, owner });
  try {
    const rows = new EtcdRows(database, { members: [], bumpRevision: 0 });
    await writeRows(engine, rows.rows(), { fileBytes: database.file.bytes, onProgress });
    const deniedCount = await applyAll(engine, requests);
    if (deniedCount > 0) {
      onStatus?.(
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

/** @returns the number of requests whose caller lacked the permission. */
async function applyAll(engine: Engine, requests: Iterable<Uint8Array>): Promise<number> {
  const applier = Applier.open(engine);
  const builder = new BatchBuilder();
  let deniedCount = 0;
  for (const request of requests) {
    const command = etcdCommandOf(request);
    if (command === undefined) continue;
    const { kind, body, caller } = command;
    builder.add(
      CommandKind.authenticated,
      new AuthenticatedCommandWriter(caller).write(kind, body, 0),
    );
    const index = LogIndex(applier.applied + 1);
    const data = builder.finish({ member: owner.memberId, incarnation: 1, sequence: index });
    const entry = { kind: EntryKind.normal, index, term: applier.appliedTerm, data };
    // The log also has the requests that etcd refused; they are refused again.
    for (const outcome of applier.apply(entry, true) ?? []) {
      if (outcome.kind === "rejected" && denials.has(outcome.error)) deniedCount++;
      releaseRows(outcome);
    }
    if (applier.unflushedBytes > unflushedBytesMax) await flushState(applier, engine);
  }
  do {
    applier.store.sweep(stepRowsMax);
    await flushState(applier, engine);
  } while (!applier.store.compactionSettled);
  return deniedCount;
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
    while (content.step(() => ++rowCount % stepRowsMax !== 0)) await nextTurn();
    const head = Buffer.concat(headPages(writer.finish()));
    writeSync(fd, head, 0, head.length, 0);
  } finally {
    closeSync(fd);
  }
}
