// One server on each host of a site: started, stopped, killed and stopped short one by one.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { Child, type Environment } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { serverEntry } from "../../support/paths.ts";
import { retryTransient } from "../../support/turns.ts";
import { fieldsOf, listOf } from "../chaos/call.ts";
import { GrpcSession } from "../chaos/grpcSession.ts";
import type { Reachable } from "../chaos/reachable.ts";
import type { Site } from "./site.ts";

const startMsMax = 60_000;
const leaveMsMax = 60_000;
const changeMsMax = 60_000;
const callMsMax = 5_000;
const retryMs = 20;

interface Host {
  readonly number: number;
  child: Child | undefined;
  /** Its process stands still. */
  isStopped: boolean;
  /** The settings of its first start, which every restart repeats. */
  initial: InitialCluster;
}

/** The initial cluster settings of a member. */
interface InitialCluster {
  readonly hosts: readonly number[];
  readonly state: "new" | "existing";
}

export interface HostMember {
  readonly host: number;
  readonly id: bigint;
  readonly isLearner: boolean;
}

export interface HostTiming {
  readonly tickMs: number;
  readonly electionMs: number;
}

export class HostCluster implements Reachable, AsyncDisposable {
  readonly names: readonly string[];
  readonly #site: Site;
  readonly #timing: HostTiming;
  readonly #environment: (host: number) => Environment;
  readonly #folder = tempDir();
  readonly #hosts: readonly Host[];
  /** Lives of all processes. */
  starts = 0;

