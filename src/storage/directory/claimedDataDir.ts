// A data directory that this process has locked: starts of its members, and changes of its marker.
import { randomInt } from "node:crypto";
import fs from "node:fs/promises";
import path from "node:path";
import type { MemberId } from "../../base/brand.ts";
import { memberDirectory, storeIn } from "./dataDir.ts";
import { inDataDir } from "./dataDirError.ts";
import { type DataDirLock, lockDirectory } from "./dataDirLock.ts";
import {
  createMemberDirectory,
  type Identity,
  readIdentity,
  writeIdentity,
} from "./identityFile.ts";
import { placeLog } from "./logPlace.ts";
import {
  type DataFormat,
  type DataMarker,
  type DataMember,
  formatId,
  writeMarker,
} from "./markerFile.ts";

export interface BootOptions {
  /** The directory for the member's log from now on. By default, the log stays where it is. */
  readonly logDirectory?: string | undefined;
}

/** One start of a member. */
export interface MemberBoot {
  /**
   * An unsigned 48-bit number, above that of all earlier starts. It follows the clock, in
   * milliseconds: a member whose directory was lost must not mistake its old batches, which other
   * logs still hold, for new ones.
   */
  readonly incarnation: number;
  /** A random ID, which changes if the member gets a new directory. */
  readonly logId: number;
  readonly logDirectory: string;
  readonly storeDirectory: string;
  /** Whether the lock excludes processes in other containers too. */
  readonly isLocked: boolean;
  /** False once `markStarted` was ever called: a missing log has then been lost. */
  readonly mayCreate: boolean;
  /** Call it when log and store are open, before the member sends any response. */
  markStarted(): Promise<void>;
}

/** Its methods throw `DataDirError`, and their changes are durable when they resolve. */
export class ClaimedDataDir {
  /** See `stateDirectory`. */
  readonly path: string;

  #marker: DataMarker;
  /** The directory that the user named: `path` or its parent. */
  readonly #rootPath: string;
  readonly #lock: DataDirLock;
  readonly #epochMs: () => number;

  /** Locks of logs outside the data directory, by directory. */
  readonly #logLocks = new Map<string, DataDirLock>();
  /** The last change of each member's identity; the next one waits for it. */
  readonly #changes = new Map<MemberId, Promise<unknown>>();
  /** The last change of the marker; the next one waits for it. */
  #markerWritten: Promise<void> = Promise.resolve();

  constructor(
    directory: string,
    parts: {
      rootPath: string;
      marker: DataMarker;
      lock: DataDirLock;
      epochMs: () => number;
    },
  ) {
    this.path = directory;
    this.#rootPath = parts.rootPath;
    this.#marker = parts.marker;
    this.#lock = parts.lock;
    this.#epochMs = parts.epochMs;
  }

