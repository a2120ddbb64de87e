// Starts a member: binds its ports, opens its log and store, connects it to its peers and serves it.

import { randomBytes } from "node:crypto";
import path from "node:path";
import { MemberId, Term } from "../../base/brand.ts";
import { systemClock, systemRandom } from "../../base/system.ts";
import { bootMember } from "../../member/boot.ts";
import type { Member } from "../../member/member.ts";
import type { LinkInfo } from "../../member/membership/memberInfo.ts";
import { memberSettings } from "../../member/settings.ts";
import type { IndexBuilder } from "../../state/mvcc/indexBuilder.ts";
import { IncarnationGuard } from "../../storage/directory/incarnationGuard.ts";
import { LogIdsFile } from "../../storage/directory/logIdsFile.ts";
import { FsLogDisk } from "../../storage/wal/diskFs.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import type { LogDisk } from "../../storage/wal/logDisk.ts";
import { openRaftLog } from "../../storage/wal/raftLog.ts";
import { SharedDisk } from "../../storage/wal/sharedDisk.ts";
import { type BoundMethods, bindMethods } from "../api/methods.ts";
import { EnrollmentService } from "../enrollment/service.ts";
import { withReflection } from "../grpc/reflection.ts";
import { ClientSocketServer } from "../listener/clientSocketServer.ts";
import { openHttpFrontend } from "../listener/httpFrontend.ts";
import type { Exclusion } from "../transport/handshake.ts";
import { AccessFile } from "./accessFile.ts";
import { authOptionsOf } from "./authOptions.ts";
import { accessOf, bindClientListeners } from "./clientListeners.ts";
import type { ToMember } from "./control.ts";
import { DashboardRoutes } from "./dashboardRoutes.ts";
import type { EventLoop } from "./eventLoop.ts";
import { LostDataError } from "./failure.ts";
import { IdleMemory } from "./idleMemory.ts";
import { MembershipLog } from "./membershipLog.ts";
import { largeStoreFile, openStore } from "./openStore.ts";
import { isPermanent } from "./permanent.ts";
import type { HostResources } from "./resources.ts";
import type { Shutdown } from "./shutdown.ts";
import { StartReports } from "./startReports.ts";
import { surveyStore } from "./storeSurvey.ts";

/** Log entries kept in memory for peers that lag slightly. */
const recentLogBytesMax = 4 << 20;
const segmentBytesMax = 16 << 20;
/** Smaller, since without a disk there is nothing to preallocate. */
const memorySegmentBytesMax = 8 << 20;

export type StartMessage = Extract<ToMember, { kind: "start" }>;

export class Startup {
  readonly #host: HostResources;
  readonly #loop: EventLoop;
  readonly #shutdown: Shutdown;
  readonly #membershipLog: MembershipLog;
  readonly #reports: StartReports;