  constructor(site: Site, timing: HostTiming, environment = (_host: number): Environment => ({})) {
    this.#environment = environment;
    this.#site = site;
    this.#timing = timing;
    this.#hosts = Array.from({ length: site.count }, (_, i) => {
      return {
        number: i + 1,
        child: undefined,
        isStopped: false,
        initial: { hosts: [], state: "new" },
      };
    });
    this.names = this.#hosts.map(({ number }) => `h${number}`);
  }

  /** Where clients are sent, whether the process runs or not; undefined: no member lives there. */
  get endpoints(): readonly (string | undefined)[] {
    return this.#hosts.map(({ number, child }) => child && this.#site.endpoint(number));
  }

  get output(): string {
    return this.#hosts
      .map(({ number, child }) => `--- h${number}: ${child?.ending ?? "running"}\n${child?.output}`)
      .join("\n");
  }

  /** Hosts on which a member lives. */
  get occupiedHosts(): readonly number[] {
    return this.#hosts.filter(({ child }) => child !== undefined).map(({ number }) => number);
  }

  /** A view of the cluster with only its current members. */
  currentMembers(): Reachable {
    const occupiedHosts = this.occupiedHosts;
    return {
      names: occupiedHosts.map((host) => `h${host}`),
      endpoints: occupiedHosts.map((host) => this.#site.endpoint(host)),
      output: this.output,
    };
  }

  /** Begins a new cluster of these hosts; resolves when all know a leader. */
  async begin(hosts: readonly number[]): Promise<void> {
    for (const host of hosts) this.#of(host).initial = { hosts, state: "new" };
    await Promise.all(hosts.map((host) => this.restart(host)));
  }

  /** Restarts a member, and resolves when it knows a leader. */
  async restart(host: number): Promise<void> {
    const of = this.#of(host);
    this.starts++;
    of.isStopped = false;
    of.child = this.#spawn(of);
    await of.child.line({ pattern: /^ready /, timeoutMs: startMsMax });
  }

  /** Adds a voter with an empty directory; resolves when it knows a leader. */
  async add(host: number): Promise<void> {
    const fields = { peerURLs: [this.#site.peerUrl(host)] };
    await this.change("MemberAdd", encodeMessage("MemberAddRequest", fields));
    rmSync(this.#dataDir(host), { recursive: true, force: true });
    this.#of(host).initial = { hosts: [...this.occupiedHosts, host], state: "existing" };
    await this.restart(host);
  }

  /** Removes a member, and resolves when its process, if running, has exited. */
  async remove(host: number): Promise<void> {
    const member = (await this.members()).find((one) => one.host === host);
    assert.ok(member, `h${host} is a member`);
    const of = this.#of(host);
    await this.change("MemberRemove", encodeMessage("MemberRemoveRequest", { ID: `${member.id}` }));
    const { child } = of;
    if (child?.running === true) {
      assert.equal(await child.ended({ timeoutMs: leaveMsMax }), "ended with 0");
    }
    of.child = undefined;
  }

  /** Sends SIGTERM, and waits for the exit. */
  stop(host: number): Promise<void> {
    return this.#child(host).stop();
  }

  async restartGracefully(host: number): Promise<void> {
    await this.stop(host);
    await this.restart(host);
  }

  async kill(host: number): Promise<void> {
    this.#of(host).isStopped = false;
    await this.#child(host).kill9();
  }

  /** Suspends the process until `resume`. Its kernel still acknowledges packets. */
  pause(host: number): void {
    this.#of(host).isStopped = true;
    process.kill(this.#child(host).pid, "SIGSTOP");
  }

  resume(host: number): void {
    const of = this.#of(host);
    if (of.isStopped) process.kill(this.#child(host).pid, "SIGCONT");
    of.isStopped = false;
  }

  isRunning(host: number): boolean {
    return this.#of(host).child?.running === true;
  }

  /** The output of its process since the last start. */
  outputOf(host: number): string {
    return this.#child(host).output;
  }

  /** The host that most members report as the leader. Waits until there is one. */
  leader(): Promise<number> {
    return retryTransient(() => this.#findLeader(), "a leader is elected");
  }

  async #findLeader(): Promise<number> {
    // The list comes first, since it waits for an election to end.
    const members = await this.members();
    const printed = await Promise.all(this.occupiedHosts.map((host) => this.#leaderAt(host)));
    const votes = members.map(({ id, host }) => [printed.filter((one) => one === id).length, host]);
    const [count = 0, host = 0] = votes.toSorted(([a = 0], [b = 0]) => b - a)[0] ?? [];
    assert.ok(count > 0, "no member reports a leader");
    return host;
  }

  /** Whether the member on this host considers itself the leader. */
  async leads(host: number): Promise<boolean> {
    const response = await this.call(host, "/etcdserverpb.Maintenance/Status", Buffer.alloc(0));
    if (response.kind !== "ok") return false;
    const { header, leader } = decodeMessage("StatusResponse", response.message);
    return `${leader}` === `${fieldsOf(header).member_id}`;
  }

  async members(): Promise<readonly HostMember[]> {
    const request = encodeMessage("MemberListRequest", { linearizable: true });
    const response = decodeMessage("MemberListResponse", await this.change("MemberList", request));
    return listOf(response.members).map((one) => {
      const { ID, peerURLs, isLearner } = fieldsOf(one);
      const url = `${listOf(peerURLs)[0]}`;
      const host =
        this.#hosts.find(({ number }) => this.#site.peerUrl(number) === url)?.number ?? 0;
      return { host, id: BigInt(`${ID}`), isLearner: isLearner === true };
    });
  }

  /** Calls the Cluster service on any responding member until the call succeeds. */
  async change(method: string, request: Uint8Array): Promise<Buffer> {
    const endMs = performance.now() + changeMsMax;
    for (let i = 0; ; i++) {
      const hosts = this.occupiedHosts;
      const host = hosts[i % hosts.length] ?? 0;
      const response = await this.call(host, `/etcdserverpb.Cluster/${method}`, request);
      if (response.kind === "ok") return response.message;
      const isRejected = response.kind === "refused";
      // The request was retried after a lost response.
      if (isRejected && /Peer URLs already exists|member not found/.test(response.text)) {
        return Buffer.alloc(0);
      }
      if (performance.now() > endMs) {
        throw new Error(`${method}: ${JSON.stringify(response)}\n${this.output}`);
      }
      await wait(retryMs);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#hosts.map(({ child }) => child?.kill9()));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #spawn({ number: host, initial }: Host): Child {
    const cluster = initial.hosts.map((one) => `h${one}=${this.#site.peerUrl(one)}`).join();
    const [command = "", ...args] = this.#site.on(host, [
      process.execPath,
      serverEntry,
      "serve",
      "--name",
      `h${host}`,
      "--data-dir",
      this.#dataDir(host),
      "--listen-client-urls",
      `http://${this.#site.endpoint(host)}`,
      "--advertise-client-urls",
      `http://${this.#site.endpoint(host)}`,
      "--listen-peer-urls",
      this.#site.peerListenUrl(host),
      "--initial-advertise-peer-urls",
      this.#site.peerUrl(host),
      "--initial-cluster",
      cluster,
      "--initial-cluster-token",
      "lab",
      "--initial-cluster-state",
      initial.state,
      "--log-level",
      "info",
      // A new member then receives a snapshot instead of the log.
      "--snapshot-count",
      "100",
      "--experimental-snapshot-catchup-entries",
      "20",
      "--heartbeat-interval",
      `${this.#timing.tickMs}`,
      "--election-timeout",
      `${this.#timing.electionMs}`,
    ]);
    return new Child({ command, args, env: this.#environment(host) });
  }

  async #leaderAt(host: number): Promise<bigint> {
    if (!this.isRunning(host) || this.#of(host).isStopped) return 0n;
    const path = "/etcdserverpb.Maintenance/Status";
    const response = await this.call(host, path, encodeMessage("StatusRequest", {}));
    if (response.kind !== "ok") return 0n;
    return BigInt(`${decodeMessage("StatusResponse", response.message).leader ?? 0}`);
  }

  async call(host: number, path: string, message: Uint8Array): ReturnType<GrpcSession["call"]> {
    const session = new GrpcSession(this.#site.endpoint(host));
    try {
      return await session.call(path, message, callMsMax);
    } finally {
      session.close();
    }
  }

  #of(host: number): Host {
    const found = this.#hosts[host - 1];
    assert.ok(found, `there is a host ${host}`);
    return found;
  }

  #child(host: number): Child {
    const { child } = this.#of(host);
    assert.ok(child, `somebody lives on h${host}`);
    return child;
  }

  #dataDir(host: number): string {
    return join(this.#folder, `h${host}`);
  }
}
