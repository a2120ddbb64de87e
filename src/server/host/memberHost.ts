// Runs one member in its thread, from one start to its end: creates the real ports, turns callbacks
// into events, runs a turn after the events of each round of the event loop, and ends the thread in
// order or after a crash.
import { randomBytes } from "node:crypto";
import path from "node:path";
import type { Duplex } from "node:stream";
import { MemberId, Term } from "../../base/brand.ts";
import { MovableClock } from "../../base/movableClock.ts";
import type { Log } from "../../base/ports.ts";
import {
  defaultRequestLimits,
  messageBytesMax,
  type RequestLimits,
} from "../../base/requestLimits.ts";
import { systemClock, systemLog, systemRandom } from "../../base/system.ts";
import { ThreadGate } from "../../base/threadGate.ts";
import { bootMember } from "../../member/boot.ts";
import type { Member } from "../../member/member.ts";
import { NotForcedError } from "../../member/membership/forceAlone.ts";
import type { LinkInfo } from "../../member/membership/memberDirectory.ts";
import { DataDifferError } from "../../member/store/dataChecks.ts";
import type { IndexBuilder } from "../../state/mvcc/indexBuilder.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { IncarnationGuard } from "../../storage/directory/incarnationGuard.ts";
import { LogIdsFile } from "../../storage/directory/logIdsFile.ts";
import { EngineFault } from "../../storage/engineFault.ts";
import type { StoreBackend } from "../../storage/storeBackend.ts";
import { FsLogDisk } from "../../storage/wal/diskFs.ts";
import { LogFault, type RaftLog } from "../../storage/wal/log.ts";
import type { LogDisk } from "../../storage/wal/logDisk.ts";
import { openRaftLog } from "../../storage/wal/raftLog.ts";
import { SharedDisk } from "../../storage/wal/sharedDisk.ts";
import { type BoundMethods, bindMethods } from "../api/methods.ts";
import { withReflection } from "../grpc/reflection.ts";
import { BatchServer } from "../listener/batchServer.ts";
import { ClientSocketServer } from "../listener/clientSocketServer.ts";
import { openHttpFrontend } from "../listener/httpFrontend.ts";
import { type ServerLimits, serverLimitsFor } from "../listener/limits.ts";
import { Listener } from "../listener/listener.ts";
import { overMessagePort } from "../listener/sessionPort.ts";
import { feedWriter } from "../logging/outputs.ts";
import type { TurnedAway } from "../transport/handshake.ts";
import { AccessFile, AccessFileError } from "./accessFile.ts";
import { AuthKeyError, authOptionsOf } from "./authOptions.ts";
import { BindError } from "./bindError.ts";
import { accessOf, bindClientDoor, http2LimitsOf } from "./clientListeners.ts";
import type { FromMember, MemberThreadData, ToMember } from "./control.ts";
import { DashboardRoutes } from "./dashboardRoutes.ts";
import { IdleMemory } from "./idleMemory.ts";
import { MemberPages } from "./memberPages.ts";
import { MembershipLog } from "./membershipLog.ts";
import { clientConnectionsMax } from "./openFiles.ts";
import { largeStoreFile, openStore } from "./openStore.ts";
import { PeerNetwork } from "./peerNetwork.ts";
import { isPermanent } from "./permanent.ts";
import { StartReports } from "./startReports.ts";
import { surveyStore } from "./storeSurvey.ts";

/** Log entries kept in memory for peers that lag slightly. */
export const recentLogBytesMax = 4 << 20;
export const segmentBytesMax = 16 << 20;
/** Smaller, since without a disk there is nothing to preallocate. */
export const memorySegmentBytesMax = 8 << 20;
/** Time for open calls when the member stops in order. */
export const graceMs = 500;
/** Longest wait for another leader and for the outcome of open calls, before the member stops. */
export const handOverMsMax = 1_000;

type StartMessage = Extract<ToMember, { kind: "start" }>;

