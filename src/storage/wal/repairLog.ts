// Prepares a damaged log for repair by a leader: keeps intact entries, sets the rest aside, and
// records the last entry that may have been acknowledged (src/docs/internals/consensus.md).
//
// The order ensures that a crash never loses this record together with its evidence:
// 1. a small file, the note, stores term, vote, floor and the number of the next batch;
// 2. later segments are renamed, newest first, and the damaged one is copied;
// 3. the rest of the damaged segment is cleared, and replaced by a batch with the note's content;
// 4. the note is removed.
// If the batch of a note is missing, the next start repeats steps 2 to 4.
//
// Every batch head contains the floor, the term and the vote, so the newest head after the damage
// supplies them. If no head survives, the member refuses to start. The commit index is taken from
// before the damage, because a later one may refer to entries that replaced ours.
//
// If the log is damaged again during a repair, the two floors can combine into one that no entry
// reaches. The member then enters the next term without voting, and the resulting election commits
// an entry above the floor.
import { LogIndex, MemberId, noMember, Term } from "../../base/brand.ts";
import { crc32c } from "../../base/crc.ts";
import { applyChange, decodeChange, everyVoter } from "../../raft/membership.ts";
import type { Membership, RepairFloor } from "../../raft/types.ts";
import { LogFault } from "./log.ts";
import type { LogDisk, SegmentFile } from "./logDisk.ts";
import type { LogFileOptions } from "./logFile.ts";
import { dataViewOf, readFloor, sectorBytes, writeFloor } from "./record.ts";
import type { OpenSegment, Recovered } from "./replay.ts";
import { segmentHeadBytes } from "./segment.ts";

/** At most this many files stay set aside. The others are removed, lowest names first. */
const damagedCopiesMax = 8;
const noteName = "refill.note";
const damagedSuffix = ".damaged";
const copyBytes = 1024 * 1024;

/** What the log may have acknowledged, to be stored in the batch `number`. */
export interface RepairNote {
  readonly term: Term;
  readonly vote: MemberId;
  readonly floor: RepairFloor;
  /** Number of the first batch after the cut. */
  readonly number: number;
}

export interface RecoveredForRepair extends Recovered {
  /** The repair to begin or resume, if files must be set aside. */
  readonly repair?: { readonly note: RepairNote; readonly isNew: boolean } | undefined;
}

export interface RepairOptions extends LogFileOptions {
  /**
   * Whether another voter could replace what this log lost. If not, a damaged log is rejected.
   * With "ifOtherVoter", the last committed membership before the damage decides.
   */
  readonly mayRepair: boolean | "ifOtherVoter";
}

/**
 * The recovered log, ready to continue, with its repair floor.
 *
 * @throws {LogFault} if the log is damaged and may not be repaired, or if nothing shows what it had
 * acknowledged.
 */
export function planLogRepair(options: RepairOptions, recovered: Recovered): RecoveredForRepair {
  const { disk, log } = options;
  const { damage, state, nextBatchNumber: nextNumber } = recovered;
  const found = readNote(disk);
  const isUnfinished = found !== undefined && nextNumber <= found.number;
  if (damage === undefined && !isUnfinished) return recovered;
  if (damage !== undefined && !isRepairable(options, recovered)) throw new LogFault(damage.failure);

  const note = isUnfinished ? found : buildNote(recovered);
  if (damage !== undefined) {
    const reason = new LogFault(damage.failure).message;
    log.warn("the log is damaged: this member will not vote until a leader has repaired it", {
      why: reason,
    });
  }

  state.repair = note.floor.index > 0 ? note.floor : undefined;
  state.hardState = { ...state.hardState, term: note.term, vote: note.vote };
  return {
    ...recovered,
    nextBatchNumber: Math.max(nextNumber, note.number),
    repair: { note, isNew: !isUnfinished },
  };
}

function isRepairable({ mayRepair, owner }: RepairOptions, recovered: Recovered): boolean {
  if (mayRepair !== "ifOtherVoter") return mayRepair;
  return everyVoter(committedMembership(recovered)).some((voter) => voter !== owner.memberId);
}

function committedMembership({ state, changes = [] }: Recovered): Membership {
  let { index: applied, membership } = state.base;
  for (const { index, term, data } of changes) {
    if (index <= applied || index > state.hardState.commit || state.term(index) !== term) continue;

    const decoded = decodeChange(data);
    const next = decoded && applyChange(membership, decoded.change);
    if (typeof next === "object") membership = next;
    applied = index;
  }
  return membership;
}

