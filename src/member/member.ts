// One Raft member: raft, log, state machine and waiting callers behind one `handle(event)`.
// Everything runs to completion. The owner calls `turn()` once after the events of an event-loop
// turn.

import { type MemberId, noMember, type Term } from "../base/brand.ts";
import {
  errDefragmentFailed,
  errNoLeader,
  errNoSpace,
  errStopped,
  errTimeout,
  errTooManyRequests,
} from "../base/errors.ts";
import { RateLimitedLog } from "../base/rateLimitedLog.ts";
import type { Task } from "../base/task.ts";
import type { RaftNode } from "../raft/node.ts";
import type { Ready } from "../raft/ready.ts";
import { type Entry, EntryKind } from "../raft/types.ts";
import { type AlarmRecord, wouldTakeSpace } from "../state/apply/alarms.ts";
import type { Applier } from "../state/apply/applier.ts";
import type { ArrivingState } from "../state/apply/arrivingState.ts";
import type { CommandKind } from "../state/apply/command.ts";
import { Access, anonymous, type Caller, memberItself } from "../state/auth/access.ts";
import type { AuthState } from "../state/auth/authState.ts";
import type { HashKind } from "../state/mvcc/hash.ts";
import type { WatchHub } from "../state/watch/hub.ts";
import { AutoMaintenance } from "./autoMaintenance.ts";
import { CallerMember } from "./callerMember.ts";
import { type MemberCounters, type MemberNumbers, numbersOf, readRetryMs } from "./counters.ts";
import { type MemberEvent, requestTicksMax } from "./events.ts";
import { guarded } from "./guarded.ts";
import { Inbox } from "./inbox.ts";
import type { MemberInternals, MemberObserver } from "./internals.ts";
import { LeaderMonitor } from "./leadership/leaderMonitor.ts";
import { Leases } from "./leases/leases.ts";
import { LeaseView } from "./leases/leaseView.ts";
import type { MemberConfig, MemberCore, MemberPorts } from "./memberParts.ts";
import type { ChangeRequest } from "./membership/changeRequest.ts";
import type { MemberDirectory } from "./membership/memberDirectory.ts";
import type { MemberInfo } from "./membership/memberInfo.ts";
import { MembershipManager } from "./membership/membershipManager.ts";
import { refusing } from "./refusing.ts";
import { type Job, Scheduler } from "./scheduler.ts";
import type {
  ChangeCompletion,
  DefragmentCompletion,
  HashCompletion,
  MemberService,
  MemberStatus,
  ProposalCompletion,
  ReadCompletion,
  StateReader,
  TransferCompletion,
} from "./service.ts";
import type { Backups } from "./snapshots/backups.ts";
import { Stalls } from "./stalls.ts";
import { statusOf } from "./status.ts";
import { DiskSpace } from "./store/diskSpace.ts";
import { defaultCompactionBounds, LogCompaction } from "./store/logCompaction.ts";
import { noQuota } from "./store/quota.ts";
import { StoreMaintenance } from "./store/storeMaintenance.ts";
import { BusyHeartbeat } from "./turn/busyHeartbeat.ts";
import { LeaderLoss } from "./turn/leaderLoss.ts";
import { Outbox } from "./turn/outbox.ts";
import { answerAll, Pending } from "./turn/pending.ts";
import { Pump } from "./turn/pump.ts";
import { QuorumLoss } from "./turn/quorumLoss.ts";
import { Reads } from "./turn/reads.ts";
import type { RequestTimes } from "./turn/requestTimes.ts";
import { deferMsMax, Rounds } from "./turn/rounds.ts";
import type { Watches } from "./watches.ts";

/** New proposals are refused while more applied bytes than this are not written to the store. */
const unflushedBytesMax = 128 << 20;
/** Writes slow down when this much waits behind the rows of a long deletion. */
const congestedBytesMin = unflushedBytesMax / 4;

/** Time for starting linearizable reads in one turn. The rest waits for the next turn. */
const readBudgetMs = 10;

/** Time for raft and committed entries in one turn; a part of a backlog that is begun is finished. */
const raftBudgetMs = 20;

