// The data directory of one process: its cluster and members, its lock, and each member's
// incarnation.
//
//   <directory>, mode 0700
//     .quorlet.lock              see dataDirLock.ts
//     quorlet.json               format, cluster id, members; says when it is complete
//     member-<id, 16 hex>/
//       identity.json            incarnation and birth; rewritten at each boot
//       births.json              log IDs of peers; see logIdsFile.ts
//       log/  store/             see raftLog.ts and lmdbEngine.ts; the log may be elsewhere: logPlace.ts
//
// That is the flat layout. In the nested layout, all of it is in <directory>/member, which scripts
// for etcd move and delete, and both directories are locked.
import { existsSync } from "node:fs";
import fs from "node:fs/promises";
import os from "node:os";
import path from "node:path";
import { MemberId } from "../../base/brand.ts";
import { type Log, silentLog } from "../../base/ports.ts";
import { readJson, writeJsonFile } from "../jsonFile.ts";
import { isStoreOpen } from "../lmdb/storeUsers.ts";
import { makeDirectoryDurably, syncDirectoryAside } from "../syncDirectory.ts";
import { DataDirError } from "./dataDirError.ts";
import { type DataDirLock, lockDirectory } from "./dataDirLock.ts";
import { type LockTimeout, lockWithRetry } from "./dataDirWait.ts";
import { placeLog } from "./logPlace.ts";

/**
 * Every release reads format 1. Format 2 means that stores may have LMDB's data version 2: releases
 * that know only version 1 refuse the directory instead of taking the stores for damaged.
 */
export type DataFormat = 1 | 2;
const dataFormats: readonly DataFormat[] = [1, 2];
/** Identifies a directory as a Quorlet data directory. */
export const markerName = "quorlet.json";
export const identityName = "identity.json";
/** The keys that `quorlet init` and `quorlet join` write before the member first starts. */
export const pkiName = "quorlet-pki";
/** Here a restore builds the files of a member. It is removed once they are complete. */
export const restoringName = ".restoring";
/** Here the output of etcdutl is converted. */
export const importingName = ".importing";
/** Holds all state in the nested layout. */
export const nestedName = "member";
/**
 * Names that may exist where a marker is created: files of a volume's root, of shells and of git,
 * files that charts for etcd leave, and remains of an interrupted claim.
 */
const isIgnored = (name: string): boolean =>
  name.startsWith(".") || ["lost+found", "member_id", pkiName, `${markerName}.tmp`].includes(name);

export interface DataMember {
  readonly name: string;
  readonly id: MemberId;
  /** Added to a running cluster, with an empty log. */
  readonly joined?: boolean;
  /** Removed from the cluster; it is not started any more. */
  readonly removed?: boolean;
}

/** The owner of a data directory. */
export interface DataMarker {
  /** Missing: 1. */
  readonly format?: DataFormat;
  readonly clusterId: bigint;
  /** The members that run on this directory, in any order. */
  readonly members: readonly DataMember[];
  /**
   * All members that the cluster had when the directory was made; missing if `members` are all of
   * them, or in older directories.
   */
  readonly peers?: readonly DataPeer[];
  /** The state with which the members began, if that is a part of their ids. */
  readonly begunWith?: string;
}

export interface DataPeer {
  readonly name: string;
  readonly id: MemberId;
  readonly peerUrls: readonly string[];
}

export type DataDirState =
  /** Missing or empty: free to claim. */
  | { readonly kind: "empty" }
  /**
   * `complete` is false if the process that made the directory was interrupted; no member ran in
   * it.
   */
  | { readonly kind: "ours"; readonly marker: DataMarker; readonly complete: boolean };