  constructor(host: HostResources, loop: EventLoop, shutdown: Shutdown) {
    this.#host = host;
    this.#loop = loop;
    this.#shutdown = shutdown;
    this.#membershipLog = new MembershipLog(host.log, host.data.id);
    this.#reports = new StartReports(systemClock, (progress) =>
      host.post({ kind: "progress", ...progress }),
    );
  }

  /** @returns the client port. */
  async bind(): Promise<number> {
    const { listen, mesh, door } = this.#host.data;
    const port = await bindClientListeners(this.#host.listener, listen, door);
    if (mesh !== undefined) await this.#host.peers.listen(mesh);
    return port;
  }

  async start(message: StartMessage): Promise<void> {
    const { folders, incarnation } = message;
    try {
      const { accessLog: wanted } = this.#host.data;
      this.#host.accessLog =
        wanted && new AccessFile(wanted, { log: this.#host.log, clock: systemClock });
      const guard = folders && new IncarnationGuard(path.dirname(folders.store), incarnation);
      const raftLog = this.#openLog(message, guard);
      this.#host.raftLog = raftLog;
      const file = folders && largeStoreFile(folders.store, raftLog);
      const builder = file
        ? await surveyStore(file, this.#host.log, this.#reports.of("check"))
        : undefined;
      if (this.#shutdown.hasBegun) return;
      const member = this.#openMember(message, raftLog, builder);
      this.#serve(member);
      this.#run(member, raftLog, guard);
    } catch (error) {
      this.#shutdown.fail(error, { permanent: isPermanent(error, "start") });
    }
  }

  #openMember(message: StartMessage, raftLog: RaftLog, builder: IndexBuilder | undefined): Member {
    const { id, clusterId, timing } = this.#host.data;
    const accessLog = this.#host.accessLog;
    const isAlone = message.folders === undefined && message.members.length === 1;
    const owner = { clusterId, memberId: id };
    this.#host.backend = openStore({
      directory: message.folders?.store,
      ...(message.folders && { engine: message.folders.engine }),
      raftLog,
      owner,
      log: this.#host.log,
      gate: this.#host.gate,
      reports: this.#reports,
      isIntact: builder !== undefined,
    });
    this.#openMesh(message);
    const link = this.#host.pages.watchLink(this.#host.peers.link);
    const member = bootMember(
      {
        identity: {
          clusterId,
          id: MemberId(id),
          incarnation: message.incarnation,
          members: message.members,
          forceAlone: message.forceAlone === true,
          attributes: {
            birth: message.birth,
            name: this.#host.data.name,
            clientUrls: message.clientUrls,
          },
        },
        settings: memberSettings({
          ...this.#host.data,
          // Without a disk, a lone member rebuilds its state from the log alone, so keep all of it.
          ...(isAlone && { compaction: { snapshotEntries: Infinity, snapshotBytes: Infinity } }),
        }),
      },
      {
        clock: this.#host.clock,
        random: systemRandom,
        log: this.#host.log,
        link,
        raftLog,
        home: this.#host.backend,
        ...(message.folders && { births: new LogIdsFile(path.dirname(message.folders.store)) }),
        requestTurn: this.#loop.requestTurn,
        requestTurnIn: this.#loop.requestTurnIn,
        onRowsRead: this.#reports.of("rows"),
        fail: (error) => this.#shutdown.crash(error),
        onLeader: ({ leader, role, term }) => {
          this.#host.pages.onRole(role === "leader");
          this.#host.log.info("leader changed", { leader, role, term });
          this.#host.post({ kind: "leader", leader, role, term });
          this.#host.embedded.tellLeader(leader, term);
        },
        ...(accessLog && { onLeaseExpired: (lease, keys) => accessLog.tellExpired(lease, keys) }),
        onLinks: (members) => this.#onLinks(members),
        onRemoved: () => this.#shutdown.onRemoved(),
      },
      builder,
    );
    this.#host.member = member;
    link.onFrame = (from, bytes) => member.handle({ kind: "frame", from, bytes });
    this.#host.peers.onEvent = (event) => member.handle(event);
    const { data, peers, log } = this.#host;
    if (data.mesh?.enrollment !== undefined) {
      const electionMs = timing.tickMs * timing.electionTicks;
      peers.enrollment = new EnrollmentService(data.mesh.enrollment, {
        member,
        link,
        log,
        electionMs,
      });
    }
    return member;
  }

  #serve(member: Member): void {
    const { accessLog } = this.#host;
    const auth = authOptionsOf(this.#host.data.auth, (error) => this.#shutdown.crash(error));
    const options = { ...auth, accessLog };
    const bound = bindMethods(member.service, this.#host.requests, options);
    const methods = withReflection(bound);
    this.#host.dashboard = this.#openDashboard(member, bound);
    const onMistake = (error: unknown): void => this.#shutdown.crash(error);
    const pages = this.#host.pages.open(member, member.id, this.#host.data.dataChecks);
    const { stats } = this.#host.pages;
    const { upgrades } = this.#host.sockets;
    const access = accessOf(this.#host.data.door);
    const http = openHttpFrontend({
      methods,
      json: this.#host.data.door?.json !== false,
      pages: new Map([...pages, ...(this.#host.dashboard?.pages ?? [])]),
      stats,
      upgrades: new Map([...upgrades, ...(this.#host.dashboard?.upgrades ?? [])]),
      access,
      onMistake,
      limits: this.#host.limits.gateway,
    });
    this.#host.listener.serve(methods, http);
    this.#host.embedded.serve(methods);
  }

  #run(member: Member, raftLog: RaftLog, guard: IncarnationGuard | undefined): void {
    this.#loop.startTicks(this.#host.data.timing.tickMs, () => {
      // Check regularly: a member that writes nothing would otherwise continue to answer reads.
      guard?.check();
      this.#host.peers.tick();
      member.handle({ kind: "tick" });
    });
    this.#host.stopIdleMemory = IdleMemory.watch(
      this.#host.log,
      () => this.#host.backend?.engine.trim?.() === true,
    );
    const lastIndex = raftLog.lastIndex();
    const lastTerm = raftLog.term(lastIndex) ?? Term(0);
    this.#host.post({ kind: "started", lastIndex, lastTerm });
    this.#loop.requestTurn();
  }

  #openDashboard(member: Member, methods: BoundMethods): DashboardRoutes | undefined {
    const { ui = "off", hostWhitelist = [] } = this.#host.data.door ?? {};
    if (ui === "off") return undefined;
    return new DashboardRoutes({
      member,
      methods,
      hostWhitelist,
      mayWrite: ui === "write",
      clock: systemClock,
      log: this.#host.log,
      syncSec: this.#host.pages.syncSec,
      link: this.#host.peers.link,
      post: this.#host.data.mesh === undefined ? this.#host.post : undefined,
      onMistake: (error) => this.#shutdown.crash(error),
      openSockets: (offered) =>
        new ClientSocketServer({
          attach: (port, limits) => this.#host.embedded.attach(port, limits, offered),
          origins: ["*"],
          limits: this.#host.limits.sockets,
        }),
    });
  }

  #openMesh({ birth }: StartMessage): void {
    const { id, clusterId, mesh } = this.#host.data;
    if (mesh === undefined) return;
    this.#host.peers.open({
      self: { clusterId, id: MemberId(id), birth, peerUrls: mesh.urls },
      electionTicks: this.#host.data.timing.electionTicks,
      standingOf: (peer, told) =>
        this.#host.member?.internals.roster.standingOf(peer, told) ?? "stranger",
      onExcluded: (why, peer) => this.#onExcluded(why, peer),
      // Include members whose addition is not applied yet: one of them may be the voter that the
      // cluster needs to elect a leader.
      members: () => membersJson(clusterId, this.#host.member?.internals.roster.links() ?? []),
    });
  }

  #onLinks(members: readonly LinkInfo[]): void {
    this.#membershipLog.note(members);
    this.#host.peers.follow(members);
    // Blocking I/O is cheaper, but a member whose clients could use a peer with a different disk
    // must stay responsive when its own disk hangs.
    const { data, logDisk, log } = this.#host;
    if (data.mesh !== undefined && members.length > 1) logDisk?.runInBackground(log);
    const ids = this.#host.member?.internals.roster.removedIds() ?? [];
    if (ids.length > 0) this.#host.post({ kind: "removed", ids });
  }

  #onExcluded(why: Exclusion, peer: MemberId): void {
    if (why === "removed") this.#shutdown.onRemoved();
    else {
      const message = `member ${peer.toString(16)} knows this member with a different data directory, so entries that it acknowledged are lost: remove this member from the cluster and add it again`;
      this.#shutdown.fail(new LostDataError(message), { permanent: true });
    }
  }

  #openLog(
    { folders, members, begunWith, mayCreate }: StartMessage,
    guard: IncarnationGuard | undefined,
  ): RaftLog {
    const { id, clusterId } = this.#host.data;
    this.#host.logDisk = folders && new FsLogDisk(folders.log, () => guard?.check());
    return openRaftLog({
      disk: this.#host.pages.watchDisk(this.#host.logDisk ?? this.#sharedDisk()),
      clock: systemClock,
      log: this.#host.log,
      owner: { clusterId, memberId: id },
      salt: () => randomBytes(8).readBigUInt64LE(),
      defer: (run) => void setImmediate(run),
      segmentBytesMax: folders === undefined ? memorySegmentBytesMax : segmentBytesMax,
      sync: folders === undefined ? "inline" : "auto",
      membership: { voters: begunWith.map(MemberId), outgoing: [], learners: [] },
      mayCreate,
      mayRepair:
        begunWith.length === 0 || members.some((member) => member.id !== id && !member.isLearner),
      recentBytesMax: recentLogBytesMax,
      onRead: this.#reports.of("log"),
    });
  }

  #sharedDisk(): LogDisk {
    return new SharedDisk(this.#host.data.sharedFiles, {
      onCreate: (name, buffer) => this.#host.post({ kind: "fileCreated", name, buffer }),
      onRemove: (name) => this.#host.post({ kind: "fileRemoved", name }),
      defer: (run) => void setImmediate(run),
    });
  }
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
