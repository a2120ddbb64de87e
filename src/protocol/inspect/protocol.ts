// The dashboard's own calls. They travel as JSON within the typed client's batches, and in gRPC
// messages between `quorlet ui` and a member.
//
// Keys are latin1 strings: one character for each byte. Optional fields can be missing, because
// the members of all releases must be understood.

import type { Interval } from "../../base/collections/rangeTree.ts";
import type { Transport } from "../../base/transport.ts";
import type { MemberReport } from "../agreementText.ts";
import type { DashboardAction } from "../faultActions.ts";
import type { MethodPath } from "../methods.ts";
import type { LoadRequest, MemberLoad } from "./loadReport.ts";
import type { Flight, Id, Link, RaftView, Routes, StorageView } from "./scene.ts";

export const inspectPath = (name: CallName | "Activity"): MethodPath => `/quorlet.Inspect/${name}`;

/** Interval of the messages in the stream "Activity". */
export const sampleMs = 200;

interface Calls {
  /** The only call that needs no user. */
  Hello(request: Nothing): Hello;
  List(request: ListRequest): Slice<KeyEntry, string>;
  Search(request: SearchRequest): Slice<KeyEntry, string>;
  /** Lists the newest change first. `from` is a revision, or 0 for the current one. */
  History(request: { key: string; from: number }): Slice<KeyRevision, number>;
  Leases(request: { from: number }): Slice<LeaseEntry, number>;
  /** Names of locks, elections and semaphores; they may repeat. */
  Queues(request: { from: number }): Slice<string, number>;
  Watchers(request: Nothing): WatcherList;
  /** Starts or prolongs the sampling of requests. The first response takes a second. */
  Load(request: LoadRequest): MemberLoad;
  Users(request: Nothing): UserList;
  Harm(request: Nothing): ActiveFaults;
  Order(request: DashboardAction): ActiveFaults;
}

type Nothing = Readonly<Record<string, never>>;
export type CallName = keyof Calls;
export type RequestOf<Name extends CallName> = Parameters<Calls[Name]>[0];
export type ResponseOf<Name extends CallName> = ReturnType<Calls[Name]>;

/** A part of a list. It may be empty although more follows, since each call has little time. */
export interface Slice<Item, Cursor> {
  readonly items: readonly Item[];
  /** The `from` of the next call, or undefined at the end. */
  readonly next: Cursor | undefined;
}

export interface Hello {
  readonly clusterId: string;
  /** Distinguishes clusters that were started with the same flags. */
  readonly historyId?: string | undefined;
  readonly id: Id;
  readonly mayWrite: boolean;
  /** Whether authentication is enabled, as far as this member knows. */
  readonly requiresLogin?: boolean;
  /** Whether all members run in one process, which can inject faults. */
  readonly hasFaults: boolean;
  readonly transport: Transport;
  /** Set by `quorlet ui`, which has a WebSocket for each member at `members/ID/ws`. */
  readonly isProxy?: boolean;
}

/** What a member did since its last sample. */
export interface ActivitySample {
  readonly raft: RaftView;
  /** The leader in `raft.term`; "0" if the member knows none. */
  readonly leader?: Id;
  /** Time since this member became the leader. A duration is correct even if clocks differ. */
  readonly leaderForMs?: number | undefined;

  readonly storage?: StorageView;
  readonly routes: Routes;
  readonly revision: number;
  /** The members of the cluster. Released dashboards read this field by its name. */
  readonly roster: readonly MemberDirectoryEntry[];
  readonly historyId?: string | undefined;

  /** The clients that were delayed or rejected. Only root sees them. */
  readonly slowedClients?: readonly { readonly client: string; readonly reason: string }[];
  readonly alarms: readonly string[];
  /** The members that have raised the alarm NOSPACE. */
  readonly noSpaceRaisers?: readonly Id[];
  /** The members that the alarm CORRUPT names. It names "0" if no majority has equal data. */
  readonly corruptMembers?: readonly Id[];
  readonly agreement?: Pick<MemberReport, "isIsolated" | "differences" | "conflict">;

