// A cluster with one member on each host of a site, and the changes of its membership.
import assert from "node:assert/strict";
import { dirname } from "node:path";
import type { Environment } from "../../../bench/harness/child.ts";
import {
  initialClusterFlag,
  MemberProcess,
  outputOf,
} from "../../../bench/harness/memberProcess.ts";
import { removeDir } from "../../../bench/harness/tempDir.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { retryTransient } from "../../support/turns.ts";
import { fieldsOf, listOf } from "../chaos/call.ts";
import { GrpcSession } from "../chaos/grpcSession.ts";
import type { Reachable } from "../chaos/reachable.ts";
import type { Site } from "./site.ts";

const leaveMsMax = 60_000;
const callMsMax = 5_000;
/** The errors for a change whose earlier attempt has succeeded. */
const repeatedChange = /Peer URLs already exists|member not found/;

type Fields = Readonly<Record<string, unknown>>;

export interface HostTiming {
  readonly tickMs: number;
  readonly electionMs: number;
}

export class HostCluster implements Reachable, AsyncDisposable {
  readonly names: readonly string[];
  /** The numbers of the hosts that have a member, in ascending order. */
  occupiedHosts: readonly number[] = [];
  readonly #hosts: readonly MemberProcess[];
  readonly #flags: readonly string[];

  constructor(site: Site, timing: HostTiming, environment = (_host: number): Environment => ({})) {
    this.#hosts = Array.from({ length: site.count }, (_, i) => i + 1).map(
      (host) =>
        new MemberProcess({
          name: `h${host}`,
          endpoint: site.endpoint(host),
          peerUrl: site.peerUrl(host),
          peerListenUrl: site.peerListenUrl(host),
          prefix: site.on(host, []),
          env: environment(host),
        }),
    );
    this.names = this.#hosts.map(({ name }) => name);
    this.#flags = [
      // A new member then receives a snapshot instead of the log.
      "--snapshot-count=100",
      "--experimental-snapshot-catchup-entries=20",
      `--heartbeat-interval=${timing.tickMs}`,
      `--election-timeout=${timing.electionMs}`,
    ];
  }

  /**
   * Where clients are sent, whether the process runs or not. Undefined for a host without a member.
   */
  get endpoints(): readonly (string | undefined)[] {
    return this.#hosts.map(({ endpoint }, i) =>
      this.occupiedHosts.includes(i + 1) ? endpoint : undefined,
    );
  }

  get output(): string {
    return outputOf(this.#hosts);
  }

  /** @param number counts from 1. */
  host(number: number): MemberProcess {
    return this.#hosts[number - 1] ?? assert.fail(`no host ${number}`);
  }

  /** A view of the cluster with only its current members. */
  currentMembers(): Reachable {
    const members = this.occupiedHosts.map((host) => this.host(host));
    const endpoints = members.map(({ endpoint }) => endpoint);
    return { names: members.map(({ name }) => name), endpoints, output: this.output };
  }

  /** Begins a new cluster of these hosts; resolves when all know a leader. */
  async begin(hosts: readonly number[]): Promise<void> {
    this.occupiedHosts = hosts;
    await Promise.all(hosts.map((host) => this.#runFirstTime(host, "new")));
  }

  /** Adds a voter with an empty directory; resolves when it knows a leader. */
  async add(host: number): Promise<void> {
    await this.#callAny("MemberAdd", { peerURLs: [this.host(host).peerUrl] });
    removeDir(this.host(host).dataDir);
    this.occupiedHosts = [...this.occupiedHosts, host].sort((a, b) => a - b);
    await this.#runFirstTime(host, "existing");
  }

  /** Removes a member, and resolves when its process, if running, has exited. */
  async remove(host: number): Promise<void> {
    const member = (await this.members()).find((one) => one.host === host);
    assert.ok(member, `h${host} is a member`);
    await this.#callAny("MemberRemove", { ID: `${member.id}` });
    const { child } = this.host(host);
    if (child.running) assert.equal(await child.ended({ timeoutMs: leaveMsMax }), "ended with 0");
    this.occupiedHosts = this.occupiedHosts.filter((other) => other !== host);
  }

  async restartGracefully(host: number): Promise<void> {
    await this.host(host).stop();
    await this.host(host).run();
  }

  /** The host that most members report as the leader. Waits until there is one. */
  leader(): Promise<number> {
    return retryTransient(async () => {
      // The list comes first, since it waits for an election to end.
      const members = await this.members();
      const statuses = await Promise.all(this.occupiedHosts.map((host) => this.#status(host)));
      const votes = (id: bigint): number =>
        statuses.filter((one) => `${one.leader}` === `${id}`).length;
      const [first] = members.toSorted((a, b) => votes(b.id) - votes(a.id));
      assert.ok(first && votes(first.id) > 0, "no member reports a leader");
      return first.host;
    }, "a leader is elected");
  }

  /** Whether the member on this host considers itself the leader. */
  async leads(host: number): Promise<boolean> {
    const { header, leader } = await this.#status(host);
    return header !== undefined && `${leader}` === `${fieldsOf(header).member_id}`;
  }

  async members(): Promise<readonly { readonly host: number; readonly id: bigint }[]> {
    const { members } = await this.#callAny("MemberList", { linearizable: true });
    return listOf(members)
      .map(fieldsOf)
      .map(({ ID, peerURLs }) => ({
        host: 1 + this.#hosts.findIndex(({ peerUrl }) => peerUrl === listOf(peerURLs)[0]),
        id: BigInt(`${ID}`),
      }));
  }

  /** @param method such as "KV/Put". */
  async call(host: number, method: string, fields: object = {}): Promise<Fields> {
    const type = method.replace(/^\w+\//, "");
    const request = encodeMessage(`${type}Request`, fields);
    const session = new GrpcSession(this.host(host).endpoint);
    const response = await session.call(`/etcdserverpb.${method}`, request, callMsMax);
    session.close();
    if (response.kind !== "ok") throw new Error(`${method}: ${JSON.stringify(response)}`);
    return decodeMessage(`${type}Response`, response.message);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.kill()));
    for (const { dataDir } of this.#hosts) removeDir(dirname(dataDir));
  }

  /** Every restart repeats these flags. */
  #runFirstTime(host: number, state: "new" | "existing"): Promise<unknown> {
    const members = initialClusterFlag(this.occupiedHosts.map((one) => this.host(one)));
    this.host(host).flags = [...this.#flags, members, `--initial-cluster-state=${state}`];
    return this.host(host).run();
  }

  /** Empty if the member does not respond. */
  #status(host: number): Promise<Fields> {
    return this.call(host, "Maintenance/Status").catch(() => ({}));
  }

  /** Calls the Cluster service on each member in turn until the call succeeds. */
  #callAny(method: string, fields: object): Promise<Fields> {
    let attempt = 0;
    return retryTransient(() => {
      const host = this.occupiedHosts[attempt++ % this.occupiedHosts.length] ?? 0;
      return this.call(host, `Cluster/${method}`, fields).catch((error: unknown) =>
        repeatedChange.test(`${error}`) ? {} : Promise.reject(error),
      );
    }, `${method} succeeds`);
  }
}
