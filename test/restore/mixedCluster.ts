// Members that run either etcd or Quorlet on the same directories and flags, and a load on them.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import {
  initialClusterFlag,
  type MemberOptions,
  MemberProcess,
} from "../../bench/harness/memberProcess.ts";
import { freePorts } from "../../bench/harness/ports.ts";
import { removeDir, tempDir } from "../../bench/harness/tempDir.ts";
import { retryTransient } from "../support/turns.ts";
import { UserSession } from "./movedCluster.ts";

export const waitMsMax = 120_000;
const retryMs = 100;
/** The errors for a change of members whose earlier attempt has succeeded. */
const repeatedChange =
  /Peer URLs already exists|can only promote a learner member$|member not found/;
const timing = ["--heartbeat-interval=40", "--election-timeout=400"];

export type Program = "etcd" | "quorlet";

export class Host extends MemberProcess {
  isLearner = false;
  isRemoved = false;
  /** The program that runs, or that ran last. */
  program: Program = "etcd";
  readonly #executables: Record<Program, readonly string[]>;

  constructor(etcd: string, options: MemberOptions) {
    super({ ...options, waitMsMax });
    this.#executables = { etcd: [etcd, "--logger=zap"], quorlet: this.executable };
  }

  start(program: Program, more: readonly string[] = [`--from-etcd=${this.dataDir}`]): void {
    this.program = program;
    this.executable = this.#executables[program];
    this.launch([...timing, ...this.serverFlags, ...(program === "etcd" ? [] : more)]);
  }

  /** Starts another release of etcd. */
  upgrade(etcd: string): void {
    this.#executables.etcd = [etcd];
    this.start("etcd");
  }

  /** etcd 3.6 and later record the version of their schema some time after the start. */
  async waitForSchema(version: string): Promise<void> {
    await retryTransient(async () => {
      assert.equal((await this.call("Maintenance/Status")).storageVersion, version);
    }, `${this.name} has the schema ${version}`);
  }

  async id(): Promise<unknown> {
    return Object((await this.call("Maintenance/Status")).header).member_id;
  }

  /** Repeats the call until it succeeds. */
  async call(method: string, fields: object = {}): Promise<Readonly<Record<string, unknown>>> {
    for (const untilMs = Date.now() + waitMsMax; ; await delay(retryMs)) {
      using session = new UserSession(this.endpoint);
      try {
        return await session.call(method, fields);
      } catch (cause) {
        if (repeatedChange.test(`${cause}`)) return {};
        if (!this.isRunning || Date.now() > untilMs) throw new Error(this.output, { cause });
      }
    }
  }
}

interface Layout {
  readonly etcd: string;
  readonly voters: number;
  readonly hasLearner?: boolean;
  /**
   * Adds one voter at a time, as kubeadm does, so that each host's flags list only the earlier
   * ones.
   */
  readonly isGrown?: boolean;
  readonly flags?: (host: Host) => readonly string[];
}

export class MixedCluster implements AsyncDisposable {
  readonly hosts: Host[] = [];
  readonly #folder = tempDir();

  /** Resolves when all members run etcd and serve. */
  static async start(layout: Layout): Promise<MixedCluster> {
    const cluster = new MixedCluster();
    const initial = layout.isGrown ? 1 : layout.voters;
    for (let i = 0; i < initial; i++) await cluster.#addHost(layout.etcd);
    for (const host of cluster.hosts) {
      host.flags = [cluster.#initialCluster, ...(layout.flags?.(host) ?? [])];
      host.start("etcd");
    }
    await Promise.all(cluster.hosts.map((host) => host.call("KV/Range", { key: Buffer.of(1) })));
    while (cluster.hosts.length < layout.voters) await cluster.add(layout, { isLearner: false });
    if (layout.hasLearner) await cluster.add(layout, { isLearner: true });
    return cluster;
  }

  get voters(): readonly Host[] {
    return this.hosts.filter(({ isLearner, isRemoved }) => !isLearner && !isRemoved);
  }

  get #initialCluster(): string {
    return initialClusterFlag(this.hosts.filter(({ isRemoved }) => !isRemoved));
  }

  /** Whether a majority of the voters runs this program. */
  hasQuorum(program: Program): boolean {
    const running = this.voters.filter((host) => host.isRunning && host.program === program);
    return running.length > this.voters.length / 2;
  }

