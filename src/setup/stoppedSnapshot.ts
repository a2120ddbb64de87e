// Makes a snapshot from the files of a member that is not running, and changes none of them.
//
// The store lags behind the log. Its rows are therefore copied to a temporary store, to which the
// rest of the log is applied in batches, so that large values do not need more memory.
import fs from "node:fs";
import path from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { assert } from "../base/assert.ts";
import { LogIndex, MemberId } from "../base/brand.ts";
import { copyBytes } from "../base/bytes.ts";
import type { OnProgress } from "../base/ports.ts";
import { DownloadFile } from "../member/snapshots/downloadFile.ts";
import { Configurations } from "../raft/configurations.ts";
import { EntryKind } from "../raft/types.ts";
import { flushState, unflushedBytesMax, writeRows } from "../restore/writeRows.ts";
import { Applier } from "../state/apply/applier.ts";
import { type ChangeContext, decodeContext } from "../state/apply/memberRecord.ts";
import { memberDirectory, stateDirectory, storeIn } from "../storage/directory/dataDir.ts";
import { DataDirError } from "../storage/directory/dataDirError.ts";
import { isLocked } from "../storage/directory/dataDirLock.ts";
import { readIdentity } from "../storage/directory/identityFile.ts";
import type { DataMarker } from "../storage/directory/markerFile.ts";
import { type Engine, Table, type TableRow } from "../storage/engine.ts";
import { defaultMapBytes, LmdbEngine } from "../storage/lmdb/lmdbEngine.ts";
import type { StoreOwner } from "../storage/lmdb/lmdbOwner.ts";
import { LogFault } from "../storage/wal/log.ts";
import { openReadOnlyLog, type ReadOnlyLog } from "../storage/wal/readOnlyLog.ts";
import { openStore, readLastEntry } from "./stoppedDirectory.ts";

/** The most that is read from the store or the log at once. */
const readBytesMax = 4 << 20;
const readRowsMax = 4_096;
const piecePages = 256;
const noContext: ChangeContext = { origin: undefined, members: [] };

export interface SnapshotRequest {
  readonly dataDir: string;
  readonly marker: DataMarker;
  /** The location of the log, if it is not the one that the directory records. */
  readonly walDir: string | undefined;
  /** An empty directory for the temporary store. The caller removes it. */
  readonly scratch: string;
  /**
   * Receives the next part of the file, which has no checksum. The bytes are valid until it
   * resolves.
   */
  readonly write: (bytes: Uint8Array) => Promise<void>;
  /** Called regularly with the bytes of the current step. It may throw to cancel. */
  readonly onProgress: OnProgress;
}

export interface SnapshotContents {
  readonly name: string;
  readonly revision: number;
  /** The snapshot includes every entry up to this one. */
  readonly lastEntry: { readonly term: number; readonly index: number };
  /** The number of entries at the end of the log whose commitment the member had not recorded. */
  readonly unconfirmedCount: number;
}

interface Source {
  readonly name: string;
  readonly owner: StoreOwner;
  readonly directory: string;
  readonly logDirectory: string;
}

/**
 * Entries after the stored commit index are included, because a write is acknowledged before that
 * index is stored. Holds no lock, so that it never delays the start of the member.
 *
 * @throws {DataDirError} inUse if a member has used the files meanwhile.
 * @throws {LogFault | EngineFault | IncompleteError | RestoreMismatchError} if the files are not
 *   usable.
 */
export async function writeStoppedSnapshot(request: SnapshotRequest): Promise<SnapshotContents> {
  const sources = await findSources(request);
  const before = fileVersions(sources);
  const requireUnused = async (): Promise<void> => {
    // The files are compared too, because not every system shows a lock to other containers.
    if ((await isLocked(request.dataDir)) || fileVersions(sources) !== before) {
      throw new DataDirError({ kind: "inUse", directory: request.dataDir });
    }
  };

  try {
    return await writeSnapshot(pickNewest(sources), request);
  } finally {
    await requireUnused();
  }
}

/** A directory of `dev` has several members. Removed ones are used only if there is no other. */
async function findSources({
  dataDir,
  marker,
  walDir,
}: SnapshotRequest): Promise<readonly Source[]> {
  const root = stateDirectory(dataDir);
  const present = marker.members.filter(({ removed }) => !removed);
  const sources: Source[] = [];
  for (const { name, id } of present.length > 0 ? present : marker.members) {
    const directory = memberDirectory(root, id);
    const { started, log } = await readIdentity(directory);
    const recorded = log === undefined ? path.join(directory, "log") : path.resolve(root, log);
    const owner = { clusterId: marker.clusterId, memberId: id };
    if (started) sources.push({ name, owner, directory, logDirectory: walDir ?? recorded });
  }

  const reject = (why: string): DataDirError =>
    new DataDirError({ kind: "io", directory: dataDir, why });
  if (sources.length === 0) throw reject("its member has never started, so it has no data");
  if (walDir !== undefined && sources.length > 1) {
    throw reject(`--wal-dir requires one member, but it has ${sources.length}`);
  }
  return sources;
}

