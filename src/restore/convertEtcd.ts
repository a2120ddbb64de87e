// Converts the data directory of a stopped etcd member in place. The member continues etcd's Raft
// log: committed entries go into its store, and the others into its log, with their indexes and
// terms. An ordinary election therefore finds a member that has every acknowledged write, whenever
// each one was stopped. src/docs/internals/consensus.md has the reasoning.
import { existsSync } from "node:fs";
import path from "node:path";
import { LogIndex, MemberId, noMember, Term } from "../base/brand.ts";
import { type EtcdError, errPermissionDenied } from "../base/errors.ts";
import type { Entry } from "../raft/types.ts";
import type { PeerUrls } from "../server/tls/ownPeerCertificate.ts";
import { readAuthenticated } from "../state/apply/authenticatedCommand.ts";
import { CommandKind, forEachCommand } from "../state/apply/command.ts";
import { EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import { etcdDatabaseIn, nestedName } from "../storage/directory/dataDir.ts";
import { publicationIn } from "./etcdAttributes.ts";
import { translateEtcdEntry } from "./etcdCommands.ts";
import { EtcdLog } from "./etcdLog.ts";
import {
  EtcdMembers,
  type RaftSnapshot,
  readLastSnapshot,
  readMemberRows,
  snapshotsIn,
} from "./etcdMembers.ts";
import { integersIn } from "./etcdRecords.ts";
import { findV2KeysWarning } from "./etcdV2Keys.ts";
import { type InPlaceOptions, replaceInPlace } from "./inPlace.ts";
import { applyEtcdEntries } from "./replay.ts";
import { restoreSnapshot } from "./restore.ts";
import { SnapshotFile, SnapshotFileError } from "./snapshotFile.ts";

/**
 * This gap is added to etcd's term. If an operator returns some members to etcd, its next leaders
 * use other terms than Quorlet's did, so the comparison of histories finds the difference.
 */
const termGap = 1_000_000;

const rejoinAdvice =
  "remove this member from the cluster, move its data directory aside to keep a copy, and add it again";

const unknownOutcome = (what: string): SnapshotFileError =>
  new SnapshotFileError(
    `its database lacks the outcome of ${what}: start etcd on it again, write or delete any key, stop it with SIGTERM, and repeat the conversion. If the other members are converted already, ${rejoinAdvice}`,
  );

export interface Conversion extends InPlaceOptions {
  readonly name: string;
  /** The minimum that follows from etcd's --election-timeout. */
  readonly leaseTtlSecMin?: number;
  /** Runs before anything is renamed, and refuses the conversion by throwing. */
  readonly checkPeers?: (urls: PeerUrls) => Promise<void>;
}

/** @throws {StartError} */
export function convertEtcd(conversion: Conversion): Promise<void> {
  return replaceInPlace(conversion, async (staging) => {
    const file = latestDatabase(conversion.dataDir);
    using opened = new SnapshotFile(file);
    await build(new EtcdDatabase(opened), { ...conversion, file, staging });
  });
}

/** An etcd that was killed may not have installed the last database that its leader sent. */
function latestDatabase(dataDir: string): string {
  const file = etcdDatabaseIn(dataDir);
  const index = snapshotsIn(path.dirname(file)).at(-1)?.index ?? 0;
  const received = path.join(path.dirname(file), `${index.toString(16).padStart(16, "0")}.snap.db`);
  if (!existsSync(received)) return file;

  using opened = new SnapshotFile(file);
  return new EtcdDatabase(opened).meta.lastEntry < index ? received : file;
}

interface Target extends Conversion {
  readonly file: string;
  readonly staging: string;
}

async function build(database: EtcdDatabase, target: Target): Promise<void> {
  const { dataDir, walDir = path.join(dataDir, nestedName, "wal"), file, leaseTtlSecMin } = target;
  const stored = database.meta.lastEntry;
  const { start, log } = readHistory({ snapDir: path.dirname(file), walDir }, stored);
  // etcd does not sync its commit index, so the database may be ahead of it.
  const commit = LogIndex(Math.max(log.committed, stored));

  // The schema remains that of 3.6 until the leader has reached every member with a later release.
  const isFromRows = database.meta.storageMinor >= 7 || log.isLedBy37;
  const known = isFromRows ? readMemberRows(database) : start;
  const members = new EtcdMembers(database, known);
  for (const { index, request, memberChange } of log.entries(known.index)) {
    const publication = index <= commit ? publicationIn(request) : undefined;
    if (publication !== undefined) members.publish(publication);
    if (memberChange === undefined) continue;
    if (index > commit || !members.apply(memberChange, { isStored: index <= stored })) {
      throw unknownOutcome("a change of members");
    }
  }

  const [id = noMember] = integersIn(log.metadata, 1).map(MemberId);
  const [clusterId = 0n] = integersIn(log.metadata, 2);
  const { present, learners, removed } = members;
  const self = present.find((member) => member.id === id);
  if (self === undefined) {
    throw new SnapshotFileError(
      `the member ${id.toString(16)} was removed from the cluster, or has not finished joining it: ${rejoinAdvice}`,
    );
  }

  const v2Warning = findV2KeysWarning(start, log);
  if (v2Warning !== undefined) target.onWarning?.(v2Warning);

  const otherVoters = present.filter((member) => member !== self && !learners.has(member.id));
  await target.checkPeers?.({
    own: self.peerUrls,
    otherVoters: otherVoters.map(({ peerUrls }) => peerUrls),
    isVoter: !learners.has(id),
  });

  function* entries(from: number, to: number): Generator<Entry, void> {
    for (const entry of log.entries(from, to)) {
      yield translateEtcdEntry(entry, { stored, leaseTtlSecMin });
    }
  }
  const uncommitted = [...entries(commit, log.lastIndex)];

  await restoreSnapshot({
    ...target,
    dataDir: target.staging,
    walDir: undefined,
    seed: { clusterId, members: present },
    // Its IDs do not follow from the flags, like those of a member that has joined.
    self: { ...self, name: target.name, joined: true },
    skipHashCheck: true,
    bumpRevision: 0,
    continuation: {
      start,
      members: present,
      learners: [...learners],
      removed,
      applyCommitted: (engine) =>
        applyEtcdEntries(engine, entries(start.index, commit), {
          onDenied,
          onUncertain,
          uncommitted,
        }),
      uncommitted,
      hardState: { term: Term(log.term + termGap), vote: noMember, commit },
    },
  });
}

function onUncertain(request: string): never {
  throw unknownOutcome(request);
}

/**
 * Releases of etcd differ in the permissions that they require for transactions and for revoking a
 * lease without keys. Another member's database may therefore contain the effect of such a request.
 */
function onDenied(entry: Entry, error: EtcdError): void {
  forEachCommand(entry.data, (_kind, from) => {
    const { kind } = readAuthenticated(entry.data, from);
    const isRevocation = kind === CommandKind.leaseRevoke && error !== errPermissionDenied;
    if (kind === CommandKind.txn || isRevocation) {
      throw unknownOutcome("a request that some releases of etcd permit and others do not");
    }
  });
}

/** Like etcd, it replaces a damaged snapshot by an earlier one, if the log reaches back to that. */
function readHistory(
  { snapDir, walDir }: { readonly snapDir: string; readonly walDir: string },
  stored: number,
): { readonly start: RaftSnapshot; readonly log: EtcdLog } {
  if (!existsSync(walDir)) {
    throw new SnapshotFileError(`${walDir} is missing: set --wal-dir as it was set for etcd`);
  }

  const files = snapshotsIn(snapDir).filter(({ index }) => index <= stored);
  const start = readLastSnapshot(files);

  const after = start.index;
  const damaged = files.filter(({ index }) => index > after);
  const damage = damaged.map(({ file }) => `${file} is damaged`).join(", ");
  const remedy = damage
    ? `${damage}, so ${rejoinAdvice}`
    : `run etcd on it once more, or ${rejoinAdvice}`;

  const log = new EtcdLog(walDir, after, remedy);
  log.require(stored);
  // A snapshot from a leader may have replaced entries that are still in the log.
  if (damaged.some(({ index, term }) => log.termAt(index) !== term)) {
    throw new SnapshotFileError(remedy);
  }
  return { start, log };
}