export class Member implements MemberService {
  readonly #config: MemberConfig;
  readonly #ports: MemberPorts;
  readonly #raft: RaftNode;
  readonly #openApplier: MemberCore["openApplier"];
  #applier: Applier;
  readonly #pending: Pending;
  readonly #reads: Reads;
  readonly #outbox: Outbox;
  readonly #heartbeat: BusyHeartbeat;
  readonly #inbox: Inbox;
  readonly #pump: Pump;
  readonly #scheduler: Scheduler;
  readonly #longReads: Job;
  readonly #watchCatchUp: Job;
  readonly #store: StoreMaintenance;
  readonly backups: Backups;
  readonly #compaction: LogCompaction;
  readonly #maintenance: AutoMaintenance;
  readonly #diskSpace: DiskSpace;
  readonly #hub: WatchHub;
  readonly #watches: Watches;
  readonly #leaderLoss: LeaderLoss;
  readonly #cluster: MembershipManager;
  readonly #monitor: LeaderMonitor;
  readonly #leases: Leases;
  readonly #propose = (datas: readonly Uint8Array[]): boolean =>
    this.#raft.propose(datas) === "accepted";
  readonly #askReadIndex = (requestId: number): void => this.#raft.readIndex(requestId);
  readonly #tally: MemberCounters;
  readonly times: RequestTimes;
  readonly #oddities: RateLimitedLog;
  readonly access: Access;
  readonly #guarded: StateReader;
  #checkedAuth: AuthState;
  #checkedChanges = 0;
  #leader: MemberId = noMember;
  #leaderTerm = -1;
  #isLeaderRelayed = false;
  readonly #rounds: Rounds;
  readonly #stalls: Stalls;
  readonly #cutOff: QuorumLoss;
  #stopped = false;

