// Opens the store of a member: on disk if it has folders, else in memory.
import type { Log } from "../../base/ports.ts";
import type { ThreadGate } from "../../base/threadGate.ts";
import type { StoreEngine } from "../../storage/engineNames.ts";
import type { ColdReadsOptions } from "../../storage/lmdb/coldReads.ts";
import { openLmdbBackend } from "../../storage/lmdb/lmdbBackend.ts";
import { hasIncomingStore, recoverStoreFiles, storeFileIn } from "../../storage/lmdb/lmdbBoot.ts";
import { defaultMapBytes } from "../../storage/lmdb/lmdbEngine.ts";
import { toEngineFault } from "../../storage/lmdb/lmdbFault.ts";
import type { StoreOwner } from "../../storage/lmdb/lmdbOwner.ts";
import { MemoryBackend } from "../../storage/memory/memoryBackend.ts";
import type { StoreBackend } from "../../storage/storeBackend.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import type { StartReports } from "./startReports.ts";
import { surveyedBytesMin } from "./storeSurvey.ts";

/**
 * The file of the store, if it is worth a survey (storeSurvey.ts).
 * @param raftLog is needed if a crash left an incoming store, which may replace the file. If it is
 * missing in that case, the result is undefined.
 * @throws {EngineFault}
 */
export function largeStoreFile(directory: string, raftLog?: RaftLog): string | undefined {
  try {
    if (raftLog === undefined && hasIncomingStore(directory)) return undefined;
    const { file, bytes } = raftLog
      ? recoverStoreFiles({ directory, logBase: raftLog.base() })
      : storeFileIn(directory);
    return bytes >= surveyedBytesMin ? file : undefined;
  } catch (error) {
    throw toEngineFault(error, directory);
  }
}

/**
 * @throws {EngineFault} if the store is another member's, cannot be opened, or is lost for good.
 */
export function openStore(parts: {
  /** The store's directory, or undefined for a store in memory. */
  readonly directory: string | undefined;
  /** See storage/engineNames.ts. */
  readonly engine?: StoreEngine;
  readonly raftLog: RaftLog;
  readonly owner: StoreOwner;
  readonly log: Log;
  /** See storage/lmdb/lmdbEngine.ts. */
  readonly isExclusive?: boolean | undefined;
  readonly gate?: ThreadGate;
  readonly cold?: ColdReadsOptions;
  readonly reports?: StartReports;
  /** Whether a survey has checked the store and found no damage. */
  readonly isIntact?: boolean;
}): StoreBackend {
  const { directory, engine = "auto", raftLog, owner, log, gate, cold, reports } = parts;
  if (directory === undefined) {
    return new MemoryBackend({ defer: (run) => void setImmediate(run) });
  }

  const logBase = raftLog.base();
  const { voters } = raftLog.initialState().membership;
  // Either the log reaches back to the first entry, or another voter can send the state.
  const mayRebuild = logBase.index === 0 || voters.some((voter) => voter !== owner.memberId);
  const lastIndex = raftLog.lastIndex();

  return openLmdbBackend({
    directory,
    engine,
    mapBytes: defaultMapBytes,
    logBase,
    lastIndex,
    mayRebuild,
    isIntact: parts.isIntact === true,
    isExclusive: parts.isExclusive,
    owner,
    log,
    ...(gate && { gate }),
    ...(cold && { cold }),
    ...(reports && { onPagesChecked: reports.of("check"), onConvert: reports.of("convert") }),
  });
}
