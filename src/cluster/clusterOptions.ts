// What a program says about a cluster, and what it sees of its members.
import type { RequestLimits } from "../base/requestLimits.ts";
import type { LogFormat, LogLevel } from "../base/system.ts";
import { type UiMode, uiModes } from "../base/uiMode.ts";
import type { MemberTiming } from "../member/events.ts";
import type { ChangePolicy } from "../member/membership/changeRequest.ts";
import type { AutoCompaction } from "../member/store/autoCompactor.ts";
import type { QuotaSettings } from "../member/store/quota.ts";
import type { AuthSettings } from "../server/host/authSettings.ts";
import { type StoreEngine, storeEngineOf, storeEngines } from "../storage/engineNames.ts";
import type { ClusterTls } from "./clusterTls.ts";
import type { MemberState } from "./memberState.ts";

export interface ClusterOptions {
  /** Number of Raft members, at least 1. Default 3. */
  readonly members?: number;
  /** Folder for the data, created if missing. Without it, everything stays in memory. */
  readonly dataDir?: string;
  /**
   * Folder for the logs, on a faster disk; each member gets a folder in it. Default: logs stay
   * where they are.
   */
  readonly walDir?: string;
  /** Client ports, one per member; 0 or missing: any free port. */
  readonly clientPorts?: readonly number[];
  /** Address to listen on. Default 127.0.0.1. */
  readonly host?: string;
  /** Origins whose web pages may connect, as in `["https://app.example"]`; "*": all. Default: the members' own. */
  readonly cors?: readonly string[];
  /**
   * TLS for clients, with a certificate that is created at the start (see `ca`) or one from files.
   */
  readonly tls?: "self-signed" | ClusterTls;
  /** The live page under /ui/ of each member; "write" allows edits and faults. Default "off". */
  readonly ui?: UiMode;
  readonly timing?: MemberTiming;
  /**
   * When to refuse membership changes, and whether learners must have caught up before promotion.
   * Defaults are etcd's.
   */
  readonly changePolicy?: Partial<ChangePolicy>;
  /**
   * Leaders answer reads under their lease (docs/decisions/0014 says when that is safe). Default
   * false.
   */
  readonly leaseReads?: boolean;
  /**
   * Lets each member spend some seconds of idle CPU after its start, so that its first calls are
   * quicker. Default: false.
   */
  readonly warmUp?: boolean;
  /**
   * Package that opens the stores in `dataDir`; stores of another one are converted. Default
   * "auto".
   */
  readonly storeEngine?: StoreEngine;
  /**
   * Compacts history automatically: what is older than a time, or all but a number of revisions.
   * Default: off.
   */
  readonly autoCompaction?: AutoCompaction;
  /** Size limit of each store in bytes; writes beyond it are refused. Default: none. */
  readonly quota?: QuotaSettings;
  /** Limits for requests. Defaults are etcd's. */
  readonly requests?: Partial<RequestLimits>;
  /** How users log in. Defaults are etcd's. */
  readonly auth?: AuthSettings;
  /** Interval of progress messages to an idle watcher. Default 10 minutes. */
  readonly watchProgressMs?: number;
  /**
   * Entries that a log may hold beyond `catchUpEntries` before it is compacted. Default 100,000.
   */
  readonly snapshotEntries?: number;
  /**
   * Entries that always stay in the log, for members that lag; a member that lags more gets a
   * snapshot. Default 10,000.
   */
  readonly catchUpEntries?: number;
  /** Level of the log on stderr. Default "silent". */
  readonly logLevel?: LogLevel;
  /** Default "json"; "text" is easier to read for people. */
  readonly logFormat?: LogFormat;
  /** Receives the lines of the log instead of stderr. */
  readonly onLog?: (line: string) => void;
  /** Called when a member goes down, serves again or fails permanently. */
  readonly onMember?: (event: MemberNotice) => void;
  /** Called regularly while the start takes long, with a line about its progress. */
  readonly onWaiting?: (awaited: string) => void;
  /** Abort it to cancel the start of the cluster. */
  readonly signal?: AbortSignal;
}

export interface MemberNotice {
  readonly name: string;
  readonly kind: "down" | "serving" | "failed" | "removed";
  /** The reason for being down: one line or a stack. */
  readonly why: string;
}

/** One member, for the owner of the cluster. */
export interface MemberHandle {
  readonly name: string;
  readonly id: bigint;
  /** host:port for clients. */
  readonly endpoint: string;
  readonly state: MemberState;
  readonly role: "leader" | "follower";
  /** Crashes its thread, which writes nothing more. The member stays down until `restart`. */
  kill(): Promise<void>;
  /** Starts the member again; resolves when it serves. */
  restart(): Promise<void>;
}

/** @throws {RangeError} for an option that cannot be meant. */
export function checkOptions(options: ClusterOptions): void {
  const { members = 1, storeEngine = "auto" } = options;
  if (!Number.isInteger(members) || members < 1) {
    throw new RangeError(`a cluster has at least 1 member, not ${members}`);
  }
  if (storeEngineOf(storeEngine) === undefined) {
    throw new RangeError(`storeEngine is one of ${storeEngines.join(", ")}, not ${storeEngine}`);
  }
  if (!uiModes.includes(options.ui ?? "off")) {
    throw new RangeError(`ui is one of ${uiModes.join(", ")}, not ${options.ui}`);
  }
  for (const name of ["dataDir", "walDir"] as const) {
    if (options[name] === "") throw new RangeError(`${name} names no folder: it is empty`);
  }
  if (options.walDir !== undefined && options.dataDir === undefined) {
    throw new RangeError("walDir is for the logs of a dataDir");
  }
}
