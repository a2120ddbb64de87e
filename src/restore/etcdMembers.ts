// The members of an etcd cluster, according to the data directory of one of them.
//
// Up to etcd 3.6, they follow from Raft's last snapshot and the entries after it. The database is
// unreliable: etcd 3.5.1 to 3.5.19 never update a member's row, and many releases keep the rows of
// removed members. etcd 3.7 starts from those rows all the same, so they decide its quorums.
//
//   <term>-<index>.snap:  checksum 1, data 2 { v2 store 1, metadata 2 }
//   metadata:             voters and learners 1, index 2, term 3
//   change:               type 2, member ID 3, the member as JSON 4
import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { LogIndex, MemberId, Term } from "../base/brand.ts";
import { utf8Text } from "../base/bytes.ts";
import { crc32c } from "../base/crc.ts";
import type { MemberAttributes } from "../state/apply/memberRecord.ts";
import type { EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import type { Applied } from "../state/mvcc/savedState.ts";
import {
  membersInStore,
  type Publication,
  parseEtcdMember,
  parseEtcdMemberId,
  parseStore,
} from "./etcdAttributes.ts";
import { bytesIn, integersIn } from "./etcdRecords.ts";
import { SnapshotFileError } from "./snapshotFile.ts";

const ChangeType = { addVoter: 0n, remove: 1n, update: 2n, addLearner: 3n } as const;
const snapshotName = /^([0-9a-f]{16})-([0-9a-f]{16})\.snap$/;

/** The members after the entry with this index. */
export interface KnownMembers {
  readonly index: number;
  readonly voters: readonly MemberId[];
  readonly learners: readonly MemberId[];
  readonly members: readonly MemberAttributes[];
}

export interface RaftSnapshot extends Applied, Omit<KnownMembers, "index"> {
  readonly hasV2Keys: boolean;
}

/** The state before the cluster's first entry. */
const emptySnapshot: RaftSnapshot = {
  index: LogIndex(0),
  term: Term(0),
  voters: [],
  learners: [],
  members: [],
  hasV2Keys: false,
};

export interface RaftSnapshotFile {
  readonly file: string;
  readonly index: number;
  readonly term: number;
}

/** The files of Raft's snapshots in member/snap, oldest first. */
export function snapshotsIn(folder: string): readonly RaftSnapshotFile[] {
  return readdirSync(folder)
    .flatMap((name) => {
      const [, term, index] = snapshotName.exec(name)?.map((hex) => Number.parseInt(hex, 16)) ?? [];
      if (term === undefined || index === undefined) return [];
      return { file: path.join(folder, name), index, term };
    })
    .sort((a, b) => a.index - b.index);
}

/** @returns undefined if the file is damaged. */
function readRaftSnapshot(file: string): RaftSnapshot | undefined {
  const bytes = readFileSync(file);
  const data = bytesIn(bytes, 2);
  if (data.length === 0 || Number(integersIn(bytes, 1)[0]) !== crc32c(data) >>> 0) return undefined;

  const store = parseStore(bytesIn(data, 1));
  const metadata = bytesIn(data, 2);
  const idsIn = (field: number): MemberId[] =>
    integersIn(bytesIn(metadata, 1), field).map(MemberId);
  return {
    index: LogIndex(Number(integersIn(metadata, 2)[0])),
    term: Term(Number(integersIn(metadata, 3)[0])),
    voters: idsIn(1),
    learners: idsIn(2),
    members: membersInStore(store),
    hasV2Keys: Object.keys(store?.Children?.["1"]?.Children ?? {}).length > 0,
  };
}

/** @returns the last intact snapshot among these files. */
export function readLastSnapshot(files: readonly RaftSnapshotFile[]): RaftSnapshot {
  for (const { file } of files.toReversed()) {
    const snapshot = readRaftSnapshot(file);
    if (snapshot !== undefined) return snapshot;
  }
  return emptySnapshot;
}

/** The members with which etcd 3.7 starts. */
export function readMemberRows(database: EtcdDatabase): KnownMembers {
  const voters: MemberId[] = [];
  const learners: MemberId[] = [];
  const members: MemberAttributes[] = [];
  for (const { key, value } of database.rows("members")) {
    const id = parseEtcdMemberId(utf8Text(key));
    members.push(parseEtcdMember(id, value));
    if (JSON.parse(utf8Text(value)).isLearner) learners.push(id);
    else voters.push(id);
  }
  return { index: database.meta.lastEntry, voters, learners, members };
}

export class EtcdMembers {
  readonly learners: Set<MemberId>;
  readonly #ids: Set<MemberId>;
  readonly #removed = new Set<MemberId>();
  readonly #attributes = new Map<MemberId, MemberAttributes>();
  /** The members that the database shows to have been added. */
  readonly #added = new Set<MemberId>();
  /** The members that the snapshot does not describe, so that their rows are used instead. */
  readonly #fromDatabase = new Set<MemberId>();

  constructor(database: Pick<EtcdDatabase, "rows">, { voters, learners, members }: KnownMembers) {
    this.#ids = new Set([...voters, ...learners]);
    this.learners = new Set(learners);
    for (const member of members) this.#attributes.set(member.id, member);

    for (const { key } of database.rows("members_removed")) {
      this.#removed.add(parseEtcdMemberId(utf8Text(key)));
      this.#added.add(parseEtcdMemberId(utf8Text(key)));
    }

    for (const { key, value } of database.rows("members")) {
      const id = parseEtcdMemberId(utf8Text(key));
      this.#added.add(id);
      if (!this.#ids.has(id) || this.#attributes.has(id)) continue;
      this.#attributes.set(id, parseEtcdMember(id, value));
      this.#fromDatabase.add(id);
    }
  }

  /**
   * The current members, ordered by ID.
   * @throws {SnapshotFileError}
   */
  get present(): readonly MemberAttributes[] {
    return ascending(this.#ids).map((id) => {
      const member = this.#attributes.get(id);
      if (member !== undefined) return member;
      throw new SnapshotFileError(
        `its database lacks the member ${id.toString(16)}: with etcd, start or remove that member`,
      );
    });
  }

  get removed(): readonly MemberId[] {
    return ascending(this.#removed).filter((id) => !this.#ids.has(id));
  }

  /**
   * Applies a committed change, unless etcd has rejected it.
   * @param isStored whether the database already shows the outcome.
   * @returns false if the outcome cannot be known.
   */
  apply(change: Uint8Array, { isStored }: { readonly isStored: boolean }): boolean {
    const [type = ChangeType.addVoter] = integersIn(change, 2);
    const id = MemberId(integersIn(change, 3)[0] ?? 0n);
    if (type === ChangeType.remove) {
      if (this.#ids.delete(id)) this.#removed.add(id);
      this.learners.delete(id);
      return true;
    }

    const member = parseEtcdMember(id, bytesIn(change, 4));
    if (type === ChangeType.update) {
      const known = this.#attributes.get(id);
      const isApplied = isStored && this.#fromDatabase.has(id);
      if (known && this.#ids.has(id) && !isApplied && !this.#isUrlInUse(member)) {
        this.#attributes.set(id, { ...known, peerUrls: member.peerUrls });
      }
      return true;
    }

    if (this.#ids.has(id)) {
      if (type === ChangeType.addVoter) this.learners.delete(id);
      return true;
    }

    // A promotion has no URLs.
    if (member.peerUrls.length === 0) return true;
    const isLearner = type === ChangeType.addLearner;
    if (!isStored && this.#removed.has(id)) return true;
    if (!this.#added.has(id)) {
      if (this.#isUrlInUse(member)) return true;
      // Whether etcd accepts a second learner depends on its settings.
      if (isLearner && this.learners.size > 0) return isStored;
    }

    this.#attributes.set(id, member);
    this.#ids.add(id);
    if (isLearner) this.learners.add(id);
    return true;
  }

  publish({ id, name, clientUrls }: Publication): void {
    const known = this.#attributes.get(id);
    if (known !== undefined) this.#attributes.set(id, { ...known, name, clientUrls });
  }

  #isUrlInUse({ id: own, peerUrls }: MemberAttributes): boolean {
    const others = [...this.#ids].filter((id) => id !== own);
    return others.some((id) =>
      this.#attributes.get(id)?.peerUrls.some((url) => peerUrls.includes(url)),
    );
  }
}

const ascending = (ids: Iterable<MemberId>): MemberId[] => [...ids].sort((a, b) => Number(a - b));
