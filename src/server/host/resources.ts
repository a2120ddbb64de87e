import { MovableClock } from "../../base/movableClock.ts";
import type { Log } from "../../base/ports.ts";
import { defaultRequestLimits, type RequestLimits } from "../../base/requestLimits.ts";
import { systemClock, systemLog } from "../../base/system.ts";
import { ThreadGate } from "../../base/threadGate.ts";
import type { Member } from "../../member/member.ts";
import type { StoreBackend } from "../../storage/storeBackend.ts";
import type { FsLogDisk } from "../../storage/wal/diskFs.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import { BatchServer } from "../listener/batchServer.ts";
import { ClientSocketServer } from "../listener/clientSocketServer.ts";
import { type ServerLimits, serverLimitsFor } from "../listener/limits.ts";
import { Listener } from "../listener/listener.ts";
import { feedWriter } from "../logging/outputs.ts";
import type { AccessFile } from "./accessFile.ts";
import { http2LimitsOf } from "./clientListeners.ts";
import type { FromMember, MemberThreadData } from "./control.ts";
import type { DashboardRoutes } from "./dashboardRoutes.ts";
import { MemberPages } from "./memberPages.ts";
import { FileBudget } from "./openFiles.ts";
import { PeerNetwork } from "./peerNetwork.ts";

interface ResourceHooks {
  readonly post: (message: FromMember) => void;
  readonly requestFlush: () => void;
  readonly onMistake: (error: unknown) => void;
}

export class HostResources {
  readonly data: MemberThreadData;
  readonly requests: RequestLimits;
  readonly limits: ServerLimits;
  readonly gate: ThreadGate;
  /** Sends a message to the main thread. */
  readonly post: (message: FromMember) => void;
  readonly log: Log;
  readonly listener: Listener;
  readonly embedded: BatchServer;
  readonly sockets: ClientSocketServer;
  readonly peers: PeerNetwork;
  readonly pages: MemberPages;
  /** Clock for leases, compactions and the member's own measurements. */
  readonly clock = new MovableClock(systemClock);
  // The rest is undefined until startup has opened it.
  accessLog: AccessFile | undefined;
  logDisk: FsLogDisk | undefined;
  raftLog: RaftLog | undefined;
  backend: StoreBackend | undefined;
  member: Member | undefined;
  dashboard: DashboardRoutes | undefined;
  stopIdleMemory: (() => void) | undefined;

  constructor(data: MemberThreadData, { post, requestFlush, onMistake }: ResourceHooks) {
    this.gate = new ThreadGate(data.gate);
    this.data = data;
    this.requests = data.requests ?? defaultRequestLimits;
    this.limits = serverLimitsFor(this.requests);
    this.post = post;
    this.log = systemLog({
      level: data.logLevel,
      caller: data.name,
      format: data.logFormat,
      write: data.logFeed && feedWriter(data.logFeed),
    });
    const files = fileBudgetOf(data, this.log);
    this.peers = new PeerNetwork(this.log, files?.shares.peers);
    this.pages = new MemberPages(this.log, {
      isTimed: data.metrics === "extensive",
      peerTls: data.mesh?.tls,
    });
    const { stats } = this.pages;
    const { http2, grpc, sockets, embedded } = this.limits;
    this.listener = new Listener({
      requestFlush,
      onMistake,
      log: this.log,
      stats,
      http2: { ...http2, ...http2LimitsOf(data.door) },
      grpc,
      connectionsMax: data.door?.connectionsMax,
      metricsConnectionsMax: files?.shares.metrics,
      files,
    });
    this.embedded = new BatchServer({
      requestFlush,
      onMistake,
      self: data.id,
      limits: embedded,
    });
    this.sockets = new ClientSocketServer({
      attach: (port, limits) => this.embedded.attach(port, limits),
      origins: data.door?.cors ?? [],
      limits: sockets,
    });
  }

  /** Sends the responses that are waiting. */
  flush(): void {
    this.listener.flush();
    this.embedded.flush();
  }
}

function fileBudgetOf({ files, mesh, door }: MemberThreadData, log: Log): FileBudget | undefined {
  if (files === undefined) return undefined;
  const budget = new FileBudget(files, {
    hasPeerPort: mesh !== undefined,
    hasMetricsPort: door?.more?.some(({ serves }) => serves === "metrics") === true,
  });
  const { clients } = budget.shares;
  if (door?.connectionsMax !== undefined && door.connectionsMax > clients) {
    log.warn("the open file limit allows fewer client connections than configured", {
      configured: door.connectionsMax,
      connections: clients,
      hint: "raise ulimit -n",
    });
  }
  return budget;
}
