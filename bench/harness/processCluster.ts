// A Quorlet or etcd cluster in child processes on the loopback interface, for tests and benchmarks.

import { join } from "node:path";
import { inUseReason } from "../../src/net/bindError.ts";
import type { Environment } from "./child.ts";
import {
  initialClusterFlag,
  type MemberOptions,
  MemberProcess,
  readyLines,
} from "./memberProcess.ts";
import { freePorts } from "./ports.ts";
import { type Program, quorlet } from "./programs.ts";
import { removeDir, tempDir } from "./tempDir.ts";

/** Another process may take a free port before the member listens on it. */
const startAttemptsMax = 3;
/** How Quorlet, etcd and Node report that. */
const portInUse = new RegExp(`${inUseReason}|address already in use|EADDRINUSE`);

export interface ProcessClusterOptions {
  /** The server to start; by default, this build of Quorlet. It is read at each start. */
  readonly program?: Program;
  /** The number of members; 3 by default. */
  readonly members?: number;
  /** Runs all members in the process of member 0, with `quorlet dev`. Ignored for etcd. */
  readonly threads?: boolean;
  /** The flags of all members. They are read at each start. */
  readonly flags?: readonly string[];
  /**
   * Overrides the options of single members.
   * @param peerAddress a free host:port, which is the peer URL's by default.
   */
  readonly member?: (member: number, peerAddress: string) => MemberOptions;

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

/**
 * Members are numbered from 0, and named m1, m2 and so on. They keep their ports and data across
 * restarts.
 */
export class ProcessCluster implements AsyncDisposable {
  readonly name: string;
  readonly folder: string;
  readonly #options: ProcessClusterOptions;
  readonly #program: Program;
  readonly #isThreaded: boolean;
  readonly #members: MemberProcess[] = [];

  private constructor(options: ProcessClusterOptions) {
    this.#options = options;
    this.#program = options.program ?? quorlet;
    this.#isThreaded = options.threads === true && this.#program.kind === "quorlet";
    this.name = this.#program.name;
    this.folder = options.dataDir ?? tempDir(options.parentDir);
  }

  /** Resolves when every member is ready. @throws with the output of a member that is not. */
  static async start(options: ProcessClusterOptions = {}): Promise<ProcessCluster> {
    for (let attempt = 1; ; attempt++) {
      let cluster: ProcessCluster | undefined;
      try {
        cluster = await ProcessCluster.unstarted(options);
        await cluster.restart();
        return cluster;
      } catch (error) {
        await cluster?.kill9();
        if (!portInUse.test(`${error}`) || attempt === startAttemptsMax) throw error;
      }
    }
  }

  /** Reserves the ports and runs `prepare`, but starts no member. */
  static async unstarted(options: ProcessClusterOptions = {}): Promise<ProcessCluster> {
    const cluster = new ProcessCluster(options);
    for (let count = options.members ?? 3; count > 0; count--) await cluster.#addMember();

    const { members } = cluster;
    const initialCluster = initialClusterFlag(members);
    for (const { flags } of members) flags.push(initialCluster, "--initial-cluster-state=new");
    await Promise.all(
      members.map(({ identityFlags }) => options.prepare?.([...identityFlags, initialCluster])),
    );
    return cluster;
  }

  get members(): readonly MemberProcess[] {
    return this.#members;
  }

  get all(): readonly number[] {
    return [...this.#members.keys()];
  }

  get names(): readonly string[] {
    return this.#members.map(({ name }) => name);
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
    return this.#members.flatMap(({ output }) => output || []).join("\n");
  }

  /** @param key its number or its name. */
  member(key: number | string): MemberProcess {
    const member = this.#members.find(({ name }, at) => at === key || name === key);
    if (member === undefined) throw new RangeError(`the cluster has no member ${key}`);
    return member;
  }

  /** @returns 0 if the member is not running. */
  pid(at: number): number {
    const member = this.member(at);
    return member.isRunning ? member.child.pid : 0;
  }

  dataDir(at: number): string {
    return this.member(at).dataDir;
  }

  /** Starts a member without waiting for it. */
  spawn(at: number): void {
    if (!this.#isThreaded) this.member(at).launch();
    else if (at === 0) this.member(at).launch(this.#devArguments());
  }

  /** Starts a member and waits until it is ready. */
  async run(at: number): Promise<void> {
    this.spawn(at);
    if (!this.#isThreaded) {
      await this.member(at).ready();
    } else if (at === 0) {
      const [, endpoints = ""] = await this.member(0).says(
        readyLines.quorlet,
        "the cluster did not start",
      );
      for (const [i, endpoint] of endpoints.split(",").entries()) {
        this.member(i).endpoint = endpoint;
      }
    }
  }

  /** Reserves ports for another member, which can run after `member add`. */
  async plan(): Promise<MemberProcess> {
    const member = await this.#addMember();
    member.flags.push(initialClusterFlag(this.#members), "--initial-cluster-state=existing");
    return member;
  }

  /** Sends SIGTERM to one member or to all, and waits for the exit. The data is kept. */
  async stop(at?: number): Promise<void> {
    await Promise.all(this.#select(at).map((member) => member.stop()));
  }

  /** Sends SIGKILL to one member or to all, and waits for the exit. */
  async kill9(at?: number): Promise<void> {
    await Promise.all(this.#select(at).map((member) => member.kill()));
  }

  /** Stops the members that are running, and starts all. */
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

  #select(at: number | undefined): readonly MemberProcess[] {
    return at === undefined ? this.#members : [this.member(at)];
  }

  async #addMember(): Promise<MemberProcess> {
    const { scheme, peerScheme = "http", peerProxy, flags, env, agent, onSpawn } = this.#options;
    const [client = 0, peer = 0] = this.#isThreaded ? [] : await freePorts(2);
    const at = this.#members.length;
    const name = `m${at + 1}`;
    const proxyPort = await peerProxy?.(at, peer);

    const member = new MemberProcess({
      name,
      dataDir: join(this.folder, name),
      program: this.#program,
      endpoint: `127.0.0.1:${client}`,
      scheme,
      peerUrl: `${peerScheme}://127.0.0.1:${proxyPort ?? peer}`,
      ...(proxyPort !== undefined && { peerListenUrl: `${peerScheme}://127.0.0.1:${peer}` }),
      clusterFlags: flags,
      env: env?.(at),
      agent,
      onLaunch: (pid) => onSpawn?.(at, pid),
      ...this.#options.member?.(at, `127.0.0.1:${peer}`),
    });
    this.#members.push(member);
    return member;
  }

  #devArguments(): readonly string[] {
    const { flags = [] } = this.#options;
    const ports = this.endpoints.map((endpoint) => endpoint.split(":").at(-1));
    const data = flags.includes("--memory") ? [] : ["--data-dir", this.folder];
    const members = ["--members", `${ports.length}`, "--client-ports", ports.join()];
    return ["dev", ...members, ...data, ...flags];
  }
}
