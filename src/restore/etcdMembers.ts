// The members of an etcd cluster, according to the data directory of one of them.
//
// The roles come from Raft's last snapshot and the changes in the log. The database supplies only names
// and URLs, because many releases leave removed members in it, or omit the promotion of a learner.
//
//   <term>-<index>.snap:  checksum 1, data 2 { metadata 2 { voters and learners 1, index 2, term 3 } }
//   change:               type 2, member ID 3, the member as JSON 4
import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { LogIndex, MemberId, Term } from "../base/brand.ts";
import { utf8Text } from "../base/bytes.ts";
import { crc32c } from "../base/crc.ts";
import type { MemberAttributes } from "../state/apply/memberRecord.ts";
import type { EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import type { Applied } from "../state/mvcc/savedState.ts";
import { bytesIn, integersIn } from "./etcdRecords.ts";
import { SnapshotFileError } from "./snapshotFile.ts";

const ChangeType = { addVoter: 0n, remove: 1n, update: 2n, addLearner: 3n } as const;
const snapshotName = /^[0-9a-f]{16}-([0-9a-f]{16})\.snap$/;

export interface RaftSnapshot extends Applied {
  readonly voters: readonly MemberId[];
  readonly learners: readonly MemberId[];
}

/** The files of Raft's snapshots in member/snap, oldest first. */
export function snapshotsIn(folder: string): readonly { file: string; index: number }[] {
  return readdirSync(folder)
    .flatMap((name) => {
      const index = Number.parseInt(snapshotName.exec(name)?.[1] ?? "", 16);
      return Number.isNaN(index) ? [] : [{ file: path.join(folder, name), index }];
    })
    .sort((a, b) => a.index - b.index);
}

/**
 * @param file undefined if the log begins with the cluster's first entry.
 * @throws {SnapshotFileError}
 */
export function readRaftSnapshot(file: string | undefined): RaftSnapshot {
  if (file === undefined) return { index: LogIndex(0), term: Term(0), voters: [], learners: [] };
  const bytes = readFileSync(file);
  const data = bytesIn(bytes, 2);
  if (data.length === 0 || Number(integersIn(bytes, 1)[0]) !== crc32c(data) >>> 0)
    throw new SnapshotFileError(`${file} is damaged`);
  const metadata = bytesIn(data, 2);
  const idsIn = (field: number): MemberId[] =>
    integersIn(bytesIn(metadata, 1), field).map(MemberId);
  return {
    index: LogIndex(Number(integersIn(metadata, 2)[0])),
    term: Term(Number(integersIn(metadata, 3)[0])),
    voters: idsIn(1),
    learners: idsIn(2),
  };
}

/** @param json its ID is not read, because a JavaScript number would round it. */
export function etcdMemberOf(id: MemberId, json: Uint8Array): MemberAttributes {
  const { name, peerURLs, clientURLs } = JSON.parse(utf8Text(json));
  return { id, logId: 0, name: name ?? "", peerUrls: peerURLs ?? [], clientUrls: clientURLs ?? [] };
}

const idOf = (key: Uint8Array): MemberId => MemberId(BigInt(`0x${utf8Text(key)}`));

export class EtcdMembers {
  readonly learners: Set<MemberId>;
  readonly #ids: Set<MemberId>;
  readonly #removed = new Set<MemberId>();
  readonly #attributes = new Map<MemberId, MemberAttributes>();

  constructor(database: Pick<EtcdDatabase, "rows">, { voters, learners }: RaftSnapshot) {
    this.#ids = new Set([...voters, ...learners]);
    this.learners = new Set(learners);
    for (const { key } of database.rows("members_removed")) this.#removed.add(idOf(key));
    for (const { key, value } of database.rows("members"))
      this.#attributes.set(idOf(key), etcdMemberOf(idOf(key), value));
  }

  /**
   * Ordered by ID.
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
    const member = etcdMemberOf(id, bytesIn(change, 4));
    const known = this.#attributes.get(id);
    const mayApply = !isStored && !this.#removed.has(id) && !this.#isUrlInUse(member);
    if (type === ChangeType.update) {
      if (known && mayApply) this.#attributes.set(id, { ...known, peerUrls: member.peerUrls });
    } else if (this.#ids.has(id)) {
      if (type === ChangeType.addVoter) this.learners.delete(id);
    } else if (member.peerUrls.length > 0 && (known || mayApply)) {
      const isLearner = type === ChangeType.addLearner;
      // Whether etcd accepts a second learner depends on its settings.
      if (known === undefined && isLearner && this.learners.size > 0) return false;
      this.#attributes.set(id, known ?? member);
      this.#ids.add(id);
      if (isLearner) this.learners.add(id);
    }
    return true;
  }

  #isUrlInUse({ id: own, peerUrls }: MemberAttributes): boolean {
    const others = [...this.#ids].filter((id) => id !== own);
    return others.some((id) =>
      this.#attributes.get(id)?.peerUrls.some((url) => peerUrls.includes(url)),
    );
  }
}

const ascending = (ids: Iterable<MemberId>): MemberId[] => [...ids].sort((a, b) => Number(a - b));
