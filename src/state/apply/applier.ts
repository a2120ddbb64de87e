// The state machine: committed entries go in, outcomes come out. All state follows from the log
// alone, so members that applied the same entries have the same state. A snapshot of the whole
// state may replace it.

import { assert } from "../../base/assert.ts";
import type { LogIndex, MemberId, Revision, Term } from "../../base/brand.ts";
import { latin1Of } from "../../base/bytes.ts";
import {
  EtcdError,
  errCompacted,
  errCorrupt,
  errLeaseNotFound,
  errMalformed,
  errMemberNotFound,
  errUnknownAlarm,
} from "../../base/errors.ts";
import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeTxnRequest,
} from "../../protocol/proto/decodeRequests.ts";
import type {
  CompactionRequest,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from "../../protocol/proto/kv.ts";
import type { LeaseGrantRequest, LeaseIdRequest } from "../../protocol/proto/lease.ts";
import { decodeLeaseGrantRequest, decodeLeaseIdRequest } from "../../protocol/proto/leaseCodec.ts";
import {
  AlarmAction,
  type AlarmRequest,
  type DowngradeRequest,
  decodeAlarmRequest,
  decodeDowngradeRequest,
  isKnownAlarm,
} from "../../protocol/proto/maintenanceCodec.ts";
import { PlainPut } from "../../protocol/proto/plainPut.ts";
import { Malformed, viewOf } from "../../protocol/proto/reader.ts";
import { sendBytesMax } from "../../protocol/proto/writer.ts";
import { timestampOf } from "../../raft/timestamp.ts";
import { type Entry, EntryKind, type Membership } from "../../raft/types.ts";
import { type Engine, type EngineBatch, Table } from "../../storage/engine.ts";
import { AuthState } from "../auth/authState.ts";
import { decodeAuthChange } from "../auth/changes.ts";
import { ClusterConfig } from "../config/clusterConfig.ts";
import { plainPutRejection, quotaRejection } from "../config/quotaChecks.ts";
import { Lessor } from "../lease/lessor.ts";
import type { RangeQuery } from "../mvcc/queries/rangeQuery.ts";
import { ReadBudget } from "../mvcc/queries/readBudget.ts";
import type { RangesToRead } from "../mvcc/queries/readView.ts";
import { Store, type StoreOptions } from "../mvcc/store.ts";
import { hasLongCompares } from "../read/longCompares.ts";
import { beginRange, type LongRange } from "../read/longRange.ts";
import { beginTxn, type LongTxn } from "../read/longTxn.ts";
import { range } from "../read/range.ts";
import { defaultReadBounds, type ReadBounds } from "../read/readBounds.ts";
import type { IncrementalRead } from "../read/readTask.ts";
import { Alarms } from "./alarms.ts";
import { AppliedTerms } from "./appliedTerms.ts";
import { ApplyCounters } from "./applyCounters.ts";
import { bodyOfAuthenticated } from "./authenticatedCommand.ts";
import { ClientWrites } from "./clientWrites.ts";
import { type BatchOrigin, batchOrigin, CommandKind, forEachCommand } from "./command.ts";
import { Downgrade } from "./downgrade.ts";
import { type Command, firstRejection, type Gate, type Gates, orderedGates } from "./gates.ts";
import { type Checkpoints, decodeCheckpoints, decodeExpiry, type Expiry } from "./leaseCommands.ts";
import { checkpoint, expire, grant, grantRejection, revoke } from "./leases.ts";
import { type ChangeContext, decodeAttributes } from "./memberRecord.ts";
import { Members, type StageRow } from "./members.ts";
import {
  historyIdsAmong,
  isHistoryId,
  isRenewedHistoryId,
  type RecoveryMethod,
} from "./originRecords/historyId.ts";
import { Origins } from "./origins.ts";
import type { Outcome, RangeOutcome, TxnOutcome } from "./outcome.ts";
import { PermissionGate } from "./permissionGate.ts";
import {
  checkRestore,
  decodeRestoreCompletion,
  isConverted,
  loadRestoredState,
  type RestoreCompletion,
  type RestoredState,
} from "./restoredState.ts";
import { RevisionTimes } from "./revisionTimes.ts";
import type { ApplyTimes } from "./slowCommand.ts";
import { txn } from "./txn.ts";
import {
  deleteRange,
  keyRejection,
  leaseRejection,
  put,
  putPlain,
  putWithPrevious,
} from "./writes.ts";

export interface ApplierOptions extends StoreOptions {
  /** A lessor that has already loaded all leases of the engine. */
  readonly lessor?: Lessor;
  readonly gates?: Gates;
  readonly counters?: ApplyCounters;
  /** Measures commands, except plain puts, which cannot be slow individually. */
  readonly times?: ApplyTimes;
  readonly readBounds?: ReadBounds | undefined;
  /** The observers are called after each txn that has changed keys. */
  readonly txnObservers?: Iterable<{ onTxn(request: TxnRequest, revision: number): void }>;
}

export class Applier {
  /** The key space. Others read it and listen to its changes; only the applier writes to it. */
  readonly store: Store;
  /** The table of members and their attributes. */
  readonly members: Members;
  /** The table of leases; only the applier changes it. */
  readonly lessor: Lessor;
  readonly alarms: Alarms;
  /** Users and roles. */
  readonly auth: AuthState;
  /** Settings, and the quotas of prefixes. */
  readonly config: ClusterConfig;
  readonly revisionTimes: RevisionTimes;
  readonly terms: AppliedTerms;
  /** The state to which the cluster was restored, if it was. */
  readonly restored: RestoredState | undefined;

  #historyIds: readonly string[];
  readonly #clientWrites: ClientWrites;
  readonly #permission: PermissionGate;
  readonly #downgrade: Downgrade;
  readonly #origins: Origins;
  readonly #txnObservers: NonNullable<ApplierOptions["txnObservers"]>;
  readonly #ownGates: Gates;
  /** The gates that commands must pass now. Usually there are none. */
  #gates: readonly Gate[] = [];
  /**
   * Which check applies to a plain put. A permission check needs only its key, whereas the other gates need the whole request.
   */
  #plainPutCheck: "none" | "permission" | "all" = "none";
  readonly #counters: ApplyCounters;
  readonly #times: ApplyTimes | undefined;
  readonly #readBounds: ReadBounds;
  readonly #readBudget: ReadBudget;
  readonly #plainPut = new PlainPut();
  #applied: LogIndex;
  #appliedTerm: Term;

  readonly #stageRow: StageRow = (table, key, value) => this.store.stage(table, key, value);

  private constructor(engine: Engine, options: ApplierOptions) {
    // Load leases first, since the store attaches keys to them.
    this.lessor = options.lessor ?? Lessor.load(engine);
    this.store = Store.open(engine, { leases: this.lessor, ...options });
    this.members = Members.load(engine);
    this.alarms = Alarms.load(engine);
    this.auth = AuthState.load(engine);
    this.config = new ClusterConfig(engine, this.store);
    this.revisionTimes = new RevisionTimes(engine, this.store);
    this.terms = new AppliedTerms(engine, this.store.savedApplied);
    this.restored = loadRestoredState(engine);
    this.#clientWrites = new ClientWrites(engine, this.restored, this.#stageRow);

    this.#downgrade = Downgrade.load(engine);
    this.#origins = Origins.load(engine, "origin");
    this.#historyIds = historyIdsAmong(this.#origins.all());
    this.#permission = new PermissionGate(this.auth, this.lessor);

    this.#counters = options.counters ?? new ApplyCounters();
    this.#times = options.times;
    this.#readBounds = options.readBounds ?? defaultReadBounds;
    this.#readBudget = new ReadBudget(this.#readBounds);
    this.#txnObservers = options.txnObservers ?? [];
    this.#ownGates = options.gates ?? {};
    this.#renewGates();

    this.#applied = this.store.savedApplied.index;
    this.#appliedTerm = this.store.savedApplied.term;
  }

  /** Index of the last entry whose changes are visible, and its term. */
  get applied(): LogIndex {
    return this.#applied;
  }

  get appliedTerm(): Term {
    return this.#appliedTerm;
  }

  /** Loads the state of the engine's last batch. */
  static open(engine: Engine, options: ApplierOptions = {}): Applier {
    return new Applier(engine, options);
  }

  /** The last applied batch of every origin, including the records in originRecords/. */
  lastBatches(): Iterable<BatchOrigin> {
    return this.#origins.all();
  }

  /** The last applied batch of this member. */
  lastBatchOf(member: MemberId): BatchOrigin | undefined {
    return this.#origins.last(member);
  }

  /** The ID in force, or undefined until its entry is applied; see historyId.ts. */
  get historyId(): string | undefined {
    return this.#historyIds[0];
  }

  /** The ID in force, followed by those that it has replaced. */
  get historyIds(): readonly string[] {
    return this.#historyIds;
  }

  /** How the current history began; undefined if it began with an empty cluster. */
  get recoveryMethod(): RecoveryMethod | undefined {
    if ([...this.#origins.all()].some(isRenewedHistoryId)) return "force-new-cluster";
    return this.restored === undefined ? undefined : "restore";
  }

  /**
   * Whether clients have written since the cluster was created, imported, restored or converted.
   */
  get hasClientWrites(): boolean {
    // The revision of a converted member rises with etcd's entries, which precede the history ID.
    if (isConverted(this.restored) && this.historyId === undefined) return false;
    return this.#clientWrites.existAt(this.revision);
  }

  get revision(): Revision {
    return this.store.revision;
  }

  /** Applied bytes that the engine does not have yet. */
  get unflushedBytes(): number {
    return this.store.pendingBytes;
  }

  /** Number of rows that the next batch would write or delete. */
  get unflushedRows(): number {
    return this.store.waitingRows;
  }

  /** Whether the engine contains only a part of the latest changes. */
  get isPartlyWritten(): boolean {
    return this.store.isPartlyWritten;
  }

  /** @throws {EtcdError} for a compacted or future revision. */
  range(request: RangeRequest): RangeOutcome {
    return range(this.store, request);
  }

  /**
   * Returns the response, or an object for reading it in steps.
   * @throws {EtcdError} as `range`, and for a response above `bytesMax`.
   */
  beginRange(request: RangeRequest, bytesMax: number): RangeOutcome | LongRange {
    return beginRange(this.store, request, { bytesMax, bounds: this.#readBounds });
  }

  /** Like `beginRange`, for a txn that only reads. */
  beginTxn(request: TxnRequest, bytesMax = sendBytesMax): TxnOutcome | LongTxn {
    return beginTxn(this.store, request, { bytesMax, bounds: this.#readBounds });
  }

  wantRows(read: RangesToRead, isAllowed?: (range: RangeQuery) => boolean): boolean {
    return this.store.read.wantRows(read, isAllowed);
  }

  hasLongCompares(request: TxnRequest): boolean {
    return hasLongCompares(this.store, request, this.#readBounds);
  }

  step<T>(read: IncrementalRead<T>): T {
    return read.step(this.store, this.#readBounds.step);
  }

  /**
   * Applies the next entry; ignores one at or below `applied`.
   *
   * @returns one outcome per command if `needsOutcome`. Undefined otherwise, and if the batch was
   *   skipped because a newer one of the same origin was already applied.
   */
  apply(entry: Entry, needsOutcome: boolean): readonly Outcome[] | undefined {
    if (!this.#advance(entry) || entry.kind !== EntryKind.normal) return undefined;
    const origin = batchOrigin(entry.data);
    if (!this.#origins.advance(origin)) return undefined;

    const outcomes: Outcome[] = [];
    const { data } = entry;
    if (needsOutcome) this.#readBudget.beginBatch();
    forEachCommand(data, (kind, from, to) => {
      const outcome =
        kind === CommandKind.authenticated
          ? this.#runAuthenticated(data, from, to, needsOutcome)
          : this.#run(kind, data, from, to, needsOutcome);
      if (outcome !== undefined && needsOutcome) outcomes.push(outcome);
    });

    if (isHistoryId(origin)) this.#onHistoryId();
    return needsOutcome ? outcomes : undefined;
  }

  #onHistoryId(): void {
    if (this.historyId === undefined && isConverted(this.restored)) {
      this.#clientWrites.onOpened(this.revision);
    }
    this.#historyIds = historyIdsAmong(this.#origins.all());
  }

  #runAuthenticated(
    data: Uint8Array,
    from: number,
    to: number,
    needsOutcome: boolean,
  ): Outcome | undefined {
    const bodyFrom = bodyOfAuthenticated(data, from);
    this.#permission.enter(data, from, bodyFrom);
    const outcome = this.#run(data[from] as CommandKind, data, bodyFrom, to, needsOutcome);
    this.#permission.leave();
    return outcome;
  }

  #run(
    kind: CommandKind,
    data: Uint8Array,
    from: number,
    to: number,
    needsOutcome: boolean,
  ): Outcome | undefined {
    if (
      kind === CommandKind.put &&
      this.#plainPutCheck !== "all" &&
      this.#plainPut.read(data, from, to)
    ) {
      const outcome = this.#putPlain(needsOutcome);
      this.#counters.note(kind, outcome, 0);
      return outcome;
    }

    const leaseCount = this.lessor.count;
    const outcome = this.#timed(kind, viewOf(data, from, to - from), needsOutcome);
    this.#counters.note(kind, outcome, Math.max(0, leaseCount - this.lessor.count));
    return outcome;
  }

  #putPlain(needsOutcome: boolean): Outcome | undefined {
    if (this.#plainPutCheck === "permission") {
      const { bytes, from, to } = this.#plainPut.key;
      const rejection = this.#permission.access.writeKey(latin1Of(bytes, from, to));
      if (rejection !== undefined) return rejected(rejection);
    }

    const { store } = this;
    const error = store.quotas.isEmpty ? undefined : plainPutRejection(store, this.#plainPut);
    return error === undefined ? putPlain(store, this.#plainPut, needsOutcome) : rejected(error);
  }

  /** Applies the entry that changed raft's membership to `membership`. */
  applyMembership(entry: Entry, change: ChangeContext & { readonly membership: Membership }): void {
    if (!this.#advance(entry)) return;
    const { index } = entry;
    this.members.apply({ index, membership: change.membership }, change, this.#stageRow);
  }

  /** Records an entry that has no commands. */
  skip(entry: Entry): void {
    if (this.#advance(entry) && entry.kind === EntryKind.barrier) {
      this.revisionTimes.onBarrier(timestampOf(entry));
    }
  }

  /**
   * Returns everything that changed since the last batch; undefined if nothing did. Only one batch
   * may be in progress.
   */
  takeBatch(): EngineBatch | undefined {
    this.#origins.takeChanged((key, value) => this.store.stage(Table.meta, key, value));
    this.members.takeChanged(this.#stageRow);
    this.revisionTimes.stageChanges(this.#applied);
    this.terms.stageChanges(this.#stageRow);
    this.config.stageUse();

    const applied = { index: this.#applied, term: this.#appliedTerm };
    return this.store.takeBatch(applied, { hasUsers: this.auth.isUsed });
  }

  /** Call it when the engine has written the batch from `takeBatch`. */
  batchWritten(): void {
    this.store.flushed();
  }

  #advance(entry: Entry): boolean {
    if (entry.index <= this.#applied) return false;
    assert(entry.index === this.#applied + 1, `entry ${entry.index} after ${this.#applied}`);

    if (entry.term !== this.#appliedTerm) this.terms.begin(entry);
    this.#applied = entry.index;
    this.#appliedTerm = entry.term;
    return true;
  }

  #timed(kind: CommandKind, body: Uint8Array, needsOutcome: boolean): Outcome | undefined {
    const times = this.#times;
    if (times === undefined) return this.#execute(kind, body, needsOutcome);

    const startMs = times.clock.nowMs();
    const outcome = this.#execute(kind, body, needsOutcome);
    const tookMs = times.clock.nowMs() - startMs;
    if (tookMs > times.slowMsMin) times.onSlow({ kind, body, outcome, tookMs });
    return outcome;
  }

  #execute(kind: CommandKind, body: Uint8Array, needsOutcome: boolean): Outcome | undefined {
    switch (kind) {
      case CommandKind.put:
        return this.#put(decodePutRequest(body), needsOutcome);
      case CommandKind.deleteRange:
        return this.#deleteRange(decodeDeleteRangeRequest(body), needsOutcome);
      case CommandKind.txn:
        return this.#txn(decodeTxnRequest(body), needsOutcome);
      case CommandKind.compact:
        return this.#compact(decodeCompactionRequest(body));
      case CommandKind.leaseGrant:
        return this.#grant(decodeLeaseGrantRequest(body));
      case CommandKind.leaseRevoke:
        return this.#revoke(decodeLeaseIdRequest(body));
      case CommandKind.leaseCheckpoint:
        return this.#checkpoint(decodeCheckpoints(body));
      case CommandKind.leaseExpire:
        return this.#expire(decodeExpiry(body));
      case CommandKind.memberPublish:
        return this.#publish(body);
      case CommandKind.alarm:
        return this.#alarm(decodeAlarmRequest(body));
      case CommandKind.downgrade:
        return this.#changeDowngrade(decodeDowngradeRequest(body));
      case CommandKind.auth:
        return this.#changeAuth(body);
      case CommandKind.verifyRestore:
      case CommandKind.raiseRevision:
        return this.#completeRestore(decodeRestoreCompletion(body));
      case CommandKind.raiseLevel:
        this.store.raiseFeatureLevel(body[0] ?? 0);
        return this.#done(undefined);
      case CommandKind.setting:
        return this.#configured(this.#permission.access.root() ?? this.config.changeSetting(body));
      case CommandKind.quota:
        return this.#configured(this.#permission.access.root() ?? this.config.changeQuota(body));
      case CommandKind.quotaCounts:
        return this.#done(this.config.applyCounts(body));
      default:
        return rejected(errMalformed(`unknown command ${kind}`));
    }
  }

  #done(error: EtcdError | undefined): Outcome {
    return error === undefined ? { kind: "done", revision: this.revision } : rejected(error);
  }

  #configured(error: EtcdError | undefined): Outcome {
    if (error === undefined) this.#clientWrites.onChangeWithoutRevision();
    return this.#done(error);
  }

  #rejection(command: Command): EtcdError | undefined {
    return this.#gates.length === 0 ? undefined : firstRejection(this.#gates, command);
  }

  #put(request: PutRequest | Malformed, needsOutcome: boolean): Outcome | undefined {
    if (request instanceof Malformed) return rejected(errMalformed(request.reason));
    const { store } = this;
    const error =
      this.#rejection({ kind: "put", request }) ??
      leaseRejection(store, request) ??
      keyRejection(store, request) ??
      (store.quotas.isEmpty ? undefined : quotaRejection(store, [request]));
    if (error !== undefined) return rejected(error);

    store.write.begin();
    const result =
      needsOutcome && request.prevKv
        ? putWithPrevious(store, request, this.#readBudget.beginWrite())
        : put(store, request, needsOutcome);
    store.write.end();
    return result;
  }

  #deleteRange(
    request: DeleteRangeRequest | Malformed,
    needsOutcome: boolean,
  ): Outcome | undefined {
    if (request instanceof Malformed) return rejected(errMalformed(request.reason));
    const error = this.#rejection({ kind: "deleteRange", request });
    if (error !== undefined) return rejected(error);

    this.store.write.begin();
    const budget = needsOutcome ? this.#readBudget.beginWrite() : undefined;
    const result = deleteRange(this.store, request, budget);
    this.store.write.end();
    return result;
  }

  #txn(request: TxnRequest | Malformed, needsOutcome: boolean): Outcome | undefined {
    if (request instanceof Malformed) return rejected(errMalformed(request.reason));
    const error = this.#rejection({ kind: "txn", request });
    if (error !== undefined) return rejected(error);

    const before = this.store.revision;
    const budget = needsOutcome ? this.#readBudget.beginWrite() : undefined;
    const outcome = txn(this.store, request, budget, this.#readBounds);

    const { revision } = this.store;
    if (revision > before) {
      for (const each of this.#txnObservers) each.onTxn(request, revision);
    }
    return outcome;
  }

  #grant(request: LeaseGrantRequest | Malformed): Outcome {
    if (request instanceof Malformed) return rejected(errMalformed(request.reason));
    const error = this.#rejection({ kind: "leaseGrant", request }) ?? grantRejection(this, request);
    if (error !== undefined) return rejected(error);

    const outcome = grant(this, request);
    this.#clientWrites.onChangeWithoutRevision();
    this.lessor.setOwner(request.id, this.#permission.access.userName);
    return outcome;
  }

  #revoke(request: LeaseIdRequest | Malformed): Outcome {
    if (request instanceof Malformed) return rejected(errMalformed(request.reason));
    const { id } = request;
    const exists = this.lessor.exists(id);
    const error = this.#rejection({ kind: "leaseRevoke", id });
    if (error !== undefined) return rejected(error);
    return exists ? revoke(this, id) : rejected(errLeaseNotFound);
  }

  #checkpoint(checkpoints: Checkpoints | undefined): Outcome {
    if (checkpoints === undefined) return rejected(errMalformed("not a checkpoint of leases"));
    return checkpoint(this, checkpoints);
  }

  #expire(expiry: Expiry | undefined): Outcome {
    if (expiry === undefined) return rejected(errMalformed("not an expiry of leases"));
    // The leader repeats the command, so these leases expire once the alarm is removed.
    if (this.alarms.isCorrupt) return rejected(errCorrupt);

    const before = this.revision;
    const outcome = expire(this, expiry);
    this.#clientWrites.onLeasesExpired({ before, after: this.revision });
    return outcome;
  }

  #publish(body: Uint8Array): Outcome {
    const member = decodeAttributes(body);
    if (member === undefined) return rejected(errMalformed("not a member's attributes"));

    const known = this.members.publish(member, this.#stageRow);
    const { revision } = this;
    return known ? { kind: "memberPublished", revision } : rejected(errMemberNotFound);
  }

  #alarm(request: AlarmRequest | Malformed): Outcome {
    if (request instanceof Malformed) return rejected(errMalformed(request.reason));
    if (!isKnownAlarm(request)) return rejected(errUnknownAlarm);

    const isReadOnly = request.action === AlarmAction.get;
    // Skip the other gates: a corrupt cluster must be able to raise the alarm, and a full one to
    // remove it.
    const error = this.auth.isEnabled
      ? this.#permission.rejection({ kind: "alarm", isReadOnly })
      : undefined;
    if (error !== undefined) return rejected(error);

    const alarms = this.alarms.apply(request, this.#stageRow);
    if (alarms instanceof EtcdError) return rejected(alarms);
    this.#renewGates();
    return { kind: "alarm", revision: this.revision, alarms };
  }

  #changeDowngrade(request: DowngradeRequest | Malformed): Outcome {
    if (request instanceof Malformed) return rejected(errMalformed(request.reason));
    const error = this.#downgrade.apply(request, this.#stageRow);
    return error === undefined ? { kind: "downgrade", revision: this.revision } : rejected(error);
  }

  #changeAuth(body: Uint8Array): Outcome {
    const change = decodeAuthChange(body);
    if (change instanceof Malformed) return rejected(errMalformed(change.reason));

    // A caller that logs in is not authenticated yet.
    const isTokenChange = change.kind === "logIn" || change.kind === "renew";
    const permissionError = isTokenChange ? undefined : this.#permission.access.root();
    const error = permissionError ?? this.auth.apply(change, this.#stageRow);
    if (error !== undefined) return rejected(error);

    if (!isTokenChange) this.#clientWrites.onChangeWithoutRevision();

    this.#renewGates();
    return { kind: "auth", revision: this.revision, index: this.#applied };
  }

  /** @throws {RestoreMismatchError} */
  #completeRestore(completion: RestoreCompletion | undefined): Outcome | undefined {
    if (completion === undefined) return rejected(errMalformed("not the completion of a restore"));
    const { from, to } = completion;
    if (this.restored !== undefined) checkRestore(this.restored, completion);
    if (this.revision !== from || to <= from) return undefined;

    this.store.raiseRevision(to);
    this.#clientWrites.onOpened(to);
    this.revisionTimes.onCompacted();
    return undefined;
  }

  #renewGates(): void {
    const permission = this.auth.isEnabled ? { permission: this.#permission } : {};
    const gates = orderedGates({ ...this.#ownGates, ...this.alarms.gates, ...permission });
    this.#gates = gates;

    if (gates.length === 0) this.#plainPutCheck = "none";
    else if (gates.length === 1 && gates[0] === this.#permission)
      this.#plainPutCheck = "permission";
    else this.#plainPutCheck = "all";
  }

  #compact(request: CompactionRequest | Malformed): Outcome {
    if (request instanceof Malformed) return rejected(errMalformed(request.reason));
    const error =
      this.#rejection({ kind: "compact", request }) ?? this.store.compact(request.revision);
    if (request.physical && (error === undefined || error === errCompacted)) {
      this.store.physicalRevision = Math.max(this.store.physicalRevision, request.revision);
    }
    if (error !== undefined) return rejected(error);

    this.revisionTimes.onCompacted();
    return { kind: "compact", revision: this.store.revision };
  }
}

const rejected = (error: EtcdError): Outcome => ({ kind: "rejected", error });
