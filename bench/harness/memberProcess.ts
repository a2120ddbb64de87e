// One member in a child process, across its restarts, and the other commands that run on its host.
import { join } from "node:path";
import { Child, type Environment } from "./child.ts";
import { type Program, quorlet } from "./programs.ts";
import { tempDir } from "./tempDir.ts";

/** The user's variables describe another cluster. */
const userVariable = /^(ETCD|QUORLET_JOIN|JOURNAL_STREAM|NOTIFY_SOCKET)/;

export const readyLines = {
  quorlet: /^ready ETCDCTL_ENDPOINTS=(\S*)/,
  etcd: /ready to serve client requests|serving client traffic/,
} as const;

export interface MemberOptions {
  /** By default, this build of Quorlet. It is read at each start. */
  readonly program?: Program;
  readonly name?: string;
  /** Default: in a temporary directory. */
  readonly dataDir?: string;
  /** The host:port for clients. Default: another loopback port at each start. */
  readonly endpoint?: string;
  /** Scheme of the client URL. */
  readonly scheme?: "http" | "https" | undefined;
  readonly peerUrl?: string;
  /** Default: `peerUrl`. */
  readonly peerListenUrl?: string;
  /** In addition to those for its name, directory and addresses. */
  readonly flags?: readonly string[];
  /** The flags of all members of its cluster. They are read at each start. */
  readonly clusterFlags?: readonly string[] | undefined;
  /** A command that runs the rest of its arguments, for example in a network namespace. */
  readonly prefix?: readonly string[];
  readonly env?: Environment | undefined;
  /** A module that Quorlet loads first. It receives the messages of `Child.ask`. */
  readonly agent?: URL | undefined;
  /** Runs as soon as the server's process exists. */
  readonly onLaunch?: (pid: number) => void;
  /** How long to wait for a line of output. */
  readonly waitMsMax?: number;
}

export class MemberProcess implements AsyncDisposable {
  readonly name: string;
  readonly dataDir: string;
  /** Port 0 is replaced by the actual port when the member is ready. */
  endpoint: string;
  /** This and the next two fields apply to the next start. */
  peerUrl: string;
  flags: string[];
  prefix: readonly string[];
  readonly #options: MemberOptions;
  readonly #children: Child[] = [];
  #server: Child | undefined;
  #executable: readonly string[] | undefined;

  constructor(options: MemberOptions = {}) {
    this.#options = options;
    this.name = options.name ?? "m1";
    this.dataDir = options.dataDir ?? join(tempDir(), "data");
    this.endpoint = this.#listenAddress;
    this.peerUrl = options.peerUrl ?? "http://127.0.0.1:0";
    this.flags = [...(options.flags ?? [])];
    this.prefix = options.prefix ?? [];
  }

  /** The command that runs the program. Setting it replaces the program from the next start on. */
  get executable(): readonly string[] {
    if (this.#executable !== undefined) return this.#executable;

    const { program = quorlet, agent } = this.#options;
    if (program.kind === "etcd") return [program.path, "--logger=zap", "--log-outputs=stderr"];
    return [process.execPath, ...(agent ? ["--import", agent.href] : []), program.path];
  }

  set executable(words: readonly string[]) {
    this.#executable = words;
  }

  /** The server's latest process. */
  get child(): Child {
    if (this.#server === undefined) throw new Error(`${this.name} was never started`);
    return this.#server;
  }

  get isRunning(): boolean {
    return this.#server?.running === true;
  }

  /** The server's output since its last start. */
  get output(): string {
    return this.#server?.output ?? "";
  }

  /** The flags that `snapshot restore` shares with the server. */
  get identityFlags(): readonly string[] {
    const peer = `--initial-advertise-peer-urls=${this.peerUrl}`;
    return [`--name=${this.name}`, `--data-dir=${this.dataDir}`, peer];
  }

  /** The server's command line in etcd's syntax. */
  get serverFlags(): readonly string[] {
    const { scheme = "http", clusterFlags = [] } = this.#options;
    return [
      ...this.identityFlags,
      `--listen-peer-urls=${this.#options.peerListenUrl ?? this.peerUrl}`,
      `--listen-client-urls=${scheme}://${this.#listenAddress}`,
      `--advertise-client-urls=${scheme}://${this.#listenAddress}`,
      ...this.flags,
      ...clusterFlags,
    ];
  }

  /** Starts any command on this host. */
  spawn(words: readonly string[], env: Environment = {}): Child {
    const [command = "", ...args] = [...this.prefix, ...words];
    const unset = Object.keys(process.env).filter((name) => userVariable.test(name));
    const inherited = Object.fromEntries(unset.map((name) => [name, undefined]));
    const child = new Child({
      command,
      args,
      hasChannel: this.#options.agent !== undefined,
      env: { ...inherited, ...this.#options.env, ...env },
    });
    this.#children.push(child);
    return child;
  }

  /** Starts the server without waiting for it. */
  launch(args = this.serverFlags): Child {
    this.#server = this.spawn([...this.executable, ...args]);
    if (this.#server.pid !== 0) this.#options.onLaunch?.(this.#server.pid);
    return this.#server;
  }

  /** Starts the server, and resolves when it serves. */
  run(args = this.serverFlags): Promise<this> {
    this.launch(args);
    return this.ready();
  }

  async ready(): Promise<this> {
    const { kind } = this.#options.program ?? quorlet;
    const failure = `member ${this.name} did not start`;
    const [, endpoints = ""] = await this.says(readyLines[kind], failure);
    if (this.#listenAddress.endsWith(":0")) {
      this.endpoint = endpoints.replace(/^http:\/\/|,.*/g, "");
    }
    return this;
  }

  /** Waits for a matching line of the server, which it may have printed already. */
  says(pattern: RegExp, failure?: string): Promise<RegExpExecArray> {
    const timeoutMs = this.#options.waitMsMax ?? 60_000;
    return this.child.line({ pattern, timeoutMs, ...(failure && { failure }) });
  }

  /** Sends SIGTERM to the server, and waits for its exit. */
  async stop(): Promise<void> {
    await this.#server?.stop();
  }

  /** Sends SIGKILL to every process of this host, and waits for their exit. */
  async kill(): Promise<void> {
    await Promise.all(this.#children.splice(0).map((child) => child.kill9()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }

  get #listenAddress(): string {
    return this.#options.endpoint ?? "127.0.0.1:0";
  }
}

export const initialClusterFlag = (members: readonly MemberProcess[]): string =>
  `--initial-cluster=${members.flatMap(({ name, peerUrl }) => peerUrl.split(",").map((url) => `${name}=${url}`))}`;

/** What the servers printed, for failure messages. */
export const outputOf = (members: readonly MemberProcess[]): string =>
  members
    .filter(({ output }) => output !== "")
    .map(({ name, child }) => `--- ${name}: ${child.ending ?? "running"}\n${child.output}`)
    .join("\n");