/** What a host needs of its thread. */
export interface HostThread {
  /** Sends a message to the main thread. */
  post(message: FromMember): void;
  /** Called when everything is closed. */
  exit(code: number): void;
}

export class MemberHost {
  readonly #data: MemberThreadData;
  readonly #requests: RequestLimits;
  readonly #limits: ServerLimits;
  readonly #gate: ThreadGate;
  readonly #post: (message: FromMember) => void;
  readonly #exit: (code: number) => void;
  readonly #log: Log;
  readonly #listener: Listener;
  readonly #embedded: BatchServer;
  readonly #sockets: ClientSocketServer;
  readonly #peers: PeerNetwork;
  readonly #pages: MemberPages;
  readonly #news: MembershipLog;
  readonly #reports: StartReports;
  /** Clock for leases, compactions and the member's own measurements. */
  readonly #clock = new MovableClock(systemClock);
  #member: Member | undefined;
  #ui: DashboardRoutes | undefined;
  #accessLog: AccessFile | undefined;
  #raftLog: RaftLog | undefined;
  #home: StoreBackend | undefined;
  /** Messages that wait for the member while its store is surveyed. */
  #held: ToMember[] | undefined;
  #ticker: NodeJS.Timeout | undefined;
  #stopLooking = (): void => {};
  #turnRequested = false;
  #turnTimer: NodeJS.Timeout | undefined;
  #isStopping = false;
  /** Called when no call waits for its outcome. */
  #onIdle: (() => void) | undefined;
  #leaving = false;
  #isOut = false;

