// A scripted member, and calls that record their responses.

import type { UnaryCall } from "../../src/api/call.ts";
import { LeaseId, LogIndex, MemberId, Revision, Term } from "../../src/base/brand.ts";
import type { EtcdError } from "../../src/base/errors.ts";
import type { Feature } from "../../src/base/features.ts";
import { fullMemoryLimits } from "../../src/base/memory/memoryLimits.ts";
import type { LeaseRequests } from "../../src/member/leases/leaseRequests.ts";
import type { ChangeRequest } from "../../src/member/membership/changeRequest.ts";
import type { MemberInfo } from "../../src/member/membership/memberInfo.ts";
import type {
  Completion,
  ConfigView,
  KeySpaceHash,
  MemberService,
  MemberStatus,
  ProposalCompletion,
  ReadCompletion,
  ReadTimes,
  RequestDetails,
  StateReader,
} from "../../src/member/service.ts";
import type { DownloadRequests } from "../../src/member/snapshots/downloadRequests.ts";
import type { Watches } from "../../src/member/watches.ts";
import type { Fence } from "../../src/protocol/ordering/fence.ts";
import type { RangeRequest, TxnRequest } from "../../src/protocol/proto/kv.ts";
import type { AlarmRecord } from "../../src/state/apply/alarms.ts";
import type { CommandKind } from "../../src/state/apply/command.ts";
import type { RangeOutcome, TxnOutcome } from "../../src/state/apply/outcome.ts";
import { RequestCounters } from "../../src/state/apply/requestCounters.ts";
import type { TimeLookup } from "../../src/state/apply/revisionTimes.ts";
import { Access, anonymous } from "../../src/state/auth/access.ts";
import { AuthState } from "../../src/state/auth/authState.ts";
import type { Store } from "../../src/state/mvcc/store.ts";
import { hasLongCompares } from "../../src/state/read/longCompares.ts";
import { beginRange, type LongRange } from "../../src/state/read/longRange.ts";
import { beginTxn, type LongTxn } from "../../src/state/read/longTxn.ts";
import { range } from "../../src/state/read/range.ts";
import { defaultReadBounds } from "../../src/state/read/readBounds.ts";
import type { IncrementalRead } from "../../src/state/read/readTask.ts";

export interface Proposed {
  readonly kind: CommandKind;
  readonly body: Buffer;
  readonly completion: ProposalCompletion;
}

/** Collects what is asked of it; the test completes it by hand. */
export class FakeMember implements MemberService {
  isIsolated = false;
  isStateUnreliable = false;
  hasHadLeader = true;
  readonly limits = fullMemoryLimits;
  readonly clusterId = 0xf000_0000_0000_0001n;
  readonly id = MemberId(0x8000_0000_0000_0002n);
  term = Term(7);
  leader = MemberId(3n);

  readonly config: ConfigView = {
    replicated: {
      version: 0,
      settings: new Map(),
      values: {
        retention: undefined,
        retentionMin: undefined,
        storageQuota: undefined,
        userLimits: new Map(),
      },
      quotas: () => [],
    },
    overrides: [],
    history: () => ({ historyRevisions: 0, historyMs: 0, earlyCompactions: 0 }),
    shortages: () => [],
    whenCounted: (done) => done(),
  };

  readonly proposed: Proposed[] = [];
  readonly reads: ReadCompletion[] = [];
  readonly longReads: ReadCompletion[] = [];
  readonly hashes: { readonly revision: number; readonly completion: Completion<KeySpaceHash> }[] =
    [];
  readonly compactions: (() => void)[] = [];
  readonly defragments: Completion<void>[] = [];
  readonly ranges: RangeRequest[] = [];
  readonly txns: TxnRequest[] = [];
  readonly changes: {
    readonly request: ChangeRequest;
    readonly completion: Completion<readonly MemberInfo[]>;
  }[] = [];
  readonly transfers: { readonly to: MemberId; readonly completion: Completion<void> }[] = [];
  list: readonly MemberInfo[] = [];
  raised: readonly AlarmRecord[] = [];
  isLearner = false;
  get rejectsClients(): boolean {
    return this.isLearner;
  }

  /** What the next read gives, or throws. */
  rangeResult: () => RangeOutcome = () => emptyRange;
  /** Where ranges are read, if a test gives one. */
  store: Store | undefined;
  txnResult: () => TxnOutcome = () => emptyTxn;
  readonly #state = new FakeState(this);

  /** The clock's time, and the reported slow reads. */
  clockMs = 0;
  readonly slowReads: (RequestDetails & { readonly tookMs: number })[] = [];
  readonly times: ReadTimes = {
    nowMs: () => this.clockMs,
    slowMsMin: 100,
    requests: new RequestCounters(),
    logSlow: (tookMs, facts) => void this.slowReads.push({ tookMs, ...facts() }),
  };

  /** A test that watches gives it a hub. */
  watches: Watches = {
    open: () => {
      throw new Error("this member has no hub");
    },
  };
  /** A test of leases gives it some. */
  leases: LeaseRequests = {
    ttlSecMin: 2,
    pickId: () => LeaseId(77n),
    renew: () => noLeases(),
    timeToLive: () => noLeases(),
    exists: () => true,
    hasManyKeys: () => false,
    list: () => noLeases(),
    longList: () => undefined,
  };
  /** A test of snapshots gives it some. */
  downloads: DownloadRequests = {
    open: () => {
      throw new Error("this member has no snapshots");
    },
  };
  readonly leaderWaiters = new Set<() => void>();
  /** No users, and authentication is disabled. */
  readonly auth = new AuthState();
  readonly access = new Access(
    () => this.auth,
    anonymous,
    () => true,
  );