export interface ClaimedDataDir {
  /** See `stateDirectory`. */
  readonly path: string;
  readonly marker: DataMarker;
  /** Whether this claim created it. */
  readonly isNew: boolean;
  /**
   * Begins a new incarnation of a member, durably.
   * @throws {DataDirError}
   */
  boot(id: MemberId, options?: BootOptions): Promise<MemberBoot>;
  /**
   * Adds a member to this directory, durably.
   * @throws {DataDirError}
   */
  enlist(member: DataMember): Promise<void>;
  /**
   * Marks a member of this directory as removed; its files stay.
   * @throws {DataDirError}
   */
  retire(id: MemberId): Promise<void>;
  /**
   * Call it before writing the first file of a higher format, and after removing the last one.
   * @throws {DataDirError}
   */
  setFormat(format: DataFormat): Promise<void>;
  /** Releases the directory for other processes. The end of the process does the same. */
  release(): Promise<void>;
}

export interface BootOptions {
  /** Folder for the member's log from now on; missing: it stays where it is. */
  readonly logDirectory?: string | undefined;
}

/** One start of a member. */
export interface MemberBoot {
  /**
   * Unsigned 48 bits, above that of all earlier starts. It follows the clock, in milliseconds: a
   * member whose directory was lost must not mistake its old batches, which other logs still hold,
   * for new ones.
   */
  readonly incarnation: number;
  /**
   * The first incarnation in this directory; a new directory of the same member has another one.
   */
  readonly birth: number;
  readonly logDirectory: string;
  readonly storeDirectory: string;
  /** False once `markStarted` was ever called: a missing log has then been lost. */
  readonly mayCreate: boolean;
  /** Call it when log and store are open, before the member answers anybody. */
  markStarted(): Promise<void>;
}

interface Identity {
  /** Of the last start; 0 before the first. */
  readonly incarnation: number;
  /** 0 before the first start. */
  readonly birth: number;
  readonly started: boolean;
  /** The last start held a lock that all processes see. Earlier releases do not write this. */
  readonly locked: boolean;
  /**
   * Folder of the log, if it is not the default one; relative to the data directory if inside it.
   */
  readonly log?: string | undefined;
}

const unborn: Identity = { incarnation: 0, birth: 0, started: false, locked: false };

/** Whether a process has claimed it for its members. */
export const isInUse = (directory: string): boolean => hasMarker(stateDirectory(directory));

const hasMarker = (directory: string): boolean => existsSync(path.join(directory, markerName));

/** The directory that holds the marker and the members' directories, in either layout. */
export function stateDirectory(directory: string): string {
  const nested = path.join(directory, nestedName);
  return hasMarker(nested) ? nested : directory;
}

/**
 * Reads the state of a directory without changing anything.
 *
 * @throws {DataDirError} foreign, format, damaged or io.
 */
export async function inspectDataDir(directory: string): Promise<DataDirState> {
  const names = await namesIn(directory);
  const foreign = (found: string): DataDirError =>
    new DataDirError({ kind: "foreign", directory, found });
  const root = stateDirectory(directory);
  if (root !== directory && names.includes(markerName)) {
    const why = `it holds two sets of data: remove either ${nestedName}, or ${markerName} and member-*`;
    throw new DataDirError({ kind: "io", directory, why });
  }
  if (root !== directory || names.includes(markerName))
    return { kind: "ours", ...(await readMarker(root)) };
  // A member must not start empty where data was being restored, or where only the marker is lost.
  if (names.includes(restoringName)) throw foreign("an unfinished restore; run the restore again");
  if (names.includes(importingName)) {
    throw foreign(`an unfinished import; to discard it, remove ${importingName}`);
  }
  if (names.includes("wal") && existsSync(path.join(directory, "snap", "db"))) {
    throw foreign("etcd's snap and wal; use --from-etcd to import them into another directory");
  }
  const orphan = names.find((name) => /^member-[0-9a-f]{16}$/.test(name));
  if (orphan !== undefined) throw foreign(`${orphan}, but no ${markerName}`);
  const inner = (await namesIn(path.join(directory, nestedName))).find((name) => !isIgnored(name));
  if (inner === undefined) return { kind: "empty" };
  throw foreign(
    ["snap", "wal"].includes(inner)
      ? "member, which holds etcd data; use --from-etcd to import it into another directory"
      : `${nestedName}/${inner}, but no ${nestedName}/${markerName}`,
  );
}