function buildNote({ damage, state, nextBatchNumber: nextNumber }: Recovered): RepairNote {
  const summary = damage?.summary;
  if (summary === undefined) throw new LogFault(damage?.failure ?? { kind: "missing" });

  const { hardState } = state;
  const { last: floor, isRepairing } = summary;
  const isOlder = summary.term < hardState.term;
  const { term, vote } = isOlder ? hardState : summary;

  // The two floors were merged into one that no entry may ever reach, but a new term ends the
  // repair: a leader needs an election above it, and the entries that it then commits suffice.
  if (isRepairing) return { term: Term(term + 1), vote: noMember, floor, number: nextNumber };
  return { term, vote, floor, number: nextNumber };
}

/** Performs steps 1 and 2 at the top of this file. */
export function setAside(
  options: LogFileOptions,
  parts: {
    readonly note: RepairNote;
    readonly isNew: boolean;
    readonly active: OpenSegment;
    readonly rest: readonly OpenSegment[];
  },
): void {
  const { disk } = options;
  if (parts.isNew) writeNote(disk, parts.note);

  for (const { file } of parts.rest.toReversed()) {
    file.close();
    disk.rename(file.name, file.name + damagedSuffix);
  }
  if (parts.isNew) keepCopy(options, parts.active.file);

  const aside = disk.list().filter((name) => name.endsWith(damagedSuffix));
  for (const name of aside.sort().slice(0, -damagedCopiesMax)) disk.remove(name);
}

/** Step 4: the log itself now contains the note's content. */
export function finishSettingAside(disk: LogDisk): void {
  if (disk.list().includes(noteName)) disk.remove(noteName);
}

// The copy is for a person who examines the damage; the log does not need it.
function keepCopy({ disk, log }: LogFileOptions, file: SegmentFile): void {
  const block = new Uint8Array(copyBytes);
  try {
    const head = block.subarray(0, file.read(block.subarray(0, segmentHeadBytes), 0));
    const copy = disk.create(file.name + damagedSuffix, head, file.bytes);
    for (let offset = head.length; offset < file.bytes; offset += copyBytes) {
      const count = file.read(block.subarray(0, Math.min(copyBytes, file.bytes - offset)), offset);
      copy.write(block, count, offset);
    }
    copy.close();
  } catch (error) {
    log.warn("could not keep a copy of a damaged log segment", {
      file: file.name,
      why: String(error),
    });
  }
}

//    0 8 bytes "QLETREF\n"      16 u64 number of the batch     32 u64 vote
//    8 u32 0                    24 u64 term                    40 u64 index, 48 u64 term: the floor
//   12 u32 checksum of [16, 56)                                56 zeros; a sector, and once more
const magic = Buffer.from("QLETREF\n", "latin1");

function writeNote(disk: LogDisk, { term, vote, floor, number }: RepairNote): void {
  const bytes = new Uint8Array(2 * sectorBytes);
  const view = dataViewOf(bytes);
  bytes.set(magic);
  writeFloor(view, 16, { index: LogIndex(number), term });
  view.setBigUint64(32, vote, true);
  writeFloor(view, 40, floor);
  view.setUint32(12, crc32c(bytes, 16, 56), true);

  bytes.copyWithin(sectorBytes, 0, sectorBytes);
  disk.create(noteName, bytes, bytes.length).close();
}

/** @throws {LogFault} if there is a note that cannot be read. */
function readNote(disk: LogDisk): RepairNote | undefined {
  if (!disk.list().includes(noteName)) return undefined;

  const file = disk.open(noteName);
  const bytes = new Uint8Array(2 * sectorBytes);
  const got = file.read(bytes, 0);
  file.close();

  for (const offset of [0, sectorBytes]) {
    const copy = bytes.subarray(offset, Math.min(got, offset + sectorBytes));
    const view = dataViewOf(copy);
    const isIntact = copy.length === sectorBytes && magic.equals(copy.subarray(0, 8));
    if (!isIntact || view.getUint32(12, true) !== crc32c(copy, 16, 56)) continue;

    const { index: number, term } = readFloor(view, 16);
    const vote = MemberId(view.getBigUint64(32, true));
    return { number, term, vote, floor: readFloor(view, 40) };
  }
  throw new LogFault({ kind: "damaged", file: noteName, offset: 0 });
}