  /**
   * Adds a learner, and promotes it unless it is to stay one. It runs the program of the last
   * voter.
   */
  async add(layout: Layout, { isLearner }: { readonly isLearner: boolean }): Promise<Host> {
    const via = this.voters.findLast(({ isRunning }) => isRunning);
    assert.ok(via);
    const host = await this.#addHost(layout.etcd);
    await via.call("Cluster/MemberAdd", { peerURLs: [host.peerUrl], isLearner: true });
    const state = "--initial-cluster-state=existing";
    host.flags = [this.#initialCluster, state, ...(layout.flags?.(host) ?? [])];
    host.isLearner = isLearner;
    host.start(via.program);
    await host.says(/ready to serve client requests|serving client traffic/);
    if (!isLearner) await via.call("Cluster/MemberPromote", { ID: await host.id() });
    return host;
  }

  /** Gives a member of etcd another peer URL, and restarts it. */
  async move(host: Host): Promise<void> {
    const ID = await host.id();
    host.peerUrl = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    await host.call("Cluster/MemberUpdate", { ID, peerURLs: [host.peerUrl] });
    await host.stop();
    host.flags = [...host.flags, this.#initialCluster];
    host.start("etcd");
    await host.call("KV/Range", { key: Buffer.of(1) });
  }

  /** Removes a member, and stops it. */
  async remove(host: Host): Promise<void> {
    const ID = await host.id();
    host.isRemoved = true;
    await this.voters[0]?.call("Cluster/MemberRemove", { ID });
    await host.kill();
  }

  async #addHost(etcd: string): Promise<Host> {
    const name = `m${this.hosts.length + 1}`;
    const [endpoint = "", peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const dataDir = join(this.#folder, name);
    const host = new Host(etcd, { name, dataDir, endpoint, peerUrl: `http://${peer}` });
    this.hosts.push(host);
    return host;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.kill()));
    removeDir(this.#folder);
  }
}

/** Writes through every voter without pause, and records what is acknowledged. */
export class RecordedLoad implements AsyncDisposable {
  /** The revision and the lease of each key that must exist. */
  readonly keys = new Map<string, string>();
  readonly deleted = new Set<string>();
  readonly users = new Set<string>();
  /** The revision of each acknowledged put. */
  readonly revisions: number[] = [];
  readonly #events = new EventEmitter();
  readonly #writers: readonly Promise<void>[];
  #nextId = 1;
  #isStopped = false;

  constructor(hosts: readonly Host[]) {
    this.#writers = [...hosts, ...hosts].map((host) => this.#write(host));
  }

  /** Resolves when so many more puts are acknowledged. */
  async progress(count: number): Promise<void> {
    const signal = AbortSignal.timeout(waitMsMax);
    for (let i = 0; i < count; i++) await once(this.#events, "put", { signal });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
  }

  async #write({ endpoint }: Host): Promise<void> {
    while (!this.#isStopped) {
      using session = new UserSession(endpoint);
      try {
        while (!this.#isStopped) await this.#writeOnce(session, this.#nextId++);
      } catch {
        await delay(retryMs);
      }
    }
  }

  async #writeOnce(session: UserSession, id: number): Promise<void> {
    const name = `k${id}`;
    const key = Buffer.from(name);
    const lease = id % 5 === 0 ? id : 0;
    if (lease) await session.call("Lease/LeaseGrant", { ID: lease, TTL: 9_000 });
    const put = { key, value: key, lease };
    const { header } = await (id % 3 === 0
      ? session.call("KV/Txn", { success: [{ request_put: put }] })
      : session.call("KV/Put", put));
    const revision = Number(Object(header).revision);
    this.revisions.push(revision);
    this.#events.emit("put");
    if (id % 7 === 0) {
      await (lease
        ? session.call("Lease/LeaseRevoke", { ID: lease })
        : session.call("KV/DeleteRange", { key }));
      this.deleted.add(name);
    } else {
      this.keys.set(name, `${revision} ${lease}`);
    }
    if (id % 23 === 0) {
      await session.call("Auth/UserAdd", { name, password: name });
      this.users.add(name);
    }
    if (id % 97 === 0) await session.call("KV/Compact", { revision });
  }
}