export interface ClaimOptions {
  /** Applies only to a new directory. Default: flat. */
  readonly layout?: "flat" | "nested";
  /** The wall clock. */
  readonly epochMs?: () => number;
  /** How long to wait for another process to release the directory. Missing: fail at once. */
  readonly patience?: LockTimeout;
  readonly log?: Log;
}

/**
 * Locks the directory for this process, and creates it if necessary.
 *
 * @throws {DataDirError} as `inspectDataDir`, and if the directory is in use or belongs to another
 * cluster or other members; nothing was changed then.
 */
export async function claimDataDir(
  directory: string,
  marker: DataMarker,
  { epochMs = Date.now, patience, log = silentLog, layout = "flat" }: ClaimOptions = {},
): Promise<ClaimedDataDir> {
  const absolute = path.resolve(directory);
  const found = (await namesIn(absolute)).find((name) => !isIgnored(name));
  const before = await inspectDataDir(absolute);
  checkMarker(absolute, before, marker);
  if (before.kind === "empty" && layout === "flat" && found !== undefined) {
    throw new DataDirError({ kind: "foreign", directory: absolute, found });
  }
  await makeDirectoryDurably(absolute).catch((error: unknown) => {
    throw DataDirError.from(absolute, error);
  });
  const names = marker.members.map(({ name }) => name).join(", ");
  const who = `${names}, process ${process.pid} on ${os.hostname()}`;
  const acquire = (at: string): Promise<DataDirLock> =>
    lockWithRetry(at, { who, isOpen: (taken) => isOpenUnseen(at, taken), patience, log });
  let lock = await acquire(absolute);
  try {
    const isNewNested = layout === "nested" && !isInUse(absolute);
    const root = isNewNested ? path.join(absolute, nestedName) : stateDirectory(absolute);
    if (isNewNested) await fs.mkdir(root, { recursive: true, mode: 0o700 });
    if (root !== absolute) await syncDirectoryAside(absolute);
    // After a rollback, an earlier release uses the inner directory as its data directory.
    if (root !== absolute) lock = bothLocks(lock, await acquire(root));
    // Another process may have claimed it between the check and the lock.
    const state = await inspectDataDir(absolute);
    checkMarker(absolute, state, marker);
    await restrict(root);
    // A directory with other files keeps its permissions.
    if (found === undefined) await restrict(absolute);
    const parts = { top: absolute, lock, epochMs };
    if (state.kind === "ours" && state.complete) {
      return new DataDir(root, { ...parts, marker: state.marker, isNew: false });
    }
    await lay(root, marker);
    return new DataDir(root, { ...parts, marker, isNew: true });
  } catch (error) {
    await lock.release();
    throw DataDirError.from(absolute, error);
  }
}

const bothLocks = (outer: DataDirLock, inner: DataDirLock): DataDirLock => ({
  isSeenByAll: inner.isSeenByAll,
  release: () => inner.release().finally(() => outer.release()),
});

/**
 * An earlier release in another container neither sees this lock nor holds one that we see, but its
 * stores are open.
 */
async function isOpenUnseen(directory: string, { isSeenByAll }: DataDirLock): Promise<boolean> {
  const state = await inspectDataDir(directory);
  if (state.kind === "empty" || !state.complete) return false;
  for (const { id } of state.marker.members) {
    const member = memberDirectory(stateDirectory(directory), id);
    // A member without its identity is refused later, in `boot`.
    const { locked } = await readIdentity(member).catch(() => unborn);
    const isExcluded = isSeenByAll && locked;
    if (!isExcluded && isStoreOpen(storeIn(member))) return true;
  }
  return false;
}

