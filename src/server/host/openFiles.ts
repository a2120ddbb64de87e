// Divides the file descriptors of the process, `ulimit -n`, among storage, peers, health checks and
// clients. Clients get what remains: a member that cannot open the next file of its log stops,
// while a rejected client tries again.

import { StartError } from "../../base/startError.ts";
import { openFilesMax } from "../../base/system.ts";

/** No process or member can start with fewer files. */
const filesOfProcessMin = 22;
const filesOfMemberMin = 10;

/** What each member reserves in addition. With a low limit, all shares shrink in proportion. */
const shares = {
  /** Log segments, stores, downloads, listening sockets and helper threads. */
  storage: 48,
  outgoingPeers: 24,
  incomingPeers: 64,
  metrics: 16,
};
/**
 * With at least this limit, the shares for incoming connections are `ampleFactor` times as large.
 */
const ampleFiles = 8_192;
const ampleFactor = 4;

/** The listeners of a member, besides those for clients. */
export interface OtherListeners {
  readonly hasPeerPort: boolean;
  readonly hasMetricsPort: boolean;
}

export interface FileShares {
  /** Incoming connections of one member. */
  readonly peers: number;
  readonly metrics: number;
  /** Client connections of all members together. */
  readonly clients: number;
}

const filesMin = (members: number): number => filesOfProcessMin + members * filesOfMemberMin;

/**
 * @param usesLoopback whether each member has a peer port, and two sockets to each other member.
 * @throws {StartError} if the limit is too low to start this many members.
 */
export function checkOpenFiles(
  members: number,
  filesMax = openFilesMax(),
  usesLoopback = false,
): void {
  const needed = filesMin(members) + (usesLoopback ? members * (2 * members - 1) : 0);
  if (filesMax >= needed) return;
  throw new StartError(
    `this process may open ${filesMax} files and needs ${needed}, with one more for each client: raise ulimit -n`,
  );
}

/** Clients get at least half of the files beyond the minimum. */
export function divideFiles(filesMax: number, members: number, has: OtherListeners): FileShares {
  const factor = filesMax >= ampleFiles ? ampleFactor : 1;
  const peers = has.hasPeerPort ? factor * shares.incomingPeers : 0;
  const metrics = has.hasMetricsPort ? factor * shares.metrics : 0;
  const own = shares.storage + (has.hasPeerPort ? shares.outgoingPeers : 0);
  const wanted = members * (own + peers + metrics);

  const spare = Math.max(0, filesMax - filesMin(members));
  const reserved = Math.min(wanted, Math.floor(spare / 2));
  return {
    peers: Math.ceil((peers * reserved) / wanted),
    metrics: Math.ceil((metrics * reserved) / wanted),
    clients: spare - reserved,
  };
}

/** Counters in shared memory, from which member threads compute their shares. */
export interface FileCounters {
  readonly filesMax: number;
  /** Member threads of all clusters in the process. */
  readonly members: Int32Array;
  /** The client connections of all those threads. */
  readonly clients: Int32Array;
  /** The client connections of one thread. */
  readonly ownClients: Int32Array;
}

const newCounter = (): Int32Array => new Int32Array(new SharedArrayBuffer(4));
let processTotal: Pick<FileCounters, "members" | "clients"> | undefined;

/** Counts a member thread that is about to start. Called by the thread that starts it. */
export function reserveFiles(filesMax = openFilesMax()): FileCounters {
  processTotal ??= { members: newCounter(), clients: newCounter() };
  Atomics.add(processTotal.members, 0, 1);
  return { ...processTotal, filesMax, ownClients: newCounter() };
}

/** Releases the share of a thread that has exited, possibly without closing its connections. */
export function releaseFiles({ members, clients, ownClients }: FileCounters): void {
  Atomics.sub(members, 0, 1);
  Atomics.sub(clients, 0, Atomics.exchange(ownClients, 0, 0));
}

/** One member's view of the file descriptors of the process. */
export class FileBudget {
  readonly #counters: FileCounters;
  readonly #listeners: OtherListeners;

  constructor(counters: FileCounters, listeners: OtherListeners) {
    this.#counters = counters;
    this.#listeners = listeners;
  }

  /** The shares change when member threads start and exit. */
  get shares(): FileShares {
    const { filesMax, members } = this.#counters;
    return divideFiles(filesMax, Atomics.load(members, 0), this.#listeners);
  }

  /** Counts a client connection. @returns false, without counting, if the share is used up. */
  take(): boolean {
    Atomics.add(this.#counters.ownClients, 0, 1);
    if (Atomics.add(this.#counters.clients, 0, 1) < this.shares.clients) return true;
    this.give();
    return false;
  }

  give(): void {
    Atomics.sub(this.#counters.ownClients, 0, 1);
    Atomics.sub(this.#counters.clients, 0, 1);
  }
}
