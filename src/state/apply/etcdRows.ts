// Turns what etcd's own file holds into the rows of a store, with which the members of a new cluster
// begin. The counterpart of etcdFile.ts, which names the buckets.

import { LogIndex, type MemberId, noLease, Term } from "../../base/brand.ts";
import {
  asBuffer,
  compareBytes,
  copyBytes,
  emptyBytes,
  utf8Bytes,
  utf8Text,
} from "../../base/bytes.ts";
import { crc32c } from "../../base/crc.ts";
import { decodeRole, decodeUser } from "../../protocol/proto/authCodec.ts";
import { AlarmKind } from "../../protocol/proto/maintenanceCodec.ts";
import { Malformed, Reader } from "../../protocol/proto/reader.ts";
import { rowFieldBytesMax, writeTombstone } from "../../protocol/proto/row.ts";
import { type BoltEntry, type BoltFile, BoltFileError } from "../../storage/bolt/fileReader.ts";
import { type EngineRow, Table, type TableRow } from "../../storage/engine.ts";
import { roleKey, switchKey, switchRow, userKey } from "../auth/authRows.ts";
import { firstAuthRevision } from "../auth/authState.ts";
import { leaseRow, leaseRowKey } from "../lease/lessor.ts";
import { revisionKeyBytes, writeKeyOf } from "../mvcc/revision.ts";
import { RowFlag, StoredHead } from "../mvcc/row.ts";
import { type Applied, encodeSavedState, savedStateKey } from "../mvcc/savedState.ts";
import { alarmRow } from "./alarms.ts";
import { configurationsKey, encodeConfigurations } from "./configurationRecord.ts";
import type { MemberAttributes } from "./memberRecord.ts";
import { memberRow } from "./members.ts";
import { provisionalRevision, restoredRow } from "./restoredState.ts";

const revisionBytes = 17;
const tombstoneMark = 0x74;
/** Changes of one transaction that the store can number. */
const subMax = 0xffff_ffff;
/** The engine's limit for a key is 511 bytes, and the rows of users and roles need one of them. */
const nameBytesMax = 510;
/** Leaves 7 * 10^12 safe integers for later writes. */
const restoredRevisionMax = 9e15;

export interface NewCluster {
  /** All members, which are voters. */
  readonly members: readonly MemberAttributes[];
  /**
   * Added to the revision; everything before counts as compacted then. 0: the revision stays, and so
   * does the history. "auto": the first leader chooses the revision (restoredState.ts).
   */
  readonly bumpRevision: number | "auto";
  /** With "auto": a revision that the cluster must exceed, whatever its leader's clock shows. */
  readonly revisionFloor?: number | undefined;
  /** Takes over the alarms NOSPACE, since a member only ends its own. Missing: they keep their ids. */
  readonly noSpaceAlarmOwner?: MemberId | undefined;
}

/** Where the log of each member begins: etcd's has one entry for each of them. */
export const firstApplied = ({ members }: NewCluster): Applied => ({
  index: LogIndex(members.length),
  term: Term(1),
});

export interface EtcdMeta {
  /** Index of the last entry of the source's own log that the file contains. */
  readonly lastEntry: number;
  /** -1 if it was never compacted. */
  readonly compacted: number;
  /** The last compaction whose rows are gone; -1 if there is none. */
  readonly sweptRevision: number;
}

/** @throws {BoltFileError} */
export function etcdMetaOf(file: BoltFile): EtcdMeta {
  let [lastEntry, scheduled, swept] = [0, -1, -1];
  for (const { name, rows } of file.buckets()) {
    if (name.toString("latin1") !== "meta") continue;
    for (const { key, value } of rows) {
      const text = key.toString("latin1");
      if (text === "consistent_index") lastEntry = integerOf(value, 0);
      else if (text === "scheduledCompactRev") scheduled = integerOf(value, 0);
      else if (text === "finishedCompactRev") swept = integerOf(value, 0);
    }
  }
  return { lastEntry, compacted: Math.max(scheduled, swept), sweptRevision: swept };
}

export class EtcdRows {
  readonly #file: BoltFile;
  readonly #cluster: NewCluster;
  readonly #applied: Applied;
  readonly #meta: EtcdMeta;
  readonly #head = new StoredHead();
  #lastKey = emptyBytes;
  #revision = 1;
  #digest = 0;
  /** Of the leases and alarms. */
  #leaseAndAlarmDigest = 0;
  #isAuthEnabled = false;
  #authRevision = firstAuthRevision;