class DataDir implements ClaimedDataDir {
  readonly path: string;
  readonly isNew: boolean;
  #marker: DataMarker;
  /** The directory that the user named: `path` or its parent. */
  readonly #top: string;
  readonly #lock: DataDirLock;
  readonly #epochMs: () => number;
  /** Locks of logs outside the data directory, by folder. */
  readonly #logLocks = new Map<string, DataDirLock>();
  /** The last change of each member's identity; the next one waits for it. */
  readonly #changes = new Map<MemberId, Promise<unknown>>();
  /** The last change of the marker; the next one waits for it. */
  #remarked: Promise<void> = Promise.resolve();

  constructor(
    directory: string,
    parts: {
      top: string;
      marker: DataMarker;
      isNew: boolean;
      lock: DataDirLock;
      epochMs: () => number;
    },
  ) {
    this.path = directory;
    this.#top = parts.top;
    this.#marker = parts.marker;
    this.isNew = parts.isNew;
    this.#lock = parts.lock;
    this.#epochMs = parts.epochMs;
  }

  async boot(id: MemberId, { logDirectory }: BootOptions = {}): Promise<MemberBoot> {
    const directory = memberDirectory(this.path, id);
    const nowMs = this.#epochMs();
    let lastIncarnation = 0;
    const life = await this.#change(id, (before) => {
      lastIncarnation = before.incarnation;
      const next = Math.max(before.incarnation + 1, nowMs);
      const locked = this.#lock.isSeenByAll;
      return { ...before, incarnation: next, birth: before.birth || next, locked };
    });
    const { incarnation, birth, started } = life;
    return {
      incarnation,
      birth,
      logDirectory: await this.#placeLog(id, { life, lastIncarnation, wanted: logDirectory }),
      storeDirectory: storeIn(directory),
      mayCreate: !started,
      markStarted: async () => {
        if (!started) await this.#change(id, (before) => ({ ...before, started: true }));
      },
    };
  }

  get marker(): DataMarker {
    return this.#marker;
  }

  /** @returns the folder of the log. */
  async #placeLog(id: MemberId, { life, lastIncarnation, wanted }: LogPlacement): Promise<string> {
    const home = path.join(memberDirectory(this.path, id), "log");
    const from = life.log === undefined ? home : path.resolve(this.path, life.log);
    const to = wanted === undefined || (await isSame(from, wanted)) ? from : path.resolve(wanted);
    const { incarnation, birth, started: isStarted } = life;
    const name = this.#marker.members.find((member) => member.id === id)?.name ?? hexOf(id);
    const owner = { name, id, birth, incarnation };
    const lock = (directory: string): Promise<void> => this.#lockLog(directory);
    try {
      const move = { from, to, home, owner, lastIncarnation, isStarted, lock };
      const tidyUp = await placeLog(move);
      if (from !== to) {
        const log = to === home ? undefined : this.#shortened(to);
        await this.#change(id, (before) => ({ ...before, log }));
      }
      await tidyUp();
      return to;
    } catch (error) {
      throw DataDirError.from(to, error);
    }
  }

  /** Relative for folders inside the data directory, so that it can be moved as a whole. */
  #shortened(directory: string): string {
    const within = path.relative(this.#top, directory);
    return within.startsWith("..") || path.isAbsolute(within)
      ? directory
      : path.relative(this.path, directory);
  }

  async #lockLog(directory: string): Promise<void> {
    if ([this.path, this.#top].includes(directory) || this.#logLocks.has(directory)) return;
    this.#logLocks.set(directory, await lockDirectory(directory));
  }

  async enlist(member: DataMember): Promise<void> {
    const directory = memberDirectory(this.path, member.id);
    try {
      // As in a new directory, the identity comes first: if it is missing later, it was lost.
      await createMemberDirectory(directory);
    } catch (error) {
      throw DataDirError.from(directory, error);
    }
    await this.#remark({ members: [...this.#marker.members, member] });
  }

  async retire(id: MemberId): Promise<void> {
    const { members } = this.#marker;
    await this.#remark({
      members: members.map((one) => (one.id === id ? { ...one, removed: true } : one)),
    });
  }

  async setFormat(format: DataFormat): Promise<void> {
    await this.#remark({ format });
  }

  async release(): Promise<void> {
    for (const lock of this.#logLocks.values()) await lock.release();
    await this.#lock.release();
  }

  #remark(change: Partial<DataMarker>): Promise<void> {
    this.#marker = { ...this.#marker, ...change };
    const write = async (): Promise<void> => {
      try {
        await writeMarker(this.path, this.#marker, true);
      } catch (error) {
        throw DataDirError.from(this.path, error);
      }
    };
    this.#remarked = this.#remarked.then(write, write);
    return this.#remarked;
  }

  // Changes run one after the other, each from the result of the last: an interrupted start may
  // still be in `markStarted` while the next `boot` counts up, and no incarnation may be used
  // twice.
  #change(id: MemberId, alter: (before: Identity) => Identity): Promise<Identity> {
    const directory = memberDirectory(this.path, id);
    const change = async (): Promise<Identity> => {
      try {
        const identity = alter(await readIdentity(directory));
        await writeIdentity(directory, identity);
        return identity;
      } catch (error) {
        throw DataDirError.from(directory, error);
      }
    };
    const changed = (this.#changes.get(id) ?? Promise.resolve()).then(change, change);
    this.#changes.set(id, changed);
    return changed;
  }
}