  readonly flights: readonly Flight[];
  readonly work: Work;
  /** A sample of the newest changes whose keys the user may read. */
  readonly changes: readonly KeyChange[];
  /** Whether the user may do everything. */
  readonly isRoot: boolean;
}

export interface MemberDirectoryEntry {
  readonly id: Id;
  readonly name: string;
  readonly clientUrls: readonly string[];
  readonly isLearner?: boolean;
}

/** The sum and the number of observed values, from which their mean is computed. */
export interface Sum {
  readonly total: number;
  readonly count: number;
}

export interface Work {
  /** The clients' writes of keys and leases that were applied and not rejected. */
  readonly writes: number;
  readonly batchCommands: Sum;
  /** The time from closing a batch to responding to its callers. */
  readonly latencyMs: Sum;
  readonly syncMs: Sum;
}

export interface KeyChange {
  readonly key: string;
  readonly revision: number;
  readonly isDeleted: boolean;
}

export interface ListRequest {
  readonly prefix: string;
  /** The text that ends a folder's name, or "" for a list without folders. */
  readonly separator: string;
  readonly from: string;
  /** Whether to include deleted keys whose history is not compacted. */
  readonly withDeleted: boolean;
}

export interface SearchRequest {
  readonly text: string;
  /** A key whose name contains one of these matches too. */
  readonly otherTexts?: readonly string[];
  readonly inValues: boolean;
  readonly from: string;
  /** Examines only the key `from`. */
  readonly isSingleKey?: boolean;
  readonly withDeleted: boolean;
}

export type KeyEntry =
  | { readonly kind: "key" | "deleted"; readonly key: string }
  /** `key` ends with the separator. */
  | { readonly kind: "folder"; readonly key: string; readonly count: number };

export interface KeyRevision {
  readonly revision: number;
  /** The key's version, or 0 for a deletion. */
  readonly version: number;
  /** A revision that shows this version and is not compacted. */
  readonly readAt: number;
  /** When it was written, in Unix milliseconds; undefined if that is unknown. */
  readonly timeMs: number | undefined;
}

export interface LeaseEntry {
  /** The lease ID in decimal. */
  readonly id: string;
  readonly ttlSec: number;
  readonly keyCount: number;
  /** The lease's keys, or some of them if there are many. */
  readonly keys: readonly string[];
}

export interface WatcherList {
  readonly watchers: readonly WatcherEntry[];
  /** Whether a backup watches this member, listed or not. */
  readonly hasBackup: boolean;
  /** Whether a backup reports that it is far behind. */
  readonly isBackupBehind: boolean;
  readonly isComplete: boolean;
}

export interface WatcherEntry {
  readonly keys: Interval;
  /** The client's address, which only root sees. */
  readonly address: string | undefined;
  readonly isBehind: boolean;
}

export interface UserList {
  readonly isEnabled: boolean;
  readonly users: readonly { readonly name: string; readonly roles: readonly string[] }[];
  readonly roles: readonly { readonly name: string; readonly grants: readonly Grant[] }[];
}

export interface Grant {
  readonly keys: Interval;
  readonly mayRead: boolean;
  readonly mayWrite: boolean;
}

/** The faults in force. */
export interface ActiveFaults {
  readonly down: readonly Id[];
  readonly paused: readonly Id[];
  /** The member list, so that `quorlet fault` can select members without a quorum. */
  readonly members?: readonly {
    readonly id: Id;
    readonly name: string;
    readonly endpoint: string;
    readonly isLeader: boolean;
  }[];
  readonly proxies?: readonly { readonly name: string; readonly endpoints: readonly string[] }[];
  /** One line of text per fault. */
  readonly descriptions?: readonly string[];
  readonly cuts: readonly Link[];
}
