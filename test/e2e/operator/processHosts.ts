// Three hosts for the operator's sequences, as real processes on loopback addresses of their own.

import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Child } from "../../../bench/harness/child.ts";
import {
  initialClusterFlag,
  MemberProcess,
  outputOf,
} from "../../../bench/harness/memberProcess.ts";
import { requireEtcd } from "../../../bench/harness/programs.ts";
import { removeDir, tempDir } from "../../../bench/harness/tempDir.ts";
import { connect } from "../../../src/client/connect.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import type {
  ClusterKind,
  Exit,
  Hosts,
  Observation,
  SnapshotFile,
} from "../../simulator/operator/hosts.ts";
import { allHosts } from "../../simulator/operator/operator.ts";
import { serverEntry } from "../../support/paths.ts";

const electionMs = 500;
const startMsMax = 60_000;
const spare = allHosts.length;

/**
 * What a member must print for each exit. The text includes the advice that the sequence follows.
 */
const exitTexts: readonly (readonly [Exit, RegExp])[] = [
  ["removed", /was removed from (the|its) cluster/],
  ["lostLog", /different data directory.*remove this member from the cluster and add it again/],
  ["lostLog", /knows this member with etcd's data.*first convert the other members/],
  ["otherCluster", /continues without this member.*snapshot save.*If the force was a mistake/],
  ["otherFile", /restore them from the same file|etcd has run on it after the others/],
  ["refused", /force-new-cluster (failed|cannot|requires)|already been bootstrapped/],
  ["refused", /no member of the initial cluster returned|has no member with peer URL/],
  ["refused", /is still running at|cannot join|different cluster than the token/],
];

export class ProcessHosts implements Hosts, AsyncDisposable {
  readonly kind: ClusterKind;
  readonly isGrown: boolean;
  readonly checksForce: boolean;
  readonly unreachableHost = undefined;
  readonly #ports: { readonly client: number; readonly peer: number; readonly metrics: number };
  readonly #folder = tempDir();
  /** The last one is the spare host. */
  readonly #hosts: readonly MemberProcess[];
  /** A host that is off has no entry. */
  readonly #states = new Map<number, "started" | "frozen" | "refused">();
  /** The arguments with which a host has joined. They stay in its configuration. */
  readonly #joinArguments = new Map<number, readonly string[]>();
  readonly #converted = new Set<number>();
  /** The file that each host has last named as the one that prevents its start. */
  readonly #resumeFiles = new Map<number, string>();
  #tls: { readonly ca: string; readonly cert: string; readonly key: string } | undefined;

  constructor(kind: ClusterKind | "grown", [client = 0, peer = 0, metrics = 0]: readonly number[]) {
    this.kind = kind === "grown" ? "flags" : kind;
    this.isGrown = kind === "grown";
    // During a conversion, the other hosts may still run etcd.
    this.checksForce = kind !== "conversion";
    this.#ports = { client, peer, metrics };
    this.#hosts = [...allHosts, spare].map(
      (host) =>
        new MemberProcess({
          name: `h${host}`,
          dataDir: this.#path(host),
          endpoint: `${addressOf(host)}:${client}`,
          peerUrl: `${kind === "init" ? "https" : "http"}://${addressOf(host)}:${peer}`,
          flags: [
            `--listen-metrics-urls=http://${addressOf(host)}:${metrics}`,
            `--election-timeout=${electionMs}`,
            `--heartbeat-interval=${electionMs / 10}`,
          ],
        }),
    );
  }

  get output(): string {
    return outputOf(this.#hosts).replace(/^.*(heartbeat on time|established TCP).*\n/gm, "");
  }

  async create(): Promise<void> {
    if (this.kind === "init") return this.#createWithInit();
    if (this.isGrown) return this.start(0, { force: false });
    if (this.kind === "import") {
      const first = this.#host(0);
      await this.#ready(0, [...first.serverFlags, initialClusterFlag([first])]);
      assert.ok(await this.put(0, "migrated"));
      await this.#succeed(0, "snapshot", "save", this.#path("etcd"));
      await this.stop(0);
      await this.wipe(0);
    }
    await Promise.all(allHosts.map((host) => this.start(host, { force: false })));
  }

  async start(host: number, { force }: { readonly force: boolean }): Promise<void> {
    const member = this.#host(host);
    if (this.#states.get(host) === "frozen") {
      process.kill(member.child.pid, "SIGCONT");
      this.#states.set(host, "started");
    }
    if (member.isRunning) return;
    member.executable = this.#runsEtcd(host)
      ? [requireEtcd().path]
      : [process.execPath, serverEntry];
    const args = this.#runsEtcd(host) ? this.#etcdFlags(host) : this.#startArguments(host);
    this.#states.set(host, args === undefined ? "refused" : "started");
    if (args === undefined) return;
    member.launch(force && !this.#runsEtcd(host) ? [...args, "--force-new-cluster"] : args);
    // Wait until the member has opened its data, has exited, or has begun to wait.
    if (!this.#runsEtcd(host)) await member.says(/Data: |retrying/).catch(() => {});
  }

  freeze(host: number): void {
    const member = this.#host(host);
    if (!member.isRunning) return;
    process.kill(member.child.pid, "SIGSTOP");
    this.#states.set(host, "frozen");
  }

  async stop(host: number): Promise<void> {
    await this.#host(host).kill();
    this.#states.delete(host);
  }

  wipe(host: number): void {
    const disk = this.#path(host);
    const wiped = `${this.#path(host)}.wiped`;
    rmSync(wiped, { recursive: true, force: true });
    mkdirSync(disk, { recursive: true });
    renameSync(disk, wiped);
    if (this.kind === "init") this.#joinArguments.delete(host);
  }

  copy(host: number): void {
    const image = `${this.#path(host)}.wiped`;
    rmSync(image, { recursive: true, force: true });
    cpSync(this.#path(host), image, { recursive: true });
  }

  convert(host: number): void {
    this.#converted.add(host);
  }

  resume(host: number): void {
    const file = this.#resumeFiles.get(host);
    if (file !== undefined) rmSync(file, { force: true });
  }

  rollBackDisk(host: number): void {
    rmSync(this.#path(host), { recursive: true, force: true });
    renameSync(`${this.#path(host)}.wiped`, this.#path(host));
    if (this.kind === "init") this.#joinArguments.delete(host);
  }

  async save(host: number, file: SnapshotFile): Promise<void> {
    await this.#succeed(host, "snapshot", "save", this.#path(file));
  }

  async restore(host: number, file: SnapshotFile): Promise<void> {
    const dataDir = this.#path(host);
    if (this.kind === "init") {
      cpSync(this.#path(`keys${host}`), join(dataDir, "quorlet-pki"), { recursive: true });
    }
    const identity = [...this.#host(host).identityFlags, this.#initialCluster(host)];
    const flags = this.kind === "init" ? [`--data-dir=${dataDir}`] : identity;
    const args = ["snapshot", "restore", this.#path(file), ...flags];
    const { code, stderr } = await ownCtl({ tool: "quorlet", args });
    assert.equal(code, 0, stderr);
  }

  async runClone(host: number): Promise<void> {
    if (!existsSync(join(this.#path(host), "member"))) return;
    cpSync(this.#path(host), this.#path(spare), { recursive: true });
    const args = this.kind === "init" ? this.#setupFlags(spare, "join") : this.#etcdFlags(spare);
    await this.#ready(spare, [...args, "--force-new-cluster"]).then(
      () => this.put(spare, "clone"),
      () => this.observe(spare),
    );
    await this.stop(spare);
    rmSync(this.#path(spare), { recursive: true });
  }

  async remove(host: number, via: number): Promise<boolean> {
    if ((await this.observe(via)).state !== "serving") return false;
    const list = await this.#run(via, "member", "list");
    const line = list?.split("\n").find((one) => one.includes(this.#host(host).peerUrl));
    if (line === undefined) return list !== undefined;
    return (await this.#run(via, "member", "remove", line.split(",")[0] ?? "")) !== undefined;
  }

  async join(host: number, via: number): Promise<boolean> {
    if (this.kind === "init") {
      const args = [serverEntry, "token", "create", `--data-dir=${this.#path(via)}`];
      const child = this.#host(via).spawn([process.execPath, ...args]);
      await child.ended({ timeoutMs: startMsMax });
      const token = /qjt1\.\S+/.exec(child.output)?.[0];
      if (token) this.#joinArguments.set(host, [...this.#setupFlags(host, "join"), token]);
      return token !== undefined;
    }
    const url = `--peer-urls=${this.#host(host).peerUrl}`;
    const output = await this.#run(via, "member", "add", `h${host}`, url);
    const [, members] = /ETCD_INITIAL_CLUSTER="(.*)"/.exec(output ?? "") ?? [];
    const joining = [`--initial-cluster=${members}`, "--initial-cluster-state=existing"];
    if (members) this.#joinArguments.set(host, [...this.#etcdFlags(host), ...joining]);
    return members !== undefined;
  }

  async put(host: number, key: string): Promise<boolean> {
    return (await this.#run(host, "put", key, "value")) !== undefined;
  }

  async observe(host: number): Promise<Observation> {
    const state = this.#states.get(host) ?? "off";
    if (state === "frozen") return { state: "off" };
    if (state !== "started") return { state };
    const { child, endpoint } = this.#host(host);
    if (!child.running) return { state: this.#exitOf(host, child) };
    const metrics = await this.#metrics(host);
    if (/^quorlet_history_isolated 1/m.test(metrics)) return { state: "isolated" };
    if (!/^etcd_server_has_leader 1/m.test(metrics)) return { state: "waiting" };
    const reportsDifference = /^quorlet_peer_(history_difference|state_differs.* 1$)/m.test(
      metrics,
    );
    const url = `${this.#tls ? "https" : "http"}://${endpoint}`;
    const client = connect(url, this.#tls ? { tls: this.#tls } : {});
    const options = { timeoutMs: 4 * electionMs };
    const [historyId, list] = await Promise.all([
      this.#runsEtcd(host) ? "etcd" : client.historyId(options),
      this.#run(host, "member", "list", "--write-out=fields"),
    ])
      .catch(() => [])
      .finally(() => client.close());
    const keys = historyId && (await this.#run(host, "get", "", "--prefix", "--keys-only"));
    if (!historyId || !list || keys === undefined) return { state: "waiting" };
    const idsOf = (field: string): readonly string[] =>
      [...list.matchAll(new RegExp(`^"${field}" : (\\w+)`, "gm"))].map(([, id = ""]) => id);
    const [clusterId] = idsOf("ClusterID");
    const [memberId] = idsOf("MemberID");
    assert.ok(clusterId && memberId, list);
    return {
      state: "serving",
      clusterId,
      memberId,
      memberIds: idsOf("ID"),
      historyId,
      keys: keys.split("\n").filter(Boolean),
      reportsDifference,
      reportsConflict: /^quorlet_history_conflict 1/m.test(metrics),
    };
  }

  pause(electionTimeouts: number): Promise<void> {
    return sleep(electionTimeouts * electionMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.kill()));
    removeDir(this.#folder);
  }

  async #createWithInit(): Promise<void> {
    await this.#ready(0, this.#setupFlags(0, "init"));
    for (const host of [1, 2]) {
      assert.ok(await this.join(host, 0));
      await this.#ready(host, this.#joinArguments.get(host) ?? []);
    }
    this.#joinArguments.clear();
    const { pki } = new LocalMember(this.#path(0));
    this.#tls = {
      ...pki.issueClientCertificate("root", 3_600_000),
      ca: pki.read("client-ca").cert,
    };
    for (const host of allHosts) {
      cpSync(join(this.#path(host), "quorlet-pki"), this.#path(`keys${host}`), { recursive: true });
    }
  }

  /** @returns undefined for a host of `init` that has nothing to start. */
  #startArguments(host: number): readonly string[] | undefined {
    const joined = this.#joinArguments.get(host);
    if (joined !== undefined) return joined;
    const dataDir = this.#path(host);
    if (this.kind === "init") {
      return existsSync(join(dataDir, "member")) ? [`--data-dir=${dataDir}`] : undefined;
    }
    if (this.kind === "import") {
      return [...this.#etcdFlags(host), `--from-etcd=${this.#path("etcd")}`];
    }
    const isOfEtcd = existsSync(join(dataDir, "member", "snap", "db"));
    return [...this.#etcdFlags(host), ...(isOfEtcd ? [`--from-etcd=${dataDir}`] : [])];
  }

  #runsEtcd(host: number): boolean {
    return this.kind === "conversion" && !this.#converted.has(host);
  }

  /** Also checks that only a removal ends successfully and deletes the keys. */
  #exitOf(host: number, child: Child): Exit {
    const [exit] = exitTexts.find(([, text]) => text.test(child.output)) ?? [];
    assert.ok(exit, `h${host} has exited without known advice:\n${child.output}`);
    if (exit === "removed") return exit;
    const [, file] = /delete the file (\S+),/.exec(child.output) ?? [];
    if (file !== undefined) this.#resumeFiles.set(host, file);
    const status = exit === "lostLog" || exit === "otherCluster" ? 78 : 1;
    assert.equal(child.ending, `ended with ${status}`, child.output);
    const hasKeys = existsSync(join(this.#path(host), "quorlet-pki", "peer.pem"));
    assert.ok(hasKeys || this.kind !== "init" || exit === "refused", `h${host} has lost its keys`);
    return exit;
  }

  async #ready(host: number, args: readonly string[]): Promise<void> {
    this.#states.set(host, "started");
    await this.#host(host).run(args);
  }

  #metrics(host: number): Promise<string> {
    const signal = AbortSignal.timeout(4 * electionMs);
    return fetch(`http://${addressOf(host)}:${this.#ports.metrics}/metrics`, { signal })
      .then((response) => response.text())
      .catch(() => "");
  }

  /** @returns the output; undefined if the command has failed. */
  async #run(host: number, ...words: readonly string[]): Promise<string | undefined> {
    const target =
      this.kind === "init"
        ? `--data-dir=${this.#path(host)}`
        : `--endpoints=${this.#host(host).endpoint}`;
    const args = [...words, target, `--command-timeout=${4 * electionMs}ms`];
    const { code, stdout } = await ownCtl({ tool: "quorlet", args });
    return code === 0 ? stdout : undefined;
  }

  async #succeed(host: number, ...words: readonly string[]): Promise<void> {
    for (let attempts = 0; (await this.#run(host, ...words)) === undefined; attempts++) {
      assert.ok(attempts < 10, `${words.join(" ")} keeps failing`);
    }
  }

  #initialCluster(host: number): string {
    const hosts = host === spare || this.isGrown ? [host] : allHosts;
    return initialClusterFlag(hosts.map((one) => this.#host(one)));
  }

  #etcdFlags(host: number): readonly string[] {
    return [...this.#host(host).serverFlags, this.#initialCluster(host)];
  }

  #setupFlags(host: number, command: "init" | "join"): readonly string[] {
    return [
      command,
      `--data-dir=${this.#path(host)}`,
      `--advertise=${addressOf(host)}`,
      `--client-port=${this.#ports.client}`,
      `--peer-port=${this.#ports.peer}`,
      ...this.#host(host).flags,
    ];
  }

  #host(host: number): MemberProcess {
    return this.#hosts[host] ?? assert.fail(`no host ${host}`);
  }

  #path(name: number | string): string {
    return join(this.#folder, typeof name === "number" ? `h${name}` : name);
  }
}

const addressOf = (host: number): string => `127.0.0.${71 + host}`;
