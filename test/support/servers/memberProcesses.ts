// A cluster of `MemberProcess`es on the loopback interface, named m1, m2 and so on.
import assert from "node:assert/strict";
import { join } from "node:path";
import {
  initialClusterFlag,
  type MemberOptions,
  MemberProcess,
  outputOf,
} from "../../../bench/harness/memberProcess.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { removeDir, tempDir } from "../../../bench/harness/tempDir.ts";
import type { StoreEngine } from "../../../src/storage/engineNames.ts";
import { engines } from "../../storage/lmdb/storeFixture.ts";

/** @param peerAddress a free host:port, which is the peer URL's by default. */
type OptionsOf = (position: number, peerAddress: string) => MemberOptions;

/** The members take these engines in turn. */
export const onEngines =
  (inTurn: readonly StoreEngine[] = engines) =>
  (position: number): MemberOptions => ({
    flags: ["--log-level=warn", `--store-engine=${inTurn[position % inTurn.length] ?? "auto"}`],
  });

export class MemberProcesses implements AsyncDisposable {
  readonly folder = tempDir();
  readonly members: MemberProcess[] = [];
  readonly #optionsOf: OptionsOf;

  private constructor(optionsOf: OptionsOf) {
    this.#optionsOf = optionsOf;
  }

  /** Resolves when every member serves. */
  static async start(count = 3, optionsOf?: OptionsOf): Promise<MemberProcesses> {
    const cluster = await MemberProcesses.unstarted(count, optionsOf);
    await cluster.runAll().catch(async (error: unknown) => {
      await cluster[Symbol.asyncDispose]();
      throw error;
    });
    return cluster;
  }

  static async unstarted(
    count: number,
    optionsOf: OptionsOf = onEngines(),
  ): Promise<MemberProcesses> {
    const cluster = new MemberProcesses(optionsOf);
    for (let i = 0; i < count; i++) await cluster.#addMember();
    for (const { flags } of cluster.members) flags.push(initialClusterFlag(cluster.members));
    return cluster;
  }

  get names(): readonly string[] {
    return this.members.map(({ name }) => name);
  }

  get endpoints(): readonly string[] {
    return this.members.map(({ endpoint }) => endpoint);
  }

  get output(): string {
    return outputOf(this.members);
  }

  member(name: string): MemberProcess {
    return this.members.find((one) => one.name === name) ?? assert.fail(`no member ${name}`);
  }

  async runAll(): Promise<void> {
    await Promise.all(this.members.map((member) => member.run()));
  }

  /** A further member, which can run after `member add`. */
  async plan(): Promise<MemberProcess> {
    const member = await this.#addMember();
    member.flags.push(initialClusterFlag(this.members), "--initial-cluster-state=existing");
    return member;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
    removeDir(this.folder);
  }

  async #addMember(): Promise<MemberProcess> {
    const address = `127.0.0.1:${await freePorts(1)}`;
    const name = `m${this.members.length + 1}`;
    const place = { name, dataDir: join(this.folder, name), peerUrl: `http://${address}` };
    const member = new MemberProcess({
      ...place,
      ...this.#optionsOf(this.members.length, address),
    });
    this.members.push(member);
    return member;
  }
}
