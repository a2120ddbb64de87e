// A complete cluster in this process: the API for programs, tests, benchmarks and `quorlet dev`.

import { MemberId } from "../base/brand.ts";
import type { Log } from "../base/ports.ts";
import { StartError } from "../base/startError.ts";
import { systemLog } from "../base/system.ts";
import { Client } from "../client/client.ts";
import { asUser } from "../client/connection/authChannel.ts";
import type { BatchChannel } from "../client/connection/batchChannel.ts";
import type { Channel, ClientOptions } from "../client/connection/channel.ts";
import { retryTransient, type WaitOptions, within } from "../client/connection/retry.ts";
import { clientOptions, waitOptions } from "../client/options.ts";
import { warnUnknownOptions } from "../client/unknownOptions.ts";
import type { MemberInfo } from "../member/membership/memberInfo.ts";
import type { ClientListeners } from "../server/host/control.ts";
import { checkOpenFiles } from "../server/host/openFiles.ts";
import { memberDirectory } from "../storage/directory/dataDir.ts";
import type { ProxyOptions } from "./clientProxies.ts";
import type { ClientProxy } from "./clientProxy.ts";
import { ClusterClock } from "./clusterClock.ts";
import {
  type ClusterOptions,
  checkOptions,
  type MemberHandle,
  type MemberNotice,
  settingsOf,
} from "./clusterOptions.ts";
import { clientTlsOf } from "./clusterTls.ts";
import { runDashboardAction } from "./dashboardActions.ts";
import { type DataLocation, openDataLocation, planCluster } from "./dataLocation.ts";
import { EmbeddedClients } from "./embeddedClients.ts";
import { Faults } from "./faults.ts";
import { findMember, type MemberSelector } from "./findMember.ts";
import { whileHeld } from "./heldProcess.ts";
import { type ClusterSeed, isWhole, type MemberSeed } from "./identity.ts";
import { feedTo } from "./logFeed.ts";
import type { MemberState } from "./memberState.ts";
import { Mesh } from "./mesh.ts";
import { requestAddMember, requestRemoveMember } from "./operator.ts";
import { Supervisor, type SupervisorHooks } from "./supervisor.ts";
import { Waiters } from "./waiters.ts";

/** Longest wait for a leader; an election takes a second or two. */
const settleMsMax = 10_000;

const noSupervisors: readonly Supervisor[] = [];

export class Cluster implements AsyncDisposable {
  /** Injects faults: crashed or paused threads and lost connections. */
  readonly faults: Faults;
  /** Advances the members' clocks, to test what depends on time. */
  readonly clock: ClusterClock;
  readonly #options: ClusterOptions;
  /** Settings for clients' connections. */
  readonly #listeners: ClientListeners;
  readonly #log: Log;
  readonly #seed: ClusterSeed;
  /** Follows the membership; other objects share this array. */
  readonly #supervisors: Supervisor[];
  /** The members' initial data, by id. */
  readonly #seeds: Map<MemberId, MemberSeed>;
  readonly #mesh: Mesh;
  readonly #clients: EmbeddedClients;
  readonly #logEnds = new Map<MemberId, { lastIndex: number; lastTerm: number }>();
  /** Woken after every change of a member's state. */
  readonly #waiters: Waiters;
  #location: DataLocation | undefined;
  /**
   * Members that are being removed. The caller of `removeMember` and the report of another member
   * share one promise.
   */
  readonly #removals = new Map<MemberId, Promise<void>>();
  /** Names of all present and former members. */
  readonly #names: Set<string>;
  /** Why members are down although they should run, by id. */
  readonly #failures = new Map<MemberId, string>();
  /** Settles when the latest thread of a member serves the client proxies. */
  readonly #proxiesBound = new WeakMap<Supervisor, Promise<unknown>>();
  /** Whether members that bind their ports now are restarting. */
  #started = false;
  /** Whether the first start has succeeded. */
  #ready = false;
  #closing: Promise<void> | undefined;

