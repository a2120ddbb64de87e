// Opens a log: finds its segments, checks their owner, replays them, and clears what was cut.

import { AssertionFailure } from "../../base/assert.ts";
import { LogIndex, Term } from "../../base/brand.ts";
import { asBuffer } from "../../base/bytes.ts";
import { isDiskFullError } from "../../base/fileError.ts";
import type { OnProgress } from "../../base/ports.ts";
import type { Membership } from "../../raft/types.ts";
import { LogFault } from "./log.ts";
import type { LogDisk, SegmentFile } from "./logDisk.ts";
import { describeErrorCode, firstSegmentBytes } from "./logFile.ts";
import { planLogRepair, type RepairOptions, setAside } from "./repairLog.ts";
import { type OpenSegment, type Recovered, replay } from "./replay.ts";
import {
  checkSegmentHead,
  encodeSegmentHead,
  repairSegmentHead,
  segmentHeadBytes,
  segmentName,
  segmentSeed,
} from "./segment.ts";
import { listSegments, type NamedSegment, renameOldSegments } from "./segmentNames.ts";

export interface RaftLogOptions extends RepairOptions {
  /** Initial members, for a log that has to be created. */
  readonly membership: Membership;
  /** False for a member that ran before: a missing log is then a fault. */
  readonly mayCreate: boolean;
  /** Limit for committed entries kept in memory. */
  readonly recentBytesMax: number;
  /** Entries of at least this size are written without a copy. The simulator lowers it. */
  readonly uncopiedBytesMin?: number;
  /** Called with the number of segments read. */
  readonly onRead?: OnProgress;
}

export interface OpenedLog {
  /** The segments in ascending order; the last one is active. */
  readonly segments: readonly OpenSegment[];
  readonly recovered: Recovered;
}

/**
 * The caller must then write a batch with the recovered state, and call `finishSettingAside`.
 *
 * @throws {LogFault} before any content changes, if the log is untrustworthy and may not be
 * repaired.
 */
export function openLog(options: RaftLogOptions): OpenedLog {
  const opened: OpenSegment[] = [];
  try {
    openSegments(options, opened);
    return recover(options, opened);
  } catch (error) {
    for (const { file } of opened) file.close();
    if (error instanceof LogFault || error instanceof AssertionFailure) throw error;
    const file = opened.at(-1)?.file.name ?? segmentName(1);
    throw new LogFault({ kind: "io", file, code: describeErrorCode(error) }, { cause: error });
  }
}

function openSegments(options: RaftLogOptions, opened: OpenSegment[]): void {
  renameOldSegments(options.disk);
  // A read-only disk still has the old names.
  const found = newestRun(listSegments(options.disk));
  for (const segment of found) opened.push(openSegment(options, segment));
  if (opened.length > 0) return;

  if (!options.mayCreate) throw new LogFault({ kind: "missing" });
  opened.push(createFirst(options));
}

// Segments are removed oldest first, and a crash may bring some back: use the run of consecutive
// sequences up to the newest. If more is missing, the entries show a gap.
function newestRun(segments: readonly NamedSegment[]): readonly NamedSegment[] {
  const from = segments.findLastIndex(
    ({ sequence }, at) => segments[at - 1]?.sequence !== sequence - 1,
  );
  return segments.slice(from);
}

function openSegment(options: RaftLogOptions, { sequence, name }: NamedSegment): OpenSegment {
  const file = options.disk.open(name);
  try {
    const head = new Uint8Array(segmentHeadBytes);
    const got = file.read(head, 0);
    if (repairSegmentHead(head)) {
      options.log.warn("repaired the damaged header of a log segment from its copy", {
        file: name,
      });
      file.write(head, got, 0);
      file.syncNow();
    }

    checkSegmentHead(head.subarray(0, got), { name, owner: options.owner, sequence });
    return { sequence, file, seed: segmentSeed(head) };
  } catch (error) {
    file.close();
    throw error;
  }
}

function createFirst(options: RaftLogOptions): OpenSegment {
  const head = encodeSegmentHead({ owner: options.owner, sequence: 1, salt: options.salt() });
  const bytes = Math.min(firstSegmentBytes, options.segmentBytesMax);
  const name = segmentName(1);

  try {
    const file = options.disk.create(name, head, bytes);
    return { sequence: 1, file, seed: segmentSeed(head), isNew: true };
  } catch (error) {
    if (!isDiskFullError(error)) throw error;
    throw new LogFault({ kind: "noSpace", file: name }, { cause: error });
  }
}

function recover(options: RaftLogOptions, opened: readonly OpenSegment[]): OpenedLog {
  const { membership, mayCreate, disk } = options;
  const emptyBase = { index: LogIndex(0), term: Term(0), membership };
  const replayed = replay(opened, emptyBase, options.onRead);
  const recovered = planLogRepair(options, replayed);

  const segments = opened.slice(0, recovered.tail + 1);
  const rest = opened.slice(recovered.tail + 1);
  const active = segments.at(-1);
  if (active === undefined) throw new LogFault({ kind: "missing" });
  if (recovered.isEmpty && recovered.repair === undefined && !mayCreate) {
    throw new LogFault({ kind: "damaged", file: active.file.name, offset: recovered.tailOffset });
  }

  if (recovered.repair !== undefined) {
    setAside(options, { ...recovered.repair, active, rest });
  } else {
    for (const { file } of rest) removeClosed(disk, file);
  }
  removeStrays(options, segments);
  if (active.isNew !== true) zeroRest(active.file, recovered.tailOffset);
  return { segments, recovered };
}

function removeClosed(disk: LogDisk, file: SegmentFile): void {
  file.close();
  disk.remove(file.name);
}

function removeStrays(options: RaftLogOptions, segments: readonly OpenSegment[]): void {
  const oldest = segments[0]?.sequence ?? 0;
  for (const { sequence, name } of listSegments(options.disk)) {
    if (sequence < oldest) options.disk.remove(name);
  }
}

const zeroBytes = 64 * 1024;

// Clear what was cut: if the next batch had the same length as the cut one, a complete old batch
// could follow it. The caller syncs before it writes more.
function zeroRest(file: SegmentFile, from: number): void {
  const zeros = Buffer.alloc(zeroBytes);
  const block = new Uint8Array(zeroBytes);
  for (let offset = from; offset < file.bytes; offset += zeroBytes) {
    const count = Math.min(zeroBytes, file.bytes - offset);
    const got = file.read(block.subarray(0, count), offset);
    const clean = asBuffer(block).subarray(0, got).equals(zeros.subarray(0, got));
    if (!clean) file.write(zeros, count, offset);
  }
}
