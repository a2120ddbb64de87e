// A Quorlet or etcd cluster in child processes on the loopback interface, for tests and benchmarks.
import { join } from "node:path";
import { Child, type Environment } from "./child.ts";
import { freePorts } from "./ports.ts";
import { type Program, quorlet } from "./programs.ts";
import { removeDir, tempDir } from "./tempDir.ts";

const startTimeoutMs = 60_000;
/** Another process may take a free port before the member listens on it. */
const startAttemptsMax = 3;
const readyLines = {
  quorlet: /^ready ETCDCTL_ENDPOINTS=(\S+)/,
  etcd: /ready to serve client requests|serving client traffic/,
};

export interface ProcessClusterOptions {
  /** The server to start; by default, this build of Quorlet. */
  readonly program?: Program;
  /** The number of members; 3 by default. */
  readonly members?: number;
  /** Runs all members in the process of member 0, with `quorlet dev`. Ignored for etcd. */
  readonly threads?: boolean;
  readonly flags?: readonly string[];

  /** This directory is used as it is, and kept afterwards. The default is a temporary one. */
  readonly dataDir?: string | undefined;
  /** Where the temporary directory is created. Default: the system's. */
  readonly parentDir?: string | undefined;

  /** Scheme of the client URLs. */
  readonly scheme?: "http" | "https";
  readonly peerScheme?: "http" | "https";

  readonly env?: (member: number) => Environment;
  /** A module that each Quorlet process loads first. It receives the messages of `Child.ask`. */
  readonly agent?: URL;
  /** Runs as soon as the process of a member exists. */
  readonly onSpawn?: (member: number, pid: number) => void;
  /** Starts a proxy for a member's peer port, and returns the port to advertise. */
  readonly peerProxy?: (member: number, port: number) => Promise<number>;
  /** Runs before a member first starts, with the flags that `snapshot restore` needs. */
  readonly prepare?: (identityFlags: readonly string[]) => Promise<unknown>;
}

interface Member {
  readonly name: string;
  readonly peerListenUrl: string;
  readonly peerUrl: string;
  endpoint: string;
  /** Whether it joins a running cluster at its first start. */
  isJoining: boolean;
  child?: Child;
}

/** Members are numbered from 0, and keep their ports and data across restarts. */
export class ProcessCluster implements AsyncDisposable {
  readonly name: string;
  readonly folder: string;
  readonly #options: ProcessClusterOptions;
  readonly #program: Program;
  readonly #isThreaded: boolean;
  readonly #initialCount: number;
  readonly #members: Member[] = [];

  private constructor(options: ProcessClusterOptions) {
    this.#options = options;
    this.#program = options.program ?? quorlet;
    this.#isThreaded = options.threads === true && this.#program.kind === "quorlet";
    this.#initialCount = options.members ?? 3;
    this.name = this.#program.name;
    this.folder = options.dataDir ?? tempDir(options.parentDir);
  }