  constructor(config: MemberConfig, ports: MemberPorts, core: MemberCore) {
    this.#config = config;
    this.#ports = ports;
    this.#oddities = new RateLimitedLog(ports.log, ports.clock);
    this.#raft = core.raft;
    this.#applier = core.applier;
    this.#tally = core.tally;
    this.times = core.times;
    this.#openApplier = core.openApplier;
    this.#checkedAuth = core.applier.auth;
    this.access = this.accessOf(anonymous);
    this.#guarded = guarded(() => this.openState, this.access);
    const waitTicksMax = requestTicksMax(config.timing);
    this.#pending = new Pending({
      self: config.id,
      incarnation: config.incarnation,
      waitTicksMax,
      resendTicksMin: 2 * config.timing.electionTicks,
      times: core.times,
      onBatch: (commands) => this.#tally.batchCommands.observe(commands),
      onOutcome: (commands, ticks) =>
        this.#tally.onOutcome(commands, ticks * config.timing.tickMs, this.#oddities),
    });
    const { clock, requestTurnIn: wakeIn } = ports;
    const [raft, pending, propose] = [core.raft, this.#pending, this.#propose];
    const isCongested = (): boolean =>
      this.#applier.isAhead &&
      this.#applier.unflushedBytes > (config.taskLimits?.congestedBytes ?? congestedBytesMin);
    const deferMs = config.taskLimits?.deferMs ?? deferMsMax;
    this.#rounds = new Rounds({ raft, pending, propose, clock, wakeIn, isCongested, deferMs });
    this.#reads = new Reads({
      incarnation: config.incarnation,
      waitTicksMax,
      retryTicks: Math.ceil(readRetryMs / config.timing.tickMs),
    });
    this.#scheduler = new Scheduler(ports, config.taskLimits?.stepRows);
    this.#longReads = this.#scheduler.job(() => this.#reads.serveLong());
    this.#watchCatchUp = this.#scheduler.job(() => this.#catchUpWatchers());
    this.#store = new StoreMaintenance(config, ports, {
      ...core,
      scheduler: this.#scheduler,
      oddities: this.#oddities,
      applier: () => this.#applier,
      isBusy: () => this.#pending.commands > 0,
      onWritten: () => this.#onBatchWritten(),
    });
    this.backups = this.#store.backups;
    this.#compaction = new LogCompaction({
      raft,
      log: ports.raftLog,
      applied: core.applier.applied,
      bounds: { ...defaultCompactionBounds, ...config.compaction },
      heardTicksMax: config.timing.electionTicks,
    });
    this.#maintenance = new AutoMaintenance(config, ports, {
      raft,
      applier: () => this.#applier,
      members: () => this.members(),
      propose: (kind, body, completion) => this.as(memberItself).propose(kind, body, completion),
      hash: (revision, completion) => this.hashKv(revision, completion, "peer"),
    });
    this.#diskSpace = new DiskSpace({
      raftLog: ports.raftLog,
      stalls: () => this.#stalls,
      isStoreFull: () => this.#store.isOutOfSpace,
      isBacklogFull: () => this.#applier.unflushedBytes > unflushedBytesMax,
      log: ports.log,
      onFull: () => {
        if (this.#raft.role === "leader") this.#cluster.transfers.handOver(() => {});
      },
    });
    this.#outbox = new Outbox(ports.link, (peer) => this.#store.snapshots.want(peer));
    const heartbeatMs = config.timing.heartbeatTicks * config.timing.tickMs;
    const onBeat = (): void => this.#leases.onBusy();
    this.#heartbeat = new BusyHeartbeat({ raft, outbox: this.#outbox, clock, heartbeatMs, onBeat });
    core.applier.store.whileWorking(this.#heartbeat.beat);
    this.#pump = new Pump({
      raft,
      log: ports.raftLog,
      outbox: this.#outbox,
      hooks: {
        apply: (entries) => this.#apply(entries),
        onReads: (ready) => this.#onReads(ready),
        onSnapshotSaved: () =>
          this.#store.snapshots.commit((error, state) => this.#onStoreReplaced(error, state)),
        wake: ports.requestTurn,
        fail: ports.fail,
      },
    });
    this.#hub = core.hub;
    this.#hub.beforeSending = () => this.#reauthorizeWatchers();
    const guard = this.access.guard();
    this.#watches = { open: (sink, given = guard) => core.hub.open(sink, given) };
    this.#leaderLoss = new LeaderLoss(config.timing);
    this.#cutOff = new QuorumLoss({
      raft,
      link: ports.link,
      log: ports.log,
      onBegin: () => this.#reads.refuseAsking(errNoLeader),
    });
    this.#cluster = new MembershipManager(config, {
      raft,
      applier: core.applier,
      waitTicksMax,
      births: ports.births,
      tally: this.#tally,
      send: (to, frame) => ports.link.send(to, frame),
      propose: (kind, body, completion) => this.propose(kind, body, completion),
    });
    this.#leases = new Leases(config, ports, {
      view: new LeaseView(core.raft, () => this.#applier),
      propose: (kind, body, completion) => this.propose(kind, body, completion),
      confirm: (completion) => this.readIndex(completion),
    });
    this.#monitor = new LeaderMonitor(config, ports, {
      raft,
      pending,
      isDiskFull: () => this.#diskSpace.isFull,
      hasWatchers: () => this.#hub.watcherCount > 0,
      onReplica: (id) => this.#cluster.changes.onReplica(id),
    });
    this.#stalls = this.#newStalls();
    this.#inbox = this.#newInbox();
  }

  get clusterId(): bigint {
    return this.#config.clusterId;
  }

  get id(): MemberId {
    return this.#config.id;
  }

  get term(): Term {
    return this.#raft.term;
  }

  get isLearner(): boolean {
    return this.#cluster.roster.isLearner;
  }

  get rejectsClients(): boolean {
    return this.isLearner && this.#config.placement?.readReplica !== true;
  }

  get auth(): AuthState {
    return this.#applier.auth;
  }

  as(caller: Caller): MemberService {
    return new CallerMember(this, caller, this.accessOf(caller));
  }

  accessOf(caller: Caller): Access {
    return new Access(
      () => this.#applier.auth,
      caller,
      (id, keys) => this.#applier.lessor.isWithin(id, keys),
    );
  }

  get state(): StateReader {
    return this.#applier.auth.isEnabled ? this.#guarded : this.openState;
  }

  /**
   * The state without permission checks, for callers that check permissions themselves. Refuses
   * reads while the state may be older than what this member has acknowledged.
   */
  get openState(): StateReader {
    return this.#raft.isRepairing ? refusing(this.#applier) : this.#applier;
  }

  get watches(): Watches {
    return this.#watches;
  }

  /** The members of the cluster, and whether to accept a connecting peer. */
  get roster(): MemberDirectory {
    return this.#cluster.roster;
  }

  get leases(): Leases {
    return this.#leases;
  }

  /** Number of frames that were dropped because they could not be decoded. */
  get badFrames(): number {
    let count = 0;
    for (const some of this.#tally.badFrames.values()) count += some;
    return count;
  }

  handle(event: MemberEvent): void {
    if (this.#stopped) return;
    switch (event.kind) {
      case "tick":
        this.#onTick();
        break;
      case "timePassed":
        this.#tally.onTimePassed();
        this.#leases.onTimePassed();
        this.#maintenance.compactor?.tick();
        break;
      case "frame":
        if (!this.#inbox.onFrame(event.from, event.bytes)) return;
        break;
      case "peerDisconnected":
        this.#raft.reportUnreachable(event.peer);
        break;
      case "peerGone":
        this.#raft.reportGone(event.peer);
        break;
      case "campaign":
        this.#raft.campaign();
        break;
      case "stop":
        this.#onStop();
        break;
    }
    this.#ports.requestTurn();
  }

  /**
   * Does the work that the events of this turn requested: one batch, one quorum round, one frame to
   * each peer.
   * The numbered steps depend on this order.
   */
  turn(): void {
    if (this.#stopped) return;
    this.#collectProposals();
    this.#runRaft();
    this.#respond();
    // 13. Run background tasks before the store's writer starts its next batch, since some need it
    //     idle.
    this.#scheduler.turn();
    // 14. Start no batch if a snapshot is about to replace the store, which would have to wait.
    if (!this.#pump.isHeld) this.#store.write();
    // 15. Last, since a member that finds itself removed stops here.
    this.#updateLinks();
  }

  /** Collects what this turn requests from raft. */
  #collectProposals(): void {
    // 1. Tell raft the time before it checks its lease: a thread that was blocked has counted too
    //    few ticks.
    if (this.#config.readMode === "lease")
      this.#raft.timeIs(this.#ports.clock.nowMs() / this.#config.timing.tickMs);
    // 2. to 4. Leases, reads and membership add their proposals and requests for confirmation, so
    //    that one round serves all.
    this.#leases.turn();
    this.#reads.askTurn(this.#askReadIndex);
    this.#cluster.turn();
  }

  #runRaft(): void {
    const { clock } = this.#ports;
    const untilMs = clock.nowMs() + raftBudgetMs;
    const hasTime = (): boolean => clock.nowMs() < untilMs;
    do {
      // 5. Put the waiting commands into one entry, unless a round is still in progress.
      this.#rounds.begin();
      // 6. Send messages, write the log, apply committed entries and answer their callers.
      this.#pump.drain(hasTime);
      // 7. Give a new leader the requests that the old one left unanswered.
      this.#noticeLeader();
      // Repeat, since a commit may have ended the round, and outcomes may have made room for the
      // next batch.
    } while (this.#rounds.isDue);
    // 8. Set a timer for a round that waits for more commands, in case no event comes.
    this.#rounds.wakeWhenDue();
    // 9. Send one frame to each peer, with all messages of raft.
    this.#outbox.flush();
    this.#monitor.turn();
  }

  #respond(): void {
    // 10. and 11. Serve reads and renewals, which see everything that was applied above.
    this.#serveReads();
    if (this.#reads.hasLong) this.#longReads.start();
    this.#leases.flush();
    this.#reauthorizeWatchers();
    // 12. Send watch events after the answers, so that a put never waits for its own event.
    this.#sendEvents("deliver");
    if (this.#hub.isCatchingUp) this.#watchCatchUp.start();
  }

  propose(kind: CommandKind, body: Uint8Array, completion: ProposalCompletion): void {
    if (this.#stopped) completion.onRefused(errStopped);
    else if (this.#hasNoLeader) completion.onRefused(errNoLeader);
    else if (this.#diskSpace.isFull) completion.onRefused(errNoSpace);
    else if (this.#applier.unflushedBytes > unflushedBytesMax)
      completion.onRefused(errTooManyRequests);
    else if (!this.#maintenance.quota.hasRoom(body.length) && wouldTakeSpace(kind, body))
      this.#maintenance.quota.refuse((error) => completion.onRefused(error));
    else {
      this.#pending.add(kind, body, completion);
      this.#ports.requestTurn();
    }
  }

  readIndex(completion: ReadCompletion): void {
    const isPatient = completion.isPatient === true && !this.#raft.isRepairing;
    if (this.#stopped) completion.onRefused(errStopped);
    else if (this.#hasNoLeader && !isPatient) completion.onRefused(errNoLeader);
    else {
      this.#reads.add(completion);
      this.#ports.requestTurn();
    }
  }

  readOn(completion: ReadCompletion): void {
    if (this.#stopped) completion.onRefused(errStopped);
    else {
      this.#reads.addLong(completion);
      this.#ports.requestTurn();
    }
  }

  hashKv(revision: number, completion: HashCompletion, kind: HashKind = "etcd"): void {
    if (this.#stopped) completion.onRefused(errStopped);
    else if (this.#raft.isRepairing) completion.onRefused(errNoLeader);
    else this.#store.history.addHash(revision, completion, kind);
    this.#ports.requestTurn();
  }

  defragment(completion: DefragmentCompletion): void {
    if (this.#stopped) completion.onRefused(errStopped);
    // Creating the new store would block the thread.
    else if (this.#stalls.isDiskStalled)
      completion.onRefused(errDefragmentFailed("the disk is stalled"));
    else this.#store.defragment.add(completion);
    this.#ports.requestTurn();
  }

  onLeaderLost(onLost: () => void): () => void {
    return this.#leaderLoss.add(onLost);
  }

  compactionSettled(revision: number, done: () => void): void {
    if (this.#stopped) done();
    else this.#store.history.whenSwept(revision, done);
  }

  status(): MemberStatus {
    const { applied, revision } = this.#applier;
    const { isLearner } = this;
    const quota = this.#config.quota ?? noQuota;
    const dbQuotaBytes = Number.isFinite(quota.bytes) ? quota.bytes : 0;
    const own = { applied, revision, isLearner, dbQuotaBytes };
    return statusOf(this.#raft, this.#ports.home.engine, own);
  }

  /** Values for the metrics. */
  numbers(): MemberNumbers {
    return numbersOf({
      status: this.status(),
      tally: this.#tally,
      applier: this.#applier,
      hub: this.#hub,
      pending: this.#pending,
      reads: this.#reads,
      snapshots: this.#store.snapshots,
      isDefragmenting: this.#store.defragment.isRunning,
      openBackups: this.backups.count,
      renewedLeases: this.#leases.renewedCount,
      nowMs: this.#ports.clock.nowMs(),
      quota: this.#maintenance.quota.numbers,
    });
  }

  get insides(): MemberInternals {
    return {
      applier: this.#applier,
      hub: this.#hub,
      raftLog: this.#ports.raftLog,
      isDeferring: this.#rounds.isDeferring,
    };
  }

  /** Sets the only observer; undefined for none. */
  observe(observer: MemberObserver | undefined): void {
    this.#outbox.observer = observer;
    this.#pending.observer = observer;
  }

  /** Why a write through this member would not commit; undefined if there is no sign of that. */
  get writeObstacle(): string | undefined {
    return this.#diskSpace.isFull ? "disk full" : this.#stalls.reason;
  }

  alarms(): readonly AlarmRecord[] {
    return this.#applier.alarms.list();
  }

  members(): readonly MemberInfo[] {
    return this.#cluster.roster.list();
  }

  changeMembership(request: ChangeRequest, completion: ChangeCompletion): void {
    if (this.#stopped) completion.onRefused(errStopped);
    else this.#cluster.changes.add(request, completion);
    this.#ports.requestTurn();
  }

  transferLeadership(to: MemberId, completion: TransferCompletion): void {
    if (this.#stopped) completion.onRefused(errStopped);
    else this.#cluster.transfers.add(to, completion);
    this.#ports.requestTurn();
  }

  /**
   * Hands the leadership to another member before `stop`. `done` is called at most once, within the
   * call or later.
   */
  handOver(done: () => void): void {
    this.#cluster.transfers.handOver(done);
    this.#ports.requestTurn();
  }

  /** Whether something that has expired has not ended yet. */
  get isBehindClock(): boolean {
    return this.#leases.isExpiring || this.#maintenance.compactor?.isCompacting === true;
  }

  /** Whether no call is waiting for an outcome. */
  get isIdle(): boolean {
    return this.#pending.commands === 0 && this.#reads.count === 0;
  }

  /**
   * Rechecks the permissions of watchers after a change of users or roles, before any later event
   * is sent.
   */
  #reauthorizeWatchers(): void {
    const { auth } = this.#applier;
    if (auth === this.#checkedAuth && auth.changes === this.#checkedChanges) return;
    this.#checkedAuth = auth;
    this.#checkedChanges = auth.changes;
    this.#hub.reauthorize();
  }

  #updateLinks(): void {
    const { roster } = this.#cluster;
    if (!roster.takeNews()) return;
    this.#ports.onLinks?.(roster.links());
    if (!roster.isOut) return;
    this.#onStop();
    this.#ports.onRemoved?.();
  }

  #serveReads(): void {
    const { clock, requestTurn } = this.#ports;
    if (!this.#reads.hasDue) return;
    const untilMs = clock.nowMs() + readBudgetMs;
    if (this.#reads.serveDue(() => clock.nowMs() < untilMs)) requestTurn();
  }

  #newStalls(): Stalls {
    const { log, raftLog } = this.#ports;
    return new Stalls(this.#config.timing, log, {
      logWrite: () => (this.#pump.unsavedCount > 0 ? this.#raft.durableIndex : undefined),
      storeWrite: () => this.#store.batchInProgress,
      isLogLagging: () => this.#raft.diskLags,
      isBacklogFull: () => this.#applier.unflushedBytes > unflushedBytesMax,
      unapplied: () =>
        raftLog.lastIndex() > this.#applier.applied ? this.#applier.applied : undefined,
      isProposalOverdue: (ticks) => this.#pending.isOverdue(ticks),
      hasPeers: () => this.#raft.membership.voters.some((id) => id !== this.id),
      onRejecting: (file) => {
        // Raft itself observes only the log.
        if (file === "store" && this.#raft.role === "leader") this.#raft.resign();
        // Other members may still commit these writes.
        this.#pending.refuseAll(errTimeout);
        this.#reads.refuseAll(errNoLeader);
      },
    });
  }

  #newInbox(): Inbox {
    return new Inbox({
      self: this.id,
      raft: this.#raft,
      snapshots: this.#store.snapshots,
      cluster: this.#cluster,
      leases: this.#leases,
      monitor: this.#monitor,
      checks: this.#maintenance.checks,
      rounds: this.#rounds,
      tally: this.#tally,
      oddities: this.#oddities,
      room: this.#diskSpace,
    });
  }

  #onTick(): void {
    const { clock, log } = this.#ports;
    const heard = this.#raft.role === "leader" ? this.#raft.peers().length : 0;
    this.#tally.onTick(clock.nowMs(), heard, this.#config.timing, log);
    this.#rounds.tick();
    this.#raft.tick();
    this.#monitor.tick();
    this.#heartbeat.tick();
    this.#noticeRelay();
    this.#pending.tick(this.#propose);
    this.#reads.tick(this.#askReadIndex);
    this.#tally.onReadsTick(this.#reads.slowCount, this.#oddities);
    this.#leases.tick();
    this.#hub.tick();
    this.#store.tick();
    this.#compaction.tick(this.#store.snapshots.oldestIndex);
    this.#maintenance.tick();
    this.#diskSpace.tick();
    this.#stalls.tick();
    if (this.#stalls.rejectsRequests) this.backups.failWaiting(errNoLeader);
    this.#leaderLoss.tick(this.#raft.leader !== noMember && !this.#stalls.rejectsRequests);
    this.#cutOff.judge(this.#leaderLoss.isOver);
    this.#cluster.tick();
  }

  /** Whether no leader can be elected, or this member cannot follow one. */
  get #hasNoLeader(): boolean {
    if (this.#stalls.rejectsRequests) return true;
    return (this.#cutOff.isOn && this.#raft.leader === noMember) || this.#raft.isRepairing;
  }

  #apply(entries: readonly Entry[]): void {
    const startMs = this.#ports.clock.nowMs();
    for (const entry of entries) {
      if (entry.kind !== EntryKind.normal) {
        if (entry.kind === EntryKind.membership) this.#cluster.apply(entry);
        else this.#applier.skip(entry);
        this.#ports.requestTurn();
        continue;
      }
      const wanted = this.#pending.awaits(entry.data);
      const outcomes = this.#applier.apply(entry, wanted);
      if (!wanted) continue;
      if (outcomes === undefined) {
        this.#pending.renew(entry.data);
        this.#ports.requestTurn();
      } else answerAll(this.#pending.take(entry.data) ?? [], outcomes);
    }
    const tookMs = this.#ports.clock.nowMs() - startMs;
    this.#tally.onApplied(tookMs);
    this.times.onRound(entries.length, tookMs);
    this.#reads.onApplied(this.#applier.applied);
    this.#compaction.onApplied(entries);
    this.#store.history.startPending();
  }

  *#catchUpWatchers(): Task {
    for (; this.#hub.isCatchingUp; yield) this.#sendEvents("turn");
  }

  #sendEvents(how: "deliver" | "turn"): void {
    const { eventCount, watcherCount } = this.#hub;
    const sinceMs = watcherCount === 0 ? 0 : this.times.nowMs();
    if (how === "turn") this.#hub.turn();
    else this.#hub.deliver();
    const sent = this.#hub.eventCount - eventCount;
    if (sent > 0) this.#tally.requests.onEventsSent(sent, this.times.nowMs() - sinceMs);
  }

  /** Switches to the store of a snapshot, after which raft's log now starts. */
  #onStoreReplaced(error: Error | undefined, state: ArrivingState): void {
    if (error !== undefined) {
      this.#ports.fail(error);
      return;
    }
    this.#applier.store.replaced();
    this.#applier = this.#openApplier(state.parts);
    const { applied, store } = this.#applier;
    this.#raft.applied(applied);
    this.#compaction.onRestored(applied);
    this.#pending.onStateReplaced(this.#applier.lastBatchOf(this.#config.id));
    this.#store.onStoreReplaced();
    this.#cluster.rebind(this.#applier);
    this.#hub.rebind(store);
    store.whileWorking(this.#heartbeat.beat);
    this.#reads.onApplied(applied);
    this.#pump.resume();
    this.#ports.log.info("applied snapshot", { index: applied, revision: store.revision });
    this.#ports.requestTurn();
  }

  #onReads(ready: Ready): void {
    for (const state of ready.readStates) this.#reads.onConfirmed(state, this.#applier.applied);
    for (const requestId of ready.readsLost) this.#reads.onLost(requestId);
  }

  #noticeLeader(): void {
    const { leader, term } = this.#raft;
    if (leader === this.#leader && term === this.#leaderTerm) return;
    this.#leader = leader;
    this.#leaderTerm = term;
    this.#cluster.onLeader(leader);
    if (leader !== noMember) {
      this.#tally.leaderChanges++;
      this.#pending.onLeader(this.#propose);
      this.#reads.resend(this.#askReadIndex);
      this.#pump.drain();
    }
    this.#ports.onLeader?.(this.status());
  }

  /** Repeats the requests that were sent to the leader on a link that had already failed. */
  #noticeRelay(): void {
    const { leader } = this.#raft;
    const wasRelayed = this.#isLeaderRelayed;
    this.#isLeaderRelayed = this.#ports.link.route?.(leader).state === "relayed";
    if (wasRelayed || !this.#isLeaderRelayed) return;
    this.#pending.resend(this.#propose);
    this.#reads.resend(this.#askReadIndex);
  }

  #onBatchWritten(): void {
    this.#maintenance.quota.onWritten();
    this.#compaction.onFlushed(this.#applier.store.savedApplied.index);
  }

  #onStop(): void {
    this.#stopped = true;
    this.#pending.refuseAll(errStopped);
    this.#reads.refuseAll(errStopped);
    this.#leases.stop();
    this.#scheduler.stop();
    this.#maintenance.quota.refuseAll();
    this.#store.stop();
    this.#cluster.refuseAll(errStopped);
    this.#hub.stop();
  }
}