  timeOf(): undefined {}

  lookUpTime(): TimeLookup {
    return { kind: "future" };
  }

  readonly txnObservers: MemberService["txnObservers"] = new Set();

  as(): MemberService {
    return this;
  }

  onLeaderLost(onLost: () => void): () => void {
    this.leaderWaiters.add(onLost);
    return () => void this.leaderWaiters.delete(onLost);
  }

  get state(): FakeState {
    return this.#state;
  }

  propose(kind: CommandKind, body: Uint8Array, completion: ProposalCompletion): void {
    this.proposed.push({ kind, body: Buffer.from(body), completion });
  }

  hasFeature(): boolean {
    return true;
  }

  useFeature(_feature: Feature, completion: Completion<void>): void {
    completion.onResult();
  }

  fence(_fence: Fence, completion: Completion<void>): void {
    completion.onResult();
  }

  readIndex(completion: ReadCompletion): void {
    this.reads.push(completion);
  }

  continueRead(completion: ReadCompletion): void {
    this.longReads.push(completion);
  }

  hashKv(revision: number, completion: Completion<KeySpaceHash>): void {
    this.hashes.push({ revision, completion });
  }

  defragment(completion: Completion<void>): void {
    this.defragments.push(completion);
  }

  lineage(): readonly string[] {
    return ["00000000000000a1"];
  }

  keepStoreCurrent(): void {}

  compactionSettled(_revision: number, done: () => void): void {
    this.compactions.push(done);
  }

  status(): MemberStatus {
    return {
      id: this.id,
      role: "follower",
      term: this.term,
      leader: this.leader,
      commit: LogIndex(41),
      applied: LogIndex(40),
      revision: this.state.revision,
      historyId: undefined,
      isInUse: true,
      dbSizeBytes: 4096,
      dbSizeInUseBytes: 1024,
      isLearner: this.isLearner,
      dbQuotaBytes: 0,
      isRepairing: false,
    };
  }

  downgradeTarget(): string | undefined {
    return undefined;
  }

  alarms(): readonly AlarmRecord[] {
    return this.raised;
  }

  members(): readonly MemberInfo[] {
    return this.list;
  }

  changeMembership(request: ChangeRequest, completion: Completion<readonly MemberInfo[]>): void {
    this.changes.push({ request, completion });
  }

  transferLeadership(to: MemberId, completion: Completion<void>): void {
    this.transfers.push({ to, completion });
  }
}

const noLeases = (): never => {
  throw new Error("this member has no leases");
};

class FakeState implements StateReader {
  revision = Revision(9);
  readonly #member: FakeMember;

  constructor(member: FakeMember) {
    this.#member = member;
  }

  range(request: RangeRequest): RangeOutcome {
    this.#member.ranges.push(request);
    const { store } = this.#member;
    return store === undefined ? this.#member.rangeResult() : range(store, request);
  }

  beginRange(request: RangeRequest, bytesMax: number): RangeOutcome | LongRange {
    const { store } = this.#member;
    return store === undefined ? this.range(request) : beginRange(store, request, { bytesMax });
  }

  hasLongCompares(request: TxnRequest): boolean {
    const { store } = this.#member;
    return store !== undefined && hasLongCompares(store, request, defaultReadBounds);
  }

  beginTxn(request: TxnRequest, bytesMax: number): TxnOutcome | LongTxn {
    this.#member.txns.push(request);
    const { store } = this.#member;
    return store === undefined ? this.#member.txnResult() : beginTxn(store, request, { bytesMax });
  }

  step<T>(read: IncrementalRead<T>): T {
    const { store } = this.#member;
    if (store === undefined) throw new Error("an incremental read needs a store");
    return read.step(store, defaultReadBounds.step);
  }
}

export const emptyRange: RangeOutcome = {
  kind: "range",
  revision: Revision(9),
  rows: [],
  more: false,
  count: 0,
};

export const emptyTxn: TxnOutcome = {
  kind: "txn",
  revision: Revision(9),
  succeeded: true,
  results: [],
};

export class FakeCall implements UnaryCall {
  /** Reads that wait for buffer space. */
  readonly capacityWaiters: { onCapacity(): void }[] = [];
  hasSpace = true;
  responseBytesMax = Number.POSITIVE_INFINITY;
  cancelled = false;
  #onCancel: (() => void) | undefined;
  readonly headers: Readonly<Record<string, string>>;
  /** Responses and rejections, in order; a method must give exactly one. */
  readonly responses: (Buffer | EtcdError)[] = [];
  /** Of a response in parts: the longest. */
  partBytesMax = 0;

  constructor(headers: Readonly<Record<string, string>> = {}) {
    this.headers = headers;
  }

  metadata(name: string): string | undefined {
    return this.headers[name];
  }

  onCancel(listener: () => void): void {
    if (!this.cancelled) this.#onCancel = listener;
  }

  cancel(): void {
    this.cancelled = true;
    this.#onCancel?.();
  }

  mustWait(_bytes: number, read: { onCapacity(): void }): boolean {
    if (!this.hasSpace) this.capacityWaiters.push(read);
    return !this.hasSpace;
  }

  respond(message: Uint8Array): void {
    this.responses.push(Buffer.from(message));
  }

  respondInParts(parts: readonly Uint8Array[]): void {
    this.partBytesMax = Math.max(...parts.map((part) => part.length));
    this.respond(Buffer.concat(parts));
  }

  fail(error: EtcdError): void {
    this.responses.push(error);
  }
}