/** Whether two paths name the same folder. */
async function isSame(a: string, b: string): Promise<boolean> {
  const [one, other] = await Promise.all([a, b].map((each) => fs.realpath(each).catch(() => each)));
  return one === other;
}

interface LogPlacement {
  readonly life: Identity;
  readonly lastIncarnation: number;
  readonly wanted: string | undefined;
}

function checkMarker(directory: string, state: DataDirState, want: DataMarker): void {
  if (state.kind === "empty") return;
  const { clusterId, members } = state.marker;
  if (clusterId !== want.clusterId) {
    const found = hexOf(clusterId);
    throw new DataDirError({ kind: "otherCluster", directory, found, want: hexOf(want.clusterId) });
  }
  // Compare ids only: a member may have a new name.
  if (idsOf(members) !== idsOf(want.members)) {
    const [found, wanted] = [describeMembers(members), describeMembers(want.members)];
    throw new DataDirError({ kind: "otherMembers", directory, found, want: wanted });
  }
}

const idsOf = (members: readonly DataMember[]): string =>
  members
    .map(({ id }) => hexOf(id))
    .sort()
    .join(",");

const describeMembers = (members: readonly DataMember[]): string =>
  members
    .map(({ name, id }) => `${name}=${hexOf(id)}`)
    .sort()
    .join(",");

async function namesIn(directory: string): Promise<readonly string[]> {
  try {
    return await fs.readdir(directory);
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return [];
    throw DataDirError.from(directory, error);
  }
}

// A mounted volume may belong to another user; the members' folders inside are 0700 anyway.
async function restrict(directory: string): Promise<void> {
  try {
    await fs.chmod(directory, 0o700);
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "EPERM") return;
    throw error;
  }
}

async function readMarker(
  directory: string,
): Promise<{ readonly marker: DataMarker; readonly complete: boolean }> {
  const file = path.join(directory, markerName);
  const json = await readJson(file);
  const found = json?.format;
  if (typeof found !== "number") throw new DataDirError({ kind: "damaged", file });
  const format = dataFormats.find((known) => known === found);
  if (format === undefined) {
    throw new DataDirError({ kind: "format", directory, found, want: Math.max(...dataFormats) });
  }
  const clusterId = idOf(json?.clusterId);
  const members = json?.members;
  if (clusterId === undefined || !Array.isArray(members)) {
    throw new DataDirError({ kind: "damaged", file });
  }
  const marker = {
    ...(format === 2 && { format }),
    clusterId,
    members: members.map((member) => readMember(file, member)),
    ...(Array.isArray(json?.peers) && { peers: json.peers.map((peer) => readPeer(file, peer)) }),
    ...(typeof json?.begunWith === "string" && { begunWith: json.begunWith }),
  };
  return { marker, complete: json?.complete === true };
}