/** A text that changes with every start of a member, and with every write to its log or store. */
function fileVersions(sources: readonly Source[]): string {
  const versions = sources
    .flatMap(({ directory, logDirectory }) => [directory, storeIn(directory), logDirectory])
    .filter((directory) => fs.existsSync(directory))
    .flatMap((directory) => fs.readdirSync(directory).map((name) => path.join(directory, name)))
    .map((file) => `${file} ${fs.statSync(file, { throwIfNoEntry: false })?.mtimeMs}`);
  return versions.sort().join("\n");
}

/**
 * Of all logs of a cluster, the most up-to-date one has every committed entry (Raft thesis 3.6.1).
 */
function pickNewest(sources: readonly Source[]): Source {
  const readLogEnd = ({ logDirectory, owner }: Source): SnapshotContents["lastEntry"] => {
    const log = openReadOnlyLog(logDirectory, owner);
    try {
      return readLastEntry(log, undefined);
    } finally {
      log.close();
    }
  };

  return sources.reduce((newest, source) => {
    const a = readLogEnd(newest);
    const b = readLogEnd(source);
    return (b.term - a.term || b.index - a.index) > 0 ? source : newest;
  });
}

async function writeSnapshot(source: Source, request: SnapshotRequest): Promise<SnapshotContents> {
  const { owner } = source;
  const log = openReadOnlyLog(source.logDirectory, owner);
  let copy: Engine | undefined;
  try {
    copy = new LmdbEngine({ directory: request.scratch, mapBytes: defaultMapBytes, noSync: true });
    const store = openStore(storeIn(source.directory), owner, log);
    const progress = { fileBytes: store.size().inUseBytes, onProgress: request.onProgress };
    await writeRows(copy, scanRows(store), progress).finally(() => store.close());

    const state = Applier.open(copy, { hasDigest: false });
    const lastEntry = readLastEntry(log, state);
    const committed = Math.max(state.applied, log.initialState().hardState.commit);
    await applyRest(log, { state, copy, onProgress: request.onProgress });

    await writeFile(copy, request);
    const name = state.members.get(MemberId(owner.memberId))?.name || source.name;
    const unconfirmedCount = Math.max(0, lastEntry.index - committed);
    return { name, revision: state.revision, lastEntry, unconfirmedCount };
  } finally {
    log.close();
    await copy?.close();
  }
}

function* scanRows(engine: Engine): Generator<TableRow, void> {
  for (const table of Object.values(Table)) {
    for (let from: Uint8Array | undefined = Buffer.of(0); from !== undefined; ) {
      const rows: TableRow[] = [];
      let bytes = 0;
      engine.scan({ table, from }, (key, value) => {
        rows.push({ table, key: copyBytes(key), value: copyBytes(value) });
        bytes += value.length;
        return rows.length < readRowsMax && bytes < readBytesMax;
      });

      const last = rows.at(-1);
      from = last && Buffer.concat([last.key, Buffer.of(0)]);
      yield* rows;
    }
  }
}

async function applyRest(
  log: ReadOnlyLog,
  { state, copy, onProgress }: { state: Applier; copy: Engine; onProgress: OnProgress },
): Promise<void> {
  const base = log.base();
  const lastIndex = log.lastIndex();
  if (state.applied < base.index) {
    const { applied } = state;
    throw new LogFault({ kind: "unlikeStore", firstIndex: base.index + 1, lastIndex, applied });
  }

  const { members } = state;
  const configurations = new Configurations(members.known ? members.configurations : [base]);
  let doneBytes = 0;
  while (state.applied < lastIndex) {
    const range = { from: LogIndex(state.applied + 1), to: LogIndex(lastIndex + 1) };
    for (const entry of log.entries({ ...range, bytesMax: readBytesMax })) {
      const made = configurations.append(entry) && configurations.createdBy(entry.index);
      if (made) {
        const context = made.context.length === 0 ? noContext : decodeContext(made.context);
        assert(context !== undefined, `entry ${entry.index} has invalid member attributes`);
        state.applyMembership(entry, { ...context, membership: made.membership });
      } else if (entry.kind === EntryKind.normal) {
        state.apply(entry, false);
      } else {
        state.skip(entry);
      }

      if (state.unflushedBytes > unflushedBytesMax) await flushState(state, copy);
      doneBytes += entry.data.length;
    }
    onProgress(doneBytes, 0);
  }

  await flushState(state, copy);
}

async function writeFile(engine: Engine, { write, onProgress }: SnapshotRequest): Promise<void> {
  const file = new DownloadFile(engine.pin(), piecePages);
  let rowCount = 0;
  const continuesInThisTurn = (): boolean => {
    rowCount++;
    return rowCount % readRowsMax !== 0;
  };
  while (!file.measure(continuesInThisTurn)) await nextTurn();

  for (let doneBytes = 0; !file.isEnded; ) {
    const piece = file.next(() => true);
    if (piece !== undefined) await write(piece);
    doneBytes += piece?.length ?? 0;
    onProgress(doneBytes, file.fileBytes ?? 0);
  }
}