  private constructor(options: ClusterOptions, seed: ClusterSeed) {
    this.#options = options;
    const { cors, host = "127.0.0.1", tls, ui = "off", clientConnectionsMax } = options;
    this.#listeners = {
      ui,
      ...(clientConnectionsMax && { connectionsMax: clientConnectionsMax }),
      ...(cors && { cors }),
      ...(tls && { tls: clientTlsOf(tls, host) }),
    };
    this.#seed = seed;
    this.#names = new Set(seed.members.map(({ name }) => name));
    this.#log = systemLog({
      level: options.logLevel ?? "silent",
      caller: "cluster",
      format: options.logFormat,
      write: options.onLog,
    });
    this.#waiters = new Waiters({
      log: this.#log,
      ...(options.onWaiting && { onWaiting: options.onWaiting }),
    });
    this.#mesh = new Mesh((member, { peer, port }) =>
      this.#supervisor(member).post({ kind: "peer", peer, port }),
    );
    const present = seed.members.filter(({ removed }) => !removed);
    this.#seeds = new Map(present.map((member) => [member.id, member]));
    this.#supervisors = present.map((member, i) =>
      this.#newSupervisor(member, options.clientPorts?.[i] ?? 0),
    );
    this.#clients = new EmbeddedClients(this.#supervisors);
    const { ca } = this;
    this.faults = new Faults(this.#supervisors, { host, tls: tls && { ...(ca && { ca }) } });
    this.clock = new ClusterClock({
      supervisors: this.#supervisors,
      faults: this.faults,
      timing: options.timing,
      compacts: options.autoCompaction !== undefined,
      clients: () => [
        ...this.#clients.channels,
        ...this.faults.proxies.all.flatMap((proxy) => proxy.reachableChannels),
      ],
      settled: () => this.#settled(),
    });
  }

  /**
   * Starts a cluster in this process and resolves when it accepts writes.
   * @throws {RangeError} if an option has an invalid value.
   * @throws {StartError} or DataDirError if a port or directory cannot be used. All threads are
   * stopped in that case.
   * @example
   * await using cluster = await Cluster.start({ members: 3, dataDir: "data" });
   */
  static async start(options: ClusterOptions = {}): Promise<Cluster> {
    checkOptions(options);
    const { seed } = await planCluster(options.members ?? 3, options.dataDir);
    if (!isWhole(seed)) {
      throw new StartError(
        `${options.dataDir} holds one member of a larger cluster: start it with quorlet --name NAME --data-dir DIR`,
      );
    }
    const count = seed.members.filter(({ removed }) => !removed).length;
    const wanted = options.members ?? count;
    if (count !== wanted) {
      throw new StartError(`${options.dataDir} holds a cluster of ${count} members, not ${wanted}`);
    }
    const cluster = new Cluster(options, seed);
    const giveUp = (): void => void cluster.close();
    options.signal?.addEventListener("abort", giveUp, { once: true });
    try {
      options.signal?.throwIfAborted();
      await cluster.#start();
    } catch (error) {
      await cluster.close();
      throw options.signal?.aborted === true ? options.signal.reason : error;
    } finally {
      options.signal?.removeEventListener("abort", giveUp);
    }
    return cluster;
  }

  /** host:port of each member for clients, in the order of `member`. */
  get endpoints(): readonly string[] {
    return this.#supervisors.map((supervisor) => supervisor.endpoint);
  }

  /**
   * The certificate created for `tls: "self-signed"`: `connect(cluster.endpoints, { tls: { ca:
   * cluster.ca } })`.
   */
  get ca(): string | undefined {
    const { tls } = this.#listeners;
    return tls !== undefined && "auto" in tls ? tls.own?.cert : undefined;
  }

  /** The current members. */
  get members(): readonly MemberHandle[] {
    return this.#supervisors.map((_, i) => this.member(i));
  }

  /** The ID that appears in response headers. */
  get clusterId(): bigint {
    return this.#seed.clusterId;
  }

  /**
   * Returns a member by its name or zero-based index.
   * @throws {RangeError} if there is no such member.
   * @example
   * await cluster.member(0).kill();
   */
  member(member: MemberSelector): MemberHandle {
    const supervisor = findMember(this.#supervisors, member);
    return {
      name: supervisor.name,
      id: supervisor.id,
      endpoint: supervisor.endpoint,
      state: supervisor.state,
      role: supervisor.role === "leader" ? "leader" : "follower",
      kill: () => this.faults.kill(supervisor.name),
      restart: () => this.#restart(supervisor),
    };
  }

  /**
   * Waits for a leader and returns it.
   * @param options.except the name of a member to ignore, such as a leader that was partitioned.
   * @example
   * const { name } = await cluster.leader();
   */
  async leader(options: { readonly except?: string } & WaitOptions = {}): Promise<MemberHandle> {
    warnUnknownOptions("cluster.leader", options, { except: true, ...waitOptions });
    const { except } = options;
    const leads = ({ name, role }: Supervisor): boolean => role === "leader" && name !== except;
    const isLed = (): boolean => {
      this.#throwIfRemoved([]);
      return this.#supervisors.some(leads);
    };
    await whileHeld(() => within(this.#waiters.until(isLed), options));
    // A paused or partitioned leader may not know yet that it has been replaced.
    const term = Math.max(...this.#supervisors.filter(leads).map((member) => member.term));
    return this.member(
      this.#supervisors.findIndex((member) => leads(member) && member.term === term),
    );
  }

  /**
   * Adds a member in a new thread. Resolves when it accepts requests and knows the leader; it may
   * still be catching up.
   * @throws {EtcdError} if the cluster has no healthy quorum or has too many learners.
   * @example
   * const learner = await cluster.addMember({ learner: true });
   */
  async addMember(options: { learner?: boolean } = {}): Promise<MemberHandle> {
    warnUnknownOptions("cluster.addMember", options, { learner: true });
    const { learner = false } = options;
    const name = this.#freeName();
    this.#names.add(name);
    const peerUrls = [`inproc://${name}`];
    const id = MemberId(
      await this.asOwner((channel) => requestAddMember(channel, { peerUrls, learner })),
    );
    const seed = { name, id, peerUrls, joined: true };
    await this.#location?.addToMarker(seed);
    const supervisor = this.#newSupervisor(seed, 0);
    this.#seeds.set(id, seed);
    this.#supervisors.push(supervisor);
    supervisor.spawn();
    await this.#until(
      () => supervisor.state === "serving" && supervisor.leader !== 0n,
      [supervisor],
    );
    await this.#proxiesBound.get(supervisor);
    return this.member(this.#supervisors.indexOf(supervisor));
  }

  /**
   * Removes a member permanently and stops its thread.
   * @throws {EtcdError} if the remaining members would have no quorum.
   * @example
   * await cluster.removeMember(cluster.member(2).id);
   */
  async removeMember(id: bigint): Promise<void> {
    const wasMember = this.#seeds.has(MemberId(id));
    try {
      await this.asOwner((channel) => requestRemoveMember(channel, id));
    } catch (error) {
      // A member that removes itself may be disconnected before its response arrives.
      if (!wasMember || !this.#removals.has(MemberId(id))) throw error;
    }
    await this.#stopRemoved(MemberId(id));
  }

  /**
   * Creates a client within this process, over MessagePorts. Close it when done; closing the
   * cluster closes it, too. With authentication enabled, it needs a user like any other client.
   * @example
   * await cluster.client().put("port", "8080");
   */
  client(options: ClientOptions = {}): Client {
    warnUnknownOptions("cluster.client", options, clientOptions);
    return new Client(asUser(this.connect(options), options));
  }

  /**
   * Opens dedicated endpoints for one client, to inject faults between it and the cluster.
   * @throws {RangeError} if a member is down or paused, or a port is in use.
   * @example
   * await (await cluster.proxy()).isolate();
   */
  proxy(options: ProxyOptions = {}): Promise<ClientProxy> {
    return this.faults.proxies.open(options);
  }

  /** Creates the channel of a client, with a port to every member. @internal */
  connect(options: ClientOptions = {}): BatchChannel {
    return this.#clients.connect("guest", options);
  }

  /**
   * Allows the process to exit without `close`. To the members, such an exit is a crash.
   * @example
   * cluster.unref();
   */
  unref(): void {
    for (const supervisor of this.#supervisors) supervisor.unref();
  }

  /**
   * Shuts down all members and closes the in-process clients. Calling it again has no effect.
   * @example
   * await cluster.close();
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /**
   * Stops accepting requests and finishes the open ones, while all members still form a quorum.
   * @internal
   */
  async drain(): Promise<void> {
    this.faults.heal();
    await Promise.all(this.#supervisors.map((supervisor) => supervisor.drain()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Makes calls that need no user.
   * @internal
   */
  async asOwner<T>(send: (channel: Channel) => Promise<T>): Promise<T> {
    const channel = this.#clients.connect("owner");
    try {
      return await send(channel);
    } finally {
      channel.close();
    }
  }

  /** Ends the thread of a member that the cluster has removed, unless it has already ended. */
  #stopRemoved(id: MemberId): Promise<void> {
    const removal = this.#removals.get(id) ?? this.#stopRemovedOnce(id);
    this.#removals.set(id, removal);
    return removal;
  }

  async #stopRemovedOnce(id: MemberId): Promise<void> {
    const i = this.#supervisors.findIndex((supervisor) => supervisor.id === id);
    const [supervisor] = i < 0 ? [] : this.#supervisors.splice(i, 1);
    if (supervisor === undefined) return;
    this.#seeds.delete(id);
    this.#failures.delete(id);
    this.#detach(id);
    await supervisor.stop({ handOver: false });
    await this.#location?.retire(id);
    this.#notify(supervisor, "removed", `${supervisor.name} was removed from the cluster`);
  }

  #initialVoters(): readonly MemberId[] {
    return this.#seed.members.filter(({ joined }) => !joined).map(({ id }) => id);
  }

  #freeName(): string {
    for (let i = 1; ; i++) if (!this.#names.has(`m${i}`)) return `m${i}`;
  }

  #newSupervisor({ name, id }: MemberSeed, port: number): Supervisor {
    const { host = "127.0.0.1" } = this.#options;
    const data = {
      name,
      id,
      clusterId: this.#seed.clusterId,
      listen: { host, port },
      listeners: this.#listeners,
      settings: settingsOf(this.#options),
    };
    const { onLog } = this.#options;
    const newLogFeed = onLog && (() => feedTo(onLog));
    return new Supervisor(data, { id, log: this.#log, hooks: this.#hooks(), newLogFeed });
  }

  async #start(): Promise<void> {
    checkOpenFiles(this.#supervisors.length);
    for (const supervisor of this.#supervisors) supervisor.spawn();
    await this.#until(() => this.#all("bound"));
    const { dataDir, storeEngine, walDir } = this.#options;
    const location = await openDataLocation(this.#seed, dataDir, {
      ...(storeEngine && { storeEngine }),
      ...(walDir && { logDirectoryOf: (id) => memberDirectory(walDir, id) }),
      log: this.#log,
    });
    this.#location = location;
    // If the cluster was closed meanwhile, nothing else would release the directory.
    if (this.#closing !== undefined) await location.release();
    this.#throwIfRemoved([]);
    for (const supervisor of this.#supervisors) await this.#boot(supervisor);
    this.#mesh.connect(this.#supervisors.map((supervisor) => supervisor.id));
    this.#started = true;
    await this.#untilQuorumServes();
    this.#electBest();
    await this.#awaitQuorum();
    this.#ready = true;
    // Report members that cannot serve, although the others do not wait for them.
    for (const supervisor of this.#supervisors) {
      const reason = this.#failures.get(supervisor.id);
      if (reason !== undefined) this.#notify(supervisor, "failed", reason);
    }
  }

  async #untilQuorumServes(): Promise<void> {
    const serving = (): number =>
      this.#supervisors.filter(({ state }) => state === "serving").length;
    await this.#until(
      () => serving() + this.#failures.size >= this.#supervisors.length,
      noSupervisors,
    );
    if (2 * serving() > this.#supervisors.length) return;
    const [reason = "a majority of the members failed to start"] = this.#failures.values();
    throw new StartError(reason);
  }

  async #close(): Promise<void> {
    this.#clients.close();
    for (const proxy of this.faults.proxies.all) proxy.closeNow();
    this.faults.heal();
    await Promise.all(this.#supervisors.map((supervisor) => supervisor.stop({ handOver: false })));
    await this.#location?.release();
    this.#waiters.wake();
  }

  /** @returns whether the member's thread was started. */
  async #boot(supervisor: Supervisor): Promise<boolean> {
    if (this.#location === undefined) return false;
    try {
      return await supervisor.boot(this.#location, () => ({
        clientUrls: [this.#urlOf(supervisor)],
        members: this.#memberInfos(),
        initialVoters: this.#seeds.get(supervisor.id)?.joined === true ? [] : this.#initialVoters(),
      }));
    } catch (error) {
      supervisor.giveUp(error);
      return false;
    }
  }

  // Lets the member with the newest log campaign at once, since all logs are known, instead of
  // waiting for an election timeout.
  #electBest(): void {
    const ends = [...this.#logEnds].sort(
      ([, a], [, b]) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex,
    );
    const best = ends[0];
    if (best !== undefined) this.#supervisor(best[0]).post({ kind: "campaign" });
  }

  /**
   * Waits for a linearizable read, which proves that the leader has committed an entry of its
   * term. It asks for the list of members, since reading a key would count as a user's read, and
   * might be logged as slow.
   */
  async #awaitQuorum(): Promise<void> {
    await this.#until(() => this.#supervisors.some(({ role }) => role === "leader"), noSupervisors);
    const client = new Client(this.#clients.connect("owner"));
    const reading = new AbortController();
    const { signal } = reading;
    let hasResponded = false;
    const read = retryTransient(() => client.memberList({ signal }), signal).finally(() => {
      hasResponded = true;
      this.#waiters.wake();
    });
    try {
      await Promise.all([read, this.#until(() => hasResponded, noSupervisors)]);
    } finally {
      reading.abort();
      client.close();
    }
  }

  /** Waits for a linearizable read, at most for `settleMsMax`. */
  async #settled(): Promise<void> {
    const send = (channel: Channel): Promise<unknown> =>
      new Client(channel).memberList({ timeoutMs: settleMsMax, retryForMs: settleMsMax });
    await this.asOwner(send).catch(() => {});
  }

  /** @throws {StartError} also if the cluster removes the member meanwhile. */
  async #restart(supervisor: Supervisor): Promise<void> {
    this.#throwIfRemoved([supervisor]);
    this.#failures.delete(supervisor.id);
    if (supervisor.state === "down" || supervisor.state === "failed") supervisor.spawn();
    await this.#until(() => supervisor.state === "serving", [supervisor]);
    await this.#proxiesBound.get(supervisor);
  }

  #hooks(): SupervisorHooks {
    return {
      onBound: (supervisor) => {
        // At the first start, all members wait until every port is known.
        if (this.#started) void this.#rejoin(supervisor);
        this.#waiters.wake();
      },
      onServing: (supervisor, end) => {
        this.#failures.delete(supervisor.id);
        this.#logEnds.set(supervisor.id, end);
        this.#notify(supervisor, "serving", "");
      },
      onLeader: () => this.#waiters.wake(),
      onDown: (supervisor, reason) => {
        // During the first start, report an error at once instead of retrying: a person is waiting.
        if (!this.#ready) this.#failures.set(supervisor.id, reason);
        this.#detach(supervisor.id);
        this.#notify(supervisor, "down", reason);
      },
      onFailed: (supervisor, reason) => {
        this.#failures.set(supervisor.id, reason);
        this.#detach(supervisor.id);
        this.#notify(supervisor, "failed", reason);
      },
      onRemoved: (supervisor) => this.#stopRemovedLater(supervisor.id),
      onAction: (order) => runDashboardAction(this, order),
      onOthersRemoved: (ids) => {
        for (const id of ids) this.#stopRemovedLater(MemberId(id));
      },
    };
  }

  #stopRemovedLater(id: MemberId): void {
    this.#stopRemoved(id).catch((error: unknown) => {
      this.#log.error("failed to record the removal of a member", { why: String(error) });
    });
  }

  async #rejoin(supervisor: Supervisor): Promise<void> {
    if (!(await this.#boot(supervisor))) return;
    const bind = (proxy: ClientProxy): Promise<void> =>
      proxy.bind(supervisor).catch((error: unknown) => {
        this.#log.warn("failed to open a proxy", { member: supervisor.name, why: String(error) });
      });
    this.#proxiesBound.set(supervisor, Promise.all(this.faults.proxies.all.map(bind)));
    this.faults.onBound(supervisor);
    this.#mesh.reconnect(supervisor.id);
    this.#clients.attach(supervisor);
  }

  #notify(supervisor: Supervisor, kind: MemberNotice["kind"], reason: string): void {
    this.#waiters.wake();
    if (this.#ready && this.#closing === undefined) {
      this.#options.onMember?.({ name: supervisor.name, kind, reason, why: reason });
    }
  }

  /** Disconnects peers and clients from a member, before listeners are notified that it is down. */
  #detach(id: MemberId): void {
    this.#mesh.remove(id);
    this.#clients.detach(id);
  }

  #memberInfos(): readonly MemberInfo[] {
    return [...this.#seeds.values()].map(({ name, id, peerUrls }) => ({
      id,
      name,
      peerUrls,
      clientUrls: [this.#urlOf(this.#supervisor(id))],
      isLearner: false,
    }));
  }

  #urlOf({ endpoint }: Supervisor): string {
    return `${this.#listeners.tls === undefined ? "http" : "https"}://${endpoint}`;
  }

  #supervisor(id: MemberId): Supervisor {
    const found = this.#supervisors.find((supervisor) => supervisor.id === id);
    if (found === undefined) throw new RangeError(`unknown member ID ${id.toString(16)}`);
    return found;
  }

  #all(state: MemberState): boolean {
    return this.#supervisors.every((supervisor) => supervisor.state === state);
  }

  /** @throws {StartError} if the cluster was closed or a needed member removed. */
  #throwIfRemoved(needed: readonly Supervisor[]): void {
    const removed = needed.find((supervisor) => !this.#supervisors.includes(supervisor));
    if (removed !== undefined) throw new StartError(`${removed.name} was removed from the cluster`);
    if (this.#closing !== undefined) throw new StartError("the cluster was closed");
  }

  /**
   * Waits until `reached` returns true.
   * @throws {StartError} if one of the `needed` members fails.
   */
  #until(reached: () => boolean, needed: readonly Supervisor[] = this.#supervisors): Promise<void> {
    const awaited = needed === noSupervisors ? this.#supervisors : needed;
    return this.#waiters.untilStarted(
      () => {
        if (reached()) return true;
        const failure = needed.map(({ id }) => this.#failures.get(id)).find((reason) => reason);
        if (failure !== undefined) throw new StartError(failure);
        this.#throwIfRemoved(needed);
        return false;
      },
      () => startupStatusOf(awaited),
    );
  }
}

/** What the members that do not serve yet are doing. */
function startupStatusOf(members: readonly Supervisor[]): string {
  const late = members.filter(({ state }) => state === "binding" || state === "bound");
  if (late.length === 0) return "waiting for a leader";
  return late.map(({ name, startupStatus }) => `${name} ${startupStatus}`).join(", ");
}