function readPeer(file: string, peer: unknown): DataPeer {
  const { name, id } = readMember(file, peer);
  const hasUrls = typeof peer === "object" && peer !== null && "peerUrls" in peer;
  if (!hasUrls || !Array.isArray(peer.peerUrls)) throw new DataDirError({ kind: "damaged", file });
  return { name, id, peerUrls: peer.peerUrls.map(String) };
}

function readMember(file: string, member: unknown): DataMember {
  if (typeof member === "object" && member !== null && "name" in member && "id" in member) {
    const id = idOf(member.id);
    if (typeof member.name === "string" && id !== undefined) {
      const joined = "joined" in member && member.joined === true;
      const removed = "removed" in member && member.removed === true;
      const flags = { ...(joined && { joined }), ...(removed && { removed }) };
      return { name: member.name, id: MemberId(id), ...flags };
    }
  }
  throw new DataDirError({ kind: "damaged", file });
}

// Write all identities before the marker says complete: an identity that is missing later was lost,
// together with the votes and acknowledgements of that member.
async function lay(directory: string, marker: DataMarker): Promise<void> {
  await writeMarker(directory, marker, false);
  for (const { id } of marker.members) await createMemberDirectory(memberDirectory(directory, id));
  await writeMarker(directory, marker, true);
}

async function writeMarker(
  directory: string,
  marker: DataMarker,
  complete: boolean,
): Promise<void> {
  const members = marker.members.map(({ name, id, joined, removed }) => {
    return { name, id: hexOf(id), ...(joined && { joined }), ...(removed && { removed }) };
  });
  const peers = marker.peers?.map(({ name, id, peerUrls }) => ({ name, id: hexOf(id), peerUrls }));
  await writeJsonFile(path.join(directory, markerName), {
    format: marker.format ?? 1,
    complete,
    clusterId: hexOf(marker.clusterId),
    members,
    ...(peers && { peers }),
    ...(marker.begunWith && { begunWith: marker.begunWith }),
  });
}

async function readIdentity(directory: string): Promise<Identity> {
  const file = path.join(directory, identityName);
  const json = await readJson(file);
  // Earlier releases write neither birth nor lock.
  const { incarnation, birth = 0, started, locked = false, log } = json ?? {};
  if (!isIncarnation(incarnation) || !isIncarnation(birth) || typeof started !== "boolean") {
    throw new DataDirError({ kind: "damaged", file });
  }
  return {
    incarnation,
    birth,
    started,
    locked: locked === true,
    ...(typeof log === "string" && { log }),
  };
}

const isIncarnation = (value: unknown): value is number =>
  typeof value === "number" && Number.isSafeInteger(value) && value >= 0;

async function createMemberDirectory(directory: string): Promise<void> {
  await fs.mkdir(directory, { recursive: true, mode: 0o700 });
  await writeIdentity(directory, unborn);
  await syncDirectoryAside(path.dirname(directory));
}

async function writeIdentity(directory: string, identity: Identity): Promise<void> {
  await writeJsonFile(path.join(directory, identityName), { ...identity });
}

/** The folder with a member's files. */
export const memberDirectory = (directory: string, id: MemberId): string =>
  path.join(directory, `member-${hexOf(id)}`);

export const storeIn = (member: string): string => path.join(member, "store");

const hexOf = (id: bigint): string => id.toString(16).padStart(16, "0");

function idOf(text: unknown): bigint | undefined {
  return typeof text === "string" && /^[0-9a-f]{16}$/.test(text) ? BigInt(`0x${text}`) : undefined;
}