  constructor(file: BoltFile, cluster: NewCluster) {
    this.#file = file;
    this.#meta = etcdMetaOf(file);
    this.#cluster = cluster;
    this.#applied = firstApplied(cluster);
  }

  /** Final after the last row. */
  get revision(): number {
    return this.#revision;
  }

  /**
   * Distinguishes states by keys, history, leases, alarms and the revision of users. It leaves out what
   * differs among the members of one etcd, such as salts. Final after the last row.
   */
  get fingerprint(): string {
    const facts = [this.#meta.compacted, this.#isAuthEnabled, this.#authRevision];
    const bytes = utf8Bytes(`${facts} ${this.#leaseAndAlarmDigest}`);
    return `${this.#revision}-${crc32c(bytes, 0, bytes.length, this.#digest).toString(16)}`;
  }

  /**
   * All rows, each with memory of its own. The last ones describe the whole, so the store must not
   * be used without them.
   *
   * @throws {BoltFileError} for a damaged file.
   */
  *rows(): Generator<TableRow, void> {
    for (const { name, rows } of this.#file.buckets()) {
      const bucket = name.toString("latin1");
      for (const entry of rows) {
        const row = this.#rowOf(bucket, entry);
        if (row !== undefined) yield row;
      }
    }
    yield* this.#lastRows();
  }

  #rowOf(bucket: string, entry: BoltEntry): TableRow | undefined {
    const { key, value } = entry;
    if (bucket === "lease" || bucket === "alarm") {
      this.#leaseAndAlarmDigest = crc32c(key, 0, key.length, this.#leaseAndAlarmDigest);
    }
    switch (bucket) {
      case "key":
        return this.#keyRow(entry);
      case "lease":
        return { table: Table.lease, ...this.#leaseRow(value) };
      case "alarm":
        return { table: Table.alarm, ...alarmOf(key, this.#cluster) };
      case "authUsers":
        checkNamed(key, decodeUser(Buffer.from(value)));
        return { table: Table.auth, key: userKey(utf8Text(key)), value: copyBytes(value) };
      case "authRoles":
        checkNamed(key, decodeRole(value));
        return { table: Table.auth, key: roleKey(utf8Text(key)), value: copyBytes(value) };
      case "auth":
        this.#noteAuth(key.toString("latin1"), value);
        return undefined;
      default:
        // Members belong to the cluster that the file comes from.
        return undefined;
    }
  }

  #keyRow({ key, value }: BoltEntry): TableRow | undefined {
    const isTombstone = key.length === revisionBytes + 1 && key[revisionBytes] === tombstoneMark;
    if (key.length !== revisionBytes && !isTombstone) throw damaged("invalid revision length");
    if (compareBytes(this.#lastKey, key) >= 0) throw damaged("revisions are out of order");
    this.#lastKey = key;
    const [main, sub] = [integerOf(key, 0), integerOf(key, 9)];
    if (sub > subMax) throw damaged(`revision ${main} with change ${sub}`);
    this.#revision = Math.max(this.#revision, main);
    // A row without content only raises the revision.
    if (value.length === 0) return undefined;
    // Only some releases of etcd keep a tombstone at the compacted revision.
    if (!isTombstone || main > this.#meta.compacted) {
      this.#digest = crc32c(value, 0, value.length, crc32c(key, 0, key.length, this.#digest));
    }
    const stored = Buffer.allocUnsafeSlow(1 + value.length);
    stored[0] = RowFlag.put;
    stored.set(value, 1);
    const head = this.#head;
    head.read(stored);
    const { from, to } = head.key;
    const isComplete = from < to && to <= stored.length && head.main === (isTombstone ? 0 : main);
    if (!isComplete) throw damaged(`revision ${main} without its key`);
    const revision = Buffer.allocUnsafeSlow(revisionKeyBytes);
    writeKeyOf(revision, 0, main, sub);
    return {
      table: Table.key,
      key: revision,
      value: isTombstone ? tombstoneOf(head, main) : stored,
    };
  }

  /** leasepb.Lease: id, TTL and remaining time, in seconds. */
  #leaseRow(value: Uint8Array): EngineRow {
    const reader = new Reader(value);
    let [id, ttlSec, remainingSec] = [noLease, 0, 0];
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      if (tag === 0x08) id = reader.leaseId();
      else if (tag === 0x10) ttlSec = reader.int64();
      else if (tag === 0x18) remainingSec = reader.int64();
      else reader.skip(tag, 3);
    }
    if (reader.fault !== undefined || id === noLease) throw damaged("invalid lease record");
    const changedIndex = this.#applied.index;
    return { key: leaseRowKey(id), value: leaseRow({ id, ttlSec, remainingSec, changedIndex }) };
  }

  #noteAuth(key: string, value: Buffer): void {
    if (key === "authEnabled") this.#isAuthEnabled = value[0] === 1;
    else if (key === "authRevision") this.#authRevision = integerOf(value, 0);
  }

  *#lastRows(): Generator<TableRow, void> {
    const { members, bumpRevision, revisionFloor = 0 } = this.#cluster;
    const { index } = this.#applied;
    const voters = members.map(({ id }) => id);
    const hasUsers = this.#authRevision > firstAuthRevision;
    for (const member of members) yield { table: Table.members, ...memberRow(member) };
    if (hasUsers) {
      const value = switchRow(this.#isAuthEnabled, this.#authRevision);
      yield { table: Table.auth, key: switchKey, value };
    }
    yield {
      table: Table.meta,
      key: configurationsKey,
      value: encodeConfigurations([{ index, membership: { voters, outgoing: [], learners: [] } }]),
    };
    let { compacted } = this.#meta;
    this.#revision = Math.max(this.#revision, compacted);
    const isProvisional = bumpRevision === "auto";
    if (bumpRevision !== 0) {
      compacted = this.#revision = isProvisional
        ? provisionalRevision(Math.max(this.#revision, revisionFloor))
        : this.#revision + bumpRevision;
    }
    if (this.#revision > restoredRevisionMax) {
      throw new BoltFileError(
        `the restored revision must be at most ${restoredRevisionMax}, but would be ${this.#revision}`,
      );
    }
    yield { table: Table.meta, ...restoredRow({ revision: this.#revision, isProvisional }) };
    yield {
      table: Table.meta,
      key: savedStateKey,
      value: encodeSavedState({
        applied: this.#applied,
        revision: this.#revision,
        compacted,
        // The member removes the rest after its start.
        swept: this.#meta.sweptRevision,
        digest: this.#digest | 0,
        hasUsers,
        isAhead: false,
      }),
    };
  }
}

function tombstoneOf({ key }: StoredHead, main: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(1 + rowFieldBytesMax + key.to - key.from);
  bytes[0] = RowFlag.tombstone;
  return copyBytes(bytes.subarray(0, writeTombstone(bytes, 1, key, main)));
}

/** etcdserverpb.AlarmMember: member and kind. */
function alarmOf(key: Uint8Array, { noSpaceAlarmOwner }: NewCluster): EngineRow {
  const reader = new Reader(key);
  let [memberId, kind] = [0n, 0];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) memberId = reader.uint64Exact();
    else if (tag === 0x10) kind = reader.int32();
    else reader.skip(tag, 2);
  }
  if (reader.fault !== undefined || kind < 1 || kind > 255) throw damaged("invalid alarm record");
  if (kind === AlarmKind.noSpace) memberId = noSpaceAlarmOwner ?? memberId;
  return alarmRow({ memberId, kind });
}

function checkNamed(key: Uint8Array, found: { readonly name: string } | Malformed): void {
  if (key.length > nameBytesMax) {
    throw new BoltFileError(`a user or role has a name of more than ${nameBytesMax} bytes`);
  }
  if (found instanceof Malformed || found.name !== utf8Text(key)) {
    throw damaged("invalid user or role record");
  }
}

/** A u64, big endian. */
function integerOf(bytes: Uint8Array, at: number): number {
  const value = bytes.length < at + 8 ? -1 : Number(asBuffer(bytes).readBigUInt64BE(at));
  if (!Number.isSafeInteger(value) || value < 0) throw damaged("invalid integer");
  return value;
}

const damaged = (what: string): BoltFileError => new BoltFileError(`the file is damaged: ${what}`);