  constructor(data: MemberThreadData, { post, exit }: HostThread) {
    this.#gate = new ThreadGate(data.gate);
    this.#data = data;
    this.#requests = data.requests ?? defaultRequestLimits;
    this.#limits = serverLimitsFor(this.#requests);
    this.#post = post;
    this.#exit = exit;
    this.#log = systemLog({
      level: data.logLevel,
      caller: data.name,
      format: data.logFormat,
      write: data.logFeed && feedWriter(data.logFeed),
    });
    this.#news = new MembershipLog(this.#log, data.id);
    this.#reports = new StartReports(systemClock, (progress) =>
      this.#post({ kind: "progress", ...progress }),
    );
    this.#peers = new PeerNetwork(this.#log);
    const requestFlush = (): void => this.#requestTurn();
    const onMistake = (error: unknown): void => this.crash(error);
    this.#pages = new MemberPages(this.#log, { isTimed: data.metrics === "extensive" });
    const { stats } = this.#pages;
    const { http2, grpc, sockets, embedded } = this.#limits;
    this.#listener = new Listener({
      requestFlush,
      onMistake,
      log: this.#log,
      stats,
      http2: { ...http2, ...http2LimitsOf(data.door) },
      grpc,
      connectionsMax: clientConnectionsMax(),
    });
    this.#embedded = new BatchServer({
      requestFlush,
      onMistake,
      self: data.id,
      limits: embedded,
    });
    this.#sockets = new ClientSocketServer({
      attach: (port, limits) => this.#embedded.attach(port, limits),
      origins: data.door?.cors ?? [],
      limits: sockets,
    });
  }

  get log(): Log {
    return this.#log;
  }

  get revision(): number {
    return this.#member?.openState.revision ?? 0;
  }

  /** Whether this member has had a request or has a typed client, or is ending. */
  get isInUse(): boolean {
    return (
      this.#pages.stats.receivedBytes > 0 ||
      this.#embedded.clientCount > 0 ||
      this.#isStopping ||
      this.#leaving
    );
  }

  /** Serves a client of this thread. */
  acceptHttp2(stream: Duplex): void {
    this.#listener.acceptHttp2(stream);
  }

  /** Binds the ports for clients and peers. Everything else waits for `start`. */
  bind(): void {
    this.#bind().then(
      (port) => this.#post({ kind: "bound", port }),
      (error: unknown) => this.#fail(error, { permanent: true }),
    );
  }

  onMessage(message: ToMember): void {
    if (this.#leaving) return;
    if (this.#held !== undefined && message.kind !== "stop" && message.kind !== "die") {
      this.#held.push(message);
      return;
    }
    switch (message.kind) {
      case "start":
        // A slow disk may have delayed the start message of an earlier thread until this one was
        // running.
        if (this.#raftLog === undefined) this.#start(message).catch((error) => this.crash(error));
        break;
      case "peer":
        this.#peers.attach(MemberId(message.peer), message.port);
        break;
      case "client":
        this.#embedded.attach(overMessagePort(message.port, message.who === "owner"));
        break;
      case "campaign":
        this.#member?.handle({ kind: "campaign" });
        break;
      case "pause":
        Atomics.wait(message.gate, 0, 0, message.ms);
        break;
      case "advance":
        this.#clock.advance(message.ms);
        this.#member?.handle({ kind: "timePassed" });
        this.#post({ kind: "advanced", isBehind: this.#member?.isBehindClock === true });
        break;
      case "mute":
        this.#peers.mute(new Set(message.peers.map(MemberId)));
        break;
      case "ordered":
        this.#ui?.onOutcome(message.ticket, message.outcome);
        break;
      case "stop":
        void this.#stop(message);
        break;
      case "die":
        this.#leave(1);
        break;
    }
  }

  /** Stops the member after an unexpected error, since its state can no longer be trusted. */
  crash(error: unknown): void {
    this.#fail(error, { permanent: isPermanent(error, "run") });
  }

  async #bind(): Promise<number> {
    const { listen, mesh, door } = this.#data;
    const port = await bindClientDoor(this.#listener, listen, door);
    if (mesh !== undefined) await this.#peers.listen(mesh);
    return port;
  }

  async #start(message: StartMessage): Promise<void> {
    const { folders, incarnation } = message;
    const held: ToMember[] = [];
    this.#held = held;
    try {
      const { accessLog: wanted } = this.#data;
      this.#accessLog = wanted && new AccessFile(wanted, { log: this.#log, clock: systemClock });
      const guard = folders && new IncarnationGuard(path.dirname(folders.store), incarnation);
      const raftLog = this.#openLog(message, guard);
      this.#raftLog = raftLog;
      const file = folders && largeStoreFile(folders.store, raftLog);
      const builder = file
        ? await surveyStore(file, this.#log, this.#reports.of("check"))
        : undefined;
      if (this.#isStopping || this.#leaving) return;
      this.#open(message, raftLog, guard, builder);
    } catch (error) {
      this.#fail(error, { permanent: isPermanent(error, "start") });
    }
    this.#held = undefined;
    for (const each of held) this.onMessage(each);
  }

  #open(
    message: StartMessage,
    raftLog: RaftLog,
    guard: IncarnationGuard | undefined,
    builder: IndexBuilder | undefined,
  ): void {
    const { id, clusterId, timing, watchProgressMs, compaction, autoCompaction, changePolicy } =
      this.#data;
    const accessLog = this.#accessLog;
    const readMode = this.#data.leaseReads ? "lease" : "readIndex";
    const isAlone = message.folders === undefined && message.members.length === 1;
    const owner = { clusterId, memberId: id };
    this.#home = openStore({
      directory: message.folders?.store,
      ...(message.folders && { engine: message.folders.engine }),
      raftLog,
      owner,
      log: this.#log,
      gate: this.#gate,
      reports: this.#reports,
      isIntact: builder !== undefined,
    });
    this.#openMesh(message);
    const link = this.#pages.watchLink(this.#peers.link);
    const member = bootMember(
      {
        clusterId,
        id: MemberId(id),
        incarnation: message.incarnation,
        timing,
        readMode,
        ...(changePolicy && { changePolicy }),
        members: message.members,
        forceAlone: message.forceAlone === true,
        told: { birth: message.birth, name: this.#data.name, clientUrls: message.clientUrls },
        ...(watchProgressMs && { watchProgressMs }),
        ...(autoCompaction && { autoCompaction }),
        ...(this.#data.quota && { quota: this.#data.quota }),
        ...(this.#data.slowMs && { slowMs: this.#data.slowMs }),
        ...(this.#data.dataChecks && { dataChecks: this.#data.dataChecks }),
        eventBytesMax: messageBytesMax(this.#requests),
        // Without a disk, a lone member rebuilds its state from the log alone, so keep all of it.
        compaction: isAlone
          ? { snapshotEntries: Number.POSITIVE_INFINITY, snapshotBytes: Number.POSITIVE_INFINITY }
          : (compaction ?? {}),
      },
      {
        clock: this.#clock,
        random: systemRandom,
        log: this.#log,
        link,
        raftLog,
        home: this.#home,
        ...(message.folders && { births: new LogIdsFile(path.dirname(message.folders.store)) }),
        requestTurn: () => this.#requestTurn(),
        requestTurnIn: (ms) => this.#requestTurnIn(ms),
        onRowsRead: this.#reports.of("rows"),
        fail: (error) => this.#fail(error, { permanent: isPermanent(error, "run") }),
        onLeader: ({ leader, role, term }) => {
          this.#pages.onRole(role === "leader");
          this.#log.info("leader changed", { leader, role, term });
          this.#post({ kind: "leader", leader, role, term });
          this.#embedded.tellLeader(leader, term);
        },
        ...(accessLog && { onLeaseExpired: (lease, keys) => accessLog.tellExpired(lease, keys) }),
        onLinks: (members) => this.#onLinks(members),
        onRemoved: () => this.#onRemoved(),
      },
      builder,
    );
    this.#member = member;
    link.onFrame = (from, bytes) => member.handle({ kind: "frame", from, bytes });
    const auth = authOptionsOf(this.#data.auth, (error) => this.crash(error));
    const options = { ...auth, accessLog };
    const bound = bindMethods(member, this.#requests, options);
    const methods = withReflection(bound);
    this.#ui = this.#openUi(member, bound);
    const onMistake = (error: unknown): void => this.crash(error);
    const pages = this.#pages.open(member, MemberId(id), this.#data.dataChecks);
    const { stats } = this.#pages;
    const { upgrades } = this.#sockets;
    const access = accessOf(this.#data.door);
    const requestFlush = (): void => this.#requestTurn();
    const http = openHttpFrontend({
      methods,
      json: this.#data.door?.json !== false,
      pages: new Map([...pages, ...(this.#ui?.pages ?? [])]),
      stats,
      upgrades: new Map([...upgrades, ...(this.#ui?.upgrades ?? [])]),
      access,
      onMistake,
      requestFlush,
      limits: this.#limits.gateway,
    });
    this.#listener.serve(methods, http);
    this.#embedded.serve(methods);
    this.#ticker = setInterval(() => {
      // Check regularly: a member that writes nothing would otherwise continue to answer reads.
      guard?.check();
      member.handle({ kind: "tick" });
    }, timing.tickMs);
    this.#stopLooking = IdleMemory.watch(this.#log, () => this.#home?.engine.trim?.() === true);
    const lastIndex = raftLog.lastIndex();
    const lastTerm = raftLog.term(lastIndex) ?? Term(0);
    this.#post({ kind: "started", lastIndex, lastTerm });
    this.#requestTurn();
  }

  #openUi(member: Member, methods: BoundMethods): DashboardRoutes | undefined {
    const { ui = "off", hostWhitelist = [] } = this.#data.door ?? {};
    if (ui === "off") return undefined;
    return new DashboardRoutes({
      member,
      methods,
      hostWhitelist,
      mayWrite: ui === "write",
      clock: systemClock,
      log: this.#log,
      syncSec: this.#pages.syncSec,
      post: this.#data.mesh === undefined ? this.#post : undefined,
      onMistake: (error) => this.crash(error),
      openSockets: (offered) =>
        new ClientSocketServer({
          attach: (port, limits) => this.#embedded.attach(port, limits, offered),
          origins: ["*"],
          limits: this.#limits.sockets,
        }),
    });
  }

  #openMesh({ birth }: StartMessage): void {
    const { id, clusterId, mesh } = this.#data;
    if (mesh === undefined) return;
    this.#peers.open({
      self: { clusterId, id: MemberId(id), birth, peerUrls: mesh.urls },
      standingOf: (peer, told) => this.#member?.roster.standingOf(peer, told) ?? "stranger",
      onTurnedAway: (why, peer) => this.#onTurnedAway(why, peer),
      // Include members whose addition is not applied yet: one of them may be the voter that the
      // cluster needs to elect a leader.
      members: () => membersJson(clusterId, this.#member?.roster.links() ?? []),
    });
  }

  #onLinks(members: readonly LinkInfo[]): void {
    this.#news.note(members);
    this.#peers.follow(members);
    const ids = this.#member?.roster.removedIds() ?? [];
    if (ids.length > 0) this.#post({ kind: "removed", ids });
  }

  #onTurnedAway(why: TurnedAway, peer: MemberId): void {
    if (why === "removed") this.#onRemoved();
    else {
      const message = `member ${peer.toString(16)} knows this one with another data directory, and entries that it acknowledged are lost: remove this member from the cluster and add it again`;
      this.#fail(new NoPlaceError(message), { permanent: true });
    }
  }

  /** Lets open calls finish, including the one that removed this member. */
  #onRemoved(): void {
    if (this.#leaving || this.#isOut) return;
    this.#isOut = true;
    const message = `${this.#data.name} was removed from the cluster`;
    this.#log.warn("member stops permanently", { why: message });
    this.#post({ kind: "fault", message, permanent: true, removed: true });
    void this.#stop({ handOver: false });
  }

  #openLog(
    { folders, members, begunWith, mayCreate }: StartMessage,
    guard: IncarnationGuard | undefined,
  ): RaftLog {
    const { id, clusterId } = this.#data;
    return openRaftLog({
      disk: this.#pages.watchDisk(
        folders === undefined
          ? this.#sharedDisk()
          : new FsLogDisk(folders.log, () => guard?.check()),
      ),
      clock: systemClock,
      log: this.#log,
      owner: { clusterId, memberId: id },
      salt: () => randomBytes(8).readBigUInt64LE(),
      defer: (run) => void setImmediate(run),
      segmentBytesMax: folders === undefined ? memorySegmentBytesMax : segmentBytesMax,
      sync: folders === undefined ? "inline" : "auto",
      membership: { voters: begunWith.map(MemberId), outgoing: [], learners: [] },
      mayCreate,
      mayRefill:
        begunWith.length === 0 || members.some((member) => member.id !== id && !member.isLearner),
      recentBytesMax: recentLogBytesMax,
      onRead: this.#reports.of("log"),
    });
  }

  #sharedDisk(): LogDisk {
    return new SharedDisk(this.#data.sharedFiles, {
      onCreate: (name, buffer) => this.#post({ kind: "fileCreated", name, buffer }),
      onRemove: (name) => this.#post({ kind: "fileRemoved", name }),
      defer: (run) => void setImmediate(run),
    });
  }

  #requestTurn(): void {
    if (this.#turnRequested) return;
    this.#turnRequested = true;
    setImmediate(() => this.#turn());
  }

  #requestTurnIn(ms: number): void {
    this.#turnTimer ??= setTimeout(() => {
      this.#turnTimer = undefined;
      this.#requestTurn();
    }, ms);
  }

  #turn(): void {
    this.#turnRequested = false;
    if (this.#leaving) return;
    this.#member?.turn();
    this.#listener.flush();
    this.#embedded.flush();
    if (this.#member?.isIdle === true) this.#onIdle?.();
  }

  #fail(error: unknown, options: { permanent: boolean }): void {
    if (this.#leaving) return;
    const message = messageOf(error, this.#data);
    // The main thread prints errors that the user has to fix outside of the server.
    const level = isOfMachine(error) ? "debug" : "error";
    this.#log[level]("member stops", { why: message });
    this.#post({ kind: "fault", message, permanent: options.permanent });
    this.#leave(1);
  }

  async #stop({ handOver }: { readonly handOver: boolean }): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    const closed = handOver ? await this.#depart() : undefined;
    this.#member?.handle({ kind: "stop" });
    this.#listener.flush();
    this.#embedded.flush();
    this.#sockets.goAway();
    this.#ui?.close();
    await (closed?.done ?? this.#listener.close({ graceMs }));
    this.#leave(0);
  }

  /**
   * Waits until another member leads, closes the doors to new clients, and lets open calls finish,
   * for at most `handOverMsMax`.
   */
  async #depart(): Promise<{ readonly done: Promise<void> } | undefined> {
    const member = this.#member;
    if (member === undefined) return undefined;
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, handOverMsMax);
    });
    const isLed = new Promise<void>((resolve) => member.handOver(resolve));
    await Promise.race([isLed, late]);
    const done = this.#listener.close({ graceMs });
    const isIdle = new Promise<void>((resolve) => {
      this.#onIdle = resolve;
    });
    this.#requestTurn();
    await Promise.race([isIdle, late]);
    clearTimeout(timer);
    return { done };
  }

  // Ends like a crash, except that an LMDB batch on the pool must finish before the thread may end.
  #leave(code: number): void {
    if (this.#leaving) return;
    this.#leaving = true;
    // From now on the thread ends by itself. Terminating it while it closes could end the whole
    // process.
    this.#gate.enter();
    clearInterval(this.#ticker);
    this.#stopLooking();
    clearTimeout(this.#turnTimer);
    // If one of them throws, close the others all the same, and end the thread.
    this.#attempt(() => this.#peers.close());
    this.#attempt(() => this.#sockets.close());
    this.#attempt(() => this.#ui?.close());
    this.#attempt(() => this.#embedded.close());
    this.#attempt(() => this.#pages.close());
    this.#attempt(() => this.#raftLog?.close());
    const closed = [() => this.#home?.close(), () => this.#accessLog?.close()];
    const done = Promise.allSettled(closed.map((close) => this.#attempt(close)));
    done.then(() => this.#exit(code));
  }

  #attempt<T>(close: () => T): T | undefined {
    try {
      return close();
    } catch (error) {
      this.#log.error("member could not close", { why: messageOf(error, this.#data) });
      return undefined;
    }
  }
}

/** One line for the user: the member cannot take part in its cluster with this data. */
class NoPlaceError extends Error {
  override readonly name = "NoPlaceError";
}

/** The format that cluster/joining.ts reads. */
function membersJson(clusterId: bigint, members: readonly LinkInfo[]): string {
  return JSON.stringify({
    clusterId: clusterId.toString(16),
    members: members.map(({ id, name, peerUrls, isLearner }) => {
      return { id: id.toString(16), name, peerUrls, isLearner };
    }),
  });
}

/**
 * Errors that do not concern this member, such as a port in use or a package that does not load.
 */
function isOfMachine(error: unknown): boolean {
  if (error instanceof EngineFault) return error.trouble.kind === "noEngine";
  return error instanceof BindError;
}

function messageOf(error: unknown, data: MemberThreadData): string {
  if (!(error instanceof Error)) return String(error);
  if (isOfMachine(error) || error instanceof NotForcedError) return error.message;
  if (error instanceof AuthKeyError || error instanceof AccessFileError) return error.message;
  if (error instanceof NoPlaceError || error instanceof DataDifferError)
    return `${data.name}: ${error.message}`;
  const isOfDisk = [LogFault, EngineFault, DataDirError].some((kind) => error instanceof kind);
  return isOfDisk ? `${data.name}: ${error.message}` : (error.stack ?? error.message);
}