  /** Begins a new incarnation of a member. */
  async boot(id: MemberId, { logDirectory }: BootOptions = {}): Promise<MemberBoot> {
    const directory = memberDirectory(this.path, id);
    const nowMs = this.#epochMs();
    let lastIncarnation = 0;
    const identity = await this.#change(id, (before) => {
      lastIncarnation = before.incarnation;
      const next = Math.max(before.incarnation + 1, nowMs);
      const locked = this.#lock.isVisibleToAll;
      // The member record stores a log ID in 48 bits, and 0 means none.
      const birth = before.birth || randomInt(1, 2 ** 48);
      return { ...before, incarnation: next, birth, locked };
    });

    const { incarnation, birth, started } = identity;
    return {
      incarnation,
      logId: birth,
      logDirectory: await this.#placeLog(id, { identity, lastIncarnation, wanted: logDirectory }),
      storeDirectory: storeIn(directory),
      isLocked: this.#lock.isVisibleToAll,
      mayCreate: !started,
      markStarted: async () => {
        if (!started) await this.#change(id, (before) => ({ ...before, started: true }));
      },
    };
  }

  get marker(): DataMarker {
    return this.#marker;
  }

  /** @returns the directory of the log. */
  async #placeLog(
    id: MemberId,
    { identity, lastIncarnation, wanted }: LogPlacement,
  ): Promise<string> {
    const defaultDirectory = path.join(memberDirectory(this.path, id), "log");
    const from =
      identity.log === undefined ? defaultDirectory : path.resolve(this.path, identity.log);
    const to =
      wanted === undefined || (await isSameDirectory(from, wanted)) ? from : path.resolve(wanted);

    const { incarnation, birth, started: isStarted } = identity;
    const name = this.#marker.members.find((member) => member.id === id)?.name ?? formatId(id);
    const owner = { name, id, birth, incarnation };
    const lock = (directory: string): Promise<void> => this.#lockLog(directory);

    return await inDataDir(to, async () => {
      const move = { from, to, defaultDirectory, owner, lastIncarnation, isStarted, lock };
      const removeOldCopies = await placeLog(move);
      if (from !== to) {
        const log = to === defaultDirectory ? undefined : this.#storedPath(to);
        await this.#change(id, (before) => ({ ...before, log }));
      }
      await removeOldCopies();
      return to;
    });
  }

  /** Relative for directories inside the data directory, so that it can be moved as a whole. */
  #storedPath(directory: string): string {
    const within = path.relative(this.#rootPath, directory);
    return within.startsWith("..") || path.isAbsolute(within)
      ? directory
      : path.relative(this.path, directory);
  }

  async #lockLog(directory: string): Promise<void> {
    if ([this.path, this.#rootPath].includes(directory) || this.#logLocks.has(directory)) return;
    this.#logLocks.set(directory, await lockDirectory(directory));
  }

  /** Adds a member to this directory. */
  async addToMarker(member: DataMember): Promise<void> {
    const directory = memberDirectory(this.path, member.id);
    // As in a new directory, the identity comes first: if it is missing later, it was lost.
    await inDataDir(directory, () => createMemberDirectory(directory));
    await this.#updateMarker({ members: [...this.#marker.members, member] });
  }

  /** Marks a member as removed; its files stay. */
  async retire(id: MemberId): Promise<void> {
    const { members } = this.#marker;
    await this.#updateMarker({
      members: members.map((one) => (one.id === id ? { ...one, removed: true } : one)),
    });
  }

  /** Call it before writing the first file of a higher format, and after removing the last one. */
  async setFormat(format: DataFormat): Promise<void> {
    await this.#updateMarker({ format });
  }

  async raiseFeatureLevel(featureLevel: number): Promise<void> {
    if (featureLevel > (this.#marker.featureLevel ?? 0)) await this.#updateMarker({ featureLevel });
  }

  /** Releases the directory for other processes. The end of the process does the same. */
  async release(): Promise<void> {
    for (const lock of this.#logLocks.values()) await lock.release();
    await this.#lock.release();
  }

  #updateMarker(change: Partial<DataMarker>): Promise<void> {
    this.#marker = { ...this.#marker, ...change };
    const write = (): Promise<void> =>
      inDataDir(this.path, () => writeMarker(this.path, this.#marker, true));
    this.#markerWritten = this.#markerWritten.then(write, write);
    return this.#markerWritten;
  }

  // Changes run one after the other, each from the result of the last: an interrupted start may
  // still be in `markStarted` while the next `boot` counts up, and no incarnation may be used
  // twice.
  #change(id: MemberId, alter: (before: Identity) => Identity): Promise<Identity> {
    const directory = memberDirectory(this.path, id);
    const change = (): Promise<Identity> =>
      inDataDir(directory, async () => {
        const identity = alter(await readIdentity(directory));
        await writeIdentity(directory, identity);
        return identity;
      });

    const changed = (this.#changes.get(id) ?? Promise.resolve()).then(change, change);
    this.#changes.set(id, changed);
    return changed;
  }
}

/** Whether two paths name the same directory. */
async function isSameDirectory(a: string, b: string): Promise<boolean> {
  const [one, other] = await Promise.all([a, b].map((each) => fs.realpath(each).catch(() => each)));
  return one === other;
}

interface LogPlacement {
  readonly identity: Identity;
  readonly lastIncarnation: number;
  readonly wanted: string | undefined;
}
