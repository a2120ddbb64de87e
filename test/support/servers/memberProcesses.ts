// A cluster of one member per process, as `quorlet member` runs it: each can be killed and started again.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import type { StoreEngine } from "../../../src/storage/engineNames.ts";
import { engines } from "../../storage/lmdb/storeFixture.ts";
import { serverEntry } from "../paths.ts";

const startTimeoutMs = 60_000;

/** One member, over all lives of its process. */
export interface MemberProcess {
  readonly name: string;
  readonly child: Child;
  /** The client host:port, which changes with each start. */
  readonly endpoint: string;
}

export interface MemberFlags {
  readonly name: string;
  readonly dataDir: string;
  readonly token?: string;
}

export class MemberProcesses implements AsyncDisposable {
  readonly folder = tempDir();
  readonly names: string[];
  /** What opens the stores, member by member in turn. */
  readonly #engines: readonly StoreEngine[];
  readonly peerPorts: number[];
  /** Those that the cluster began with come first in `names`. */
  readonly #initialCount: number;
  readonly #members = new Map<string, MemberProcess>();
  readonly #children = new Set<Child>();

  private constructor(peerPorts: readonly number[], inTurn: readonly StoreEngine[] = engines) {
    this.#engines = inTurn;
    this.peerPorts = [...peerPorts];
    this.#initialCount = peerPorts.length;
    this.names = peerPorts.map((_, i) => `m${i + 1}`);
  }

  /** Resolves when every member knows a leader. */
  static async start(count = 3, inTurn?: readonly StoreEngine[]): Promise<MemberProcesses> {
    const processes = new MemberProcesses(await freePorts(count), inTurn);
    try {
      await Promise.all(processes.names.map((name) => processes.run(name)));
    } catch (error) {
      await processes[Symbol.asyncDispose]();
      throw error;
    }
    return processes;
  }

  /** Names and peer ports, and no process yet. */
  static async unstarted(count: number, inTurn?: readonly StoreEngine[]): Promise<MemberProcesses> {
    return new MemberProcesses(await freePorts(count), inTurn);
  }

  /** A name and a peer port for a member that is to be added to the running cluster. */
  async plan(): Promise<{ readonly name: string; readonly peerUrl: string }> {
    const [port = 0] = await freePorts(1);
    const name = `m${this.names.length + 1}`;
    this.names.push(name);
    this.peerPorts.push(port);
    return { name, peerUrl: `http://127.0.0.1:${port}` };
  }

  /** The initial cluster for `name`: all members if it was added later, otherwise the founding members. */
  initialCluster(name: string): string {
    const count = this.#isAdded(name) ? this.names.length : this.#initialCount;
    const known = this.names.slice(0, count);
    return known.map((each, i) => `${each}=${this.peerUrl(i)}`).join(",");
  }

  #isAdded(name: string): boolean {
    return this.names.indexOf(name) >= this.#initialCount;
  }

  peerUrl(i: number): string {
    return `ws://127.0.0.1:${this.peerPorts[i]}`;
  }

  member(name: string): MemberProcess {
    const found = this.#members.get(name);
    assert.ok(found, `${name} was started`);
    return found;
  }

  dataDir(name: string): string {
    return join(this.folder, name);
  }

  /** Starts a member, or starts it again; resolves when it knows a leader. */
  async run(name: string): Promise<MemberProcess> {
    const child = this.spawn({ name, dataDir: this.dataDir(name) });
    const ready = await child.line({
      pattern: /^ready ETCDCTL_ENDPOINTS=(\S+)$/,
      timeoutMs: startTimeoutMs,
    });
    const member = { name, child, endpoint: ready[1] ?? "" };
    this.#members.set(name, member);
    return member;
  }

  /** Starts a process and waits for nothing. */
  spawn(flags: MemberFlags): Child {
    const child = new Child({ command: process.execPath, args: this.args(flags) });
    this.#children.add(child);
    return child;
  }

  args({ name, dataDir, token = "mesh-test" }: MemberFlags): readonly string[] {
    const engine = this.#engines[this.names.indexOf(name) % this.#engines.length] ?? "auto";
    return [
      serverEntry,
      "member",
      "--name",
      name,
      "--data-dir",
      dataDir,
      "--initial-cluster",
      this.initialCluster(name),
      "--initial-cluster-token",
      token,
      "--initial-cluster-state",
      this.#isAdded(name) ? "existing" : "new",
      "--listen-client",
      "127.0.0.1:0",
      "--store-engine",
      engine,
    ];
  }

  /** What all processes printed, for failure messages. */
  get output(): string {
    return [...this.#members.values()]
      .map(({ name, child }) => `--- ${name}: ${child.ending ?? "running"}\n${child.output}`)
      .join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#children].map((child) => child.kill9()));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
