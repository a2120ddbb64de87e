// The log port: what raft needs again after a crash. Segment files and memory implement it.
import type { LogIndex } from "../../base/brand.ts";
import type {
  Entry,
  HardState,
  LogReader,
  Membership,
  RepairFloor,
  SnapshotMeta,
} from "../../raft/types.ts";

/** The changes of one save. They become durable together; an earlier crash may undo them all. */
export interface LogWrite {
  readonly hardState?: HardState | undefined;
  /** Entries with consecutive indexes; they replace everything from the first one's index on. */
  readonly entries: readonly Entry[];
  /** Empties the log, which then starts after this snapshot; `entries` follow it. */
  readonly snapshot?: SnapshotMeta | undefined;
  /** Stores a repair floor in place of any earlier one. */
  readonly repair?: RepairFloor | undefined;
  /** Removes the repair floor: no acknowledged entry is missing any more. */
  readonly repaired?: boolean | undefined;
  /** A hint that the entries after this index will be read soon. Default: the commit index. */
  readonly cacheAfter?: LogIndex | undefined;
  /** A hint that the entries up to this index will probably not be read again. */
  readonly doneUpTo?: LogIndex | undefined;
}

export interface RaftLog extends LogReader {
  /** The snapshot that replaces everything before `firstIndex`. */
  base(): SnapshotMeta;
  /**
   * Calls `visit` with the size of each entry, in order, without reading it. On disk that is the
   * distance to the next record.
   */
  visitSizes(visit: (index: number, bytes: number) => void): void;
  /**
   * Stores `write`, which can be read at once. The log keeps the entries' data without copying
   * them, and never changes them.
   *
   * @param mustSync false if only `commit` moved: a crash may undo that.
   * @param done called in a later turn, in the order of the saves, when this save and all earlier
   * ones are durable. After an error the log has failed permanently, and the member stops.
   * @returns true if everything is durable already; `done` is then not called.
   * @throws {AssertionFailure} for entries that leave a gap, repeat an index or have a lower term.
   */
  save(write: LogWrite, mustSync: boolean, done: (error?: Error) => void): boolean;
  /**
   * Removes entries up to and including `index`, for which a snapshot exists elsewhere.
   *
   * @param membership the membership at `index`, since the entries that contain it are removed.
   * @throws {AssertionFailure} if `index` is beyond the last entry. No effect below `firstIndex`.
   */
  compact(index: LogIndex, membership: Membership): void;
  /**
   * Replaces the log with an empty one after `base`, because its entries do not match the store.
   * Term and vote stay, the commit index becomes the base's; durable on return.
   *
   * @param floor the floor of the new repair. It is merged with that of a repair in progress.
   */
  restart(base: SnapshotMeta, floor: RepairFloor): void;
  /**
   * Whether the disk has no space for the next segment. The rest of the active one is then kept for
   * votes and for entries in flight, since the log would otherwise fail.
   */
  readonly isOutOfSpace: boolean;
  /** Whether entries with this much data still fit. */
  hasSpace(bytes: number): boolean;
  /** After ENOSPC, checks in the background whether space is available again. */
  checkSpace(): void;
  /** Writes held-back changes and releases everything. A save in progress still gets its `done`. */
  close(): void;
}

export type LogFailure =
  /** Acknowledged bytes fail their checksum. */
  | {
      readonly kind: "damaged";
      readonly file: string;
      readonly offset: number;
      /** The entry's index, which is known if only the payload of the record is damaged. */
      readonly index?: number | undefined;
      readonly term?: number | undefined;
      /** Last intact entry; missing if it was not determined. */
      readonly saved?: { readonly index: number; readonly term: number } | undefined;
      /** Last entry in the store; missing if it was not determined. */
      readonly applied?: number | undefined;
    }
  | { readonly kind: "foreignCluster"; readonly file: string }
  | { readonly kind: "foreignMember"; readonly file: string }
  | { readonly kind: "formatVersion"; readonly file: string; readonly version: number }
  /** A segment exists under its old and its new name, with different contents. */
  | { readonly kind: "twoFiles"; readonly file: string; readonly otherFile: string }
  /** A member that ran before has no log. */
  | { readonly kind: "missing" }
  /** Every record is intact, but an index between two of them is missing. */
  | { readonly kind: "gap"; readonly file: string; readonly index: number }
  | { readonly kind: "termBackwards"; readonly file: string; readonly index: number }
  /** Log and store are both intact, but entries between them are missing. */
  | {
      readonly kind: "unlikeStore";
      readonly firstIndex: number;
      readonly lastIndex: number;
      /** Last entry in the store. */
      readonly applied: number;
    }
  /** Acknowledged entries are missing, and no other voter can have them. */
  | { readonly kind: "alone"; readonly lastIndex: number; readonly repair: RepairFloor }
  | { readonly kind: "noSpace"; readonly file: string }
  | { readonly kind: "io"; readonly file: string; readonly code: string };

/** The disk failed, or the log has wrong content. The member must stop. */
export class LogFault extends Error {
  override readonly name = "LogFault";
  readonly failure: LogFailure;

  constructor(failure: LogFailure, options?: ErrorOptions) {
    super(describeFailure(failure), options);
    this.failure = failure;
  }
}

function describeFailure(failure: LogFailure): string {
  switch (failure.kind) {
    case "damaged":
      return `log file ${failure.file} is damaged at offset ${failure.offset}${describeDamage(failure)}`;
    case "foreignCluster":
      return `log file ${failure.file} belongs to another cluster`;
    case "foreignMember":
      return `log file ${failure.file} belongs to another member`;
    case "formatVersion":
      return `log file ${failure.file} has format ${failure.version}, which this version cannot read`;
    case "twoFiles":
      return `log files ${failure.file} and ${failure.otherFile} are different copies of one segment: move the outdated one out of the directory`;
    case "missing":
      return "the log is missing, although this member has run before";
    case "gap":
      return `the log lacks the entries before index ${failure.index} (log file ${failure.file})`;
    case "termBackwards":
      return `terms go backwards at index ${failure.index} of log file ${failure.file}`;
    case "unlikeStore":
      return failure.applied > failure.lastIndex
        ? `the log has lost entries: it ends at ${failure.lastIndex}, the store holds entry ${failure.applied}`
        : `the store has lost entries: it ends at ${failure.applied}, the log begins at ${failure.firstIndex}`;
    case "alone":
      return `the log has lost the entries from ${failure.lastIndex + 1} to ${failure.repair.index} of term ${failure.repair.term}, and no other voter can repair it`;
    case "noSpace":
      return `no space left on the disk for log file ${failure.file}`;
    case "io":
      return `log file ${failure.file} failed: ${failure.code}`;
  }
}

function describeDamage({ index, term, saved, applied }: LogFailure & { kind: "damaged" }): string {
  const what = index === undefined ? "" : ` (entry ${index} of term ${term})`;
  if (saved === undefined) return what;
  const whole = `${what}; the entries up to ${saved.index} of term ${saved.term} are intact`;
  return applied === undefined ? whole : `${whole}; the store holds everything up to ${applied}`;
}