  /** Resolves when every member is ready. @throws with the output of a member that is not. */
  static async start(options: ProcessClusterOptions = {}): Promise<ProcessCluster> {
    for (let attempt = 1; ; attempt++) {
      const cluster = new ProcessCluster(options);
      try {
        await cluster.#allocate(cluster.#initialCount);
        await Promise.all(cluster.all.map((at) => options.prepare?.(cluster.#identityFlags(at))));
        await cluster.restart();
        return cluster;
      } catch (error) {
        await cluster.kill9();
        if (!/in use|EADDRINUSE/.test(`${error}`) || attempt === startAttemptsMax) throw error;
      }
    }
  }

  get all(): readonly number[] {
    return [...this.#members.keys()];
  }

  /** host:port of each member. */
  get endpoints(): readonly string[] {
    return this.#members.map(({ endpoint }) => endpoint);
  }

  /** host:port of the first member. */
  get endpoint(): string {
    return this.member(0).endpoint;
  }

  get pids(): readonly number[] {
    return this.all.map((at) => this.pid(at)).filter((pid) => pid !== 0);
  }

  /** Recent output of all members, for failure messages. */
  get output(): string {
    return this.#members.flatMap(({ child }) => child?.output ?? []).join("\n");
  }

  member(at: number): Member {
    const member = this.#members[at];
    if (member === undefined) throw new RangeError(`the cluster has no member ${at}`);
    return member;
  }

  /** @returns 0 if the member is not running. */
  pid(at: number): number {
    const { child } = this.member(at);
    return child?.running ? child.pid : 0;
  }

  dataDir(at: number): string {
    return join(this.folder, this.member(at).name);
  }

  /** Starts a member without waiting for it. */
  spawn(at: number): void {
    if (this.#isThreaded && at > 0) return;

    const { kind, path } = this.#program;
    const { flags = [], env, onSpawn, agent } = this.#options;
    const args: string[] = [];
    if (agent) args.push("--import", agent.href);
    if (kind === "etcd") args.push("--logger=zap", "--log-outputs=stderr");
    else args.push(path);
    const memberArgs = this.#isThreaded ? this.#devArguments() : this.#serverFlags(at);
    args.push(...memberArgs, ...flags);

    // The user's variables describe another server, possibly with its data directory.
    const unset = Object.keys(process.env).filter((name) => name.startsWith("ETCD_"));
    this.member(at).child = new Child({
      command: kind === "etcd" ? path : process.execPath,
      hasChannel: agent !== undefined,
      args,
      env: { ...Object.fromEntries(unset.map((name) => [name, undefined])), ...env?.(at) },
    });
    if (this.pid(at) !== 0) onSpawn?.(at, this.pid(at));
  }

  /** Starts a member and waits until it is ready. */
  async run(at: number): Promise<void> {
    this.spawn(at);
    const pattern = readyLines[this.#program.kind];
    const { name, child } = this.member(at);
    const failure = this.#isThreaded ? "the cluster did not start" : `member ${name} did not start`;
    const ready = await child?.line({ pattern, timeoutMs: startTimeoutMs, failure });
    if (!this.#isThreaded) return;

    for (const [i, endpoint] of ready?.[1]?.split(",").entries() ?? []) {
      this.member(i).endpoint = endpoint;
    }
  }

  /** Reserves ports for another member. Call `run` after `member add`. */
  async plan(): Promise<{ name: string; peerUrl: string; run: () => Promise<void> }> {
    await this.#allocate(1);
    const at = this.#members.length - 1;
    return { ...this.member(at), run: () => this.run(at) };
  }

  /** Sends SIGTERM to one member or to all, and waits for the exit. The data is kept. */
  async stop(at?: number): Promise<void> {
    await Promise.all(this.#children(at).map((child) => child.stop()));
  }

  /** Sends SIGKILL to one member or to all, and waits for the exit. */
  async kill9(at?: number): Promise<void> {
    await Promise.all(this.#children(at).map((child) => child.kill9()));
  }

  async restart(): Promise<void> {
    await this.stop();
    await Promise.all(this.all.map((at) => this.run(at)));
  }

  /** Separate processes are killed, since each would wait seconds to transfer leadership. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#isThreaded) await this.stop();
    else await this.kill9();

    if (this.#options.dataDir === undefined) removeDir(this.folder);
  }

  #children(at: number | undefined): readonly Child[] {
    return (at === undefined ? this.all : [at]).flatMap((i) => this.member(i).child ?? []);
  }

  async #allocate(count: number): Promise<void> {
    const { peerScheme = "http", peerProxy } = this.#options;
    const ports = this.#isThreaded ? [] : await freePorts(2 * count);

    for (let i = 0; i < count; i++) {
      const [client = 0, peer = 0] = ports.slice(2 * i);
      const at = this.#members.length;
      this.#members.push({
        name: `m${at + 1}`,
        endpoint: `127.0.0.1:${client}`,
        isJoining: at >= this.#initialCount,
        peerListenUrl: `${peerScheme}://127.0.0.1:${peer}`,
        peerUrl: `${peerScheme}://127.0.0.1:${(await peerProxy?.(at, peer)) ?? peer}`,
      });
    }
  }

  #devArguments(): readonly string[] {
    const ports = this.endpoints.map((endpoint) => endpoint.split(":").at(-1));
    const data = this.#options.flags?.includes("--memory") ? [] : ["--data-dir", this.folder];
    return ["dev", "--members", `${ports.length}`, "--client-ports", ports.join(), ...data];
  }

  #identityFlags(at: number): readonly string[] {
    const known = this.#members.slice(0, Math.max(this.#initialCount, at + 1));
    const initialCluster = known.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
    return [
      `--name=${this.member(at).name}`,
      `--data-dir=${this.dataDir(at)}`,
      `--initial-advertise-peer-urls=${this.member(at).peerUrl}`,
      `--initial-cluster=${initialCluster}`,
    ];
  }

  #serverFlags(at: number): readonly string[] {
    const clientUrl = `${this.#options.scheme ?? "http"}://${this.member(at).endpoint}`;
    return [
      ...this.#identityFlags(at),
      `--listen-client-urls=${clientUrl}`,
      `--advertise-client-urls=${clientUrl}`,
      `--listen-peer-urls=${this.member(at).peerListenUrl}`,
      `--initial-cluster-state=${this.member(at).isJoining ? "existing" : "new"}`,
    ];
  }
}
