// Three voters from `init` and `join` on loopback, with no settings beyond the flags of `init`.
import { join } from "node:path";
import type { Child } from "../../../bench/harness/child.ts";
import { formCluster } from "../../../bench/harness/formCluster.ts";
import { MemberProcess, outputOf } from "../../../bench/harness/memberProcess.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { succeeds } from "../../support/servers/setupHost.ts";
import { Cleanup } from "./cleanup.ts";
import { MemberHost } from "./memberHost.ts";
import type { MemoryLimit } from "./memoryLimit.ts";

export class PlainCluster implements AsyncDisposable {
  readonly folder = tempDir();
  readonly cleanup = new Cleanup();
  /** The member of `init`, on whose host the commands run, and the two others. */
  members!: [MemberHost, MemberHost, MemberHost];
  readonly #limit: MemoryLimit | undefined;
  readonly #prepare: (host: MemberHost) => void;
  #hostCount = 0;

  /** @param prepare runs for each new host before its member starts. */
  constructor(limit: MemoryLimit | undefined, prepare: (host: MemberHost) => void = () => {}) {
    this.#limit = limit;
    this.#prepare = prepare;
  }

  get output(): string {
    return outputOf(this.members ?? []);
  }

  async form(initFlags: readonly string[] = []): Promise<void> {
    this.members = [await this.createHost(), await this.createHost(), await this.createHost()];
    await formCluster(this.members, (host, command) => host.start(command), initFlags);
  }

  async createHost(): Promise<MemberHost> {
    this.#hostCount++;
    const host = await MemberHost.create(`host${this.#hostCount}`, this.folder, this.#limit);
    host.flags = host.flags.filter((flag) => !flag.startsWith("--access-log="));
    this.#prepare(host);
    return this.cleanup.use(host);
  }

  /** Starts a subcommand on a member's host. It is killed with the cluster. */
  launch(args: readonly string[], { dataDir }: MemberHost = this.members[0]): Child {
    const command = this.cleanup.use(new MemberProcess({ dataDir }));
    return command.launch([...args, `--data-dir=${dataDir}`]);
  }

  /** Runs a subcommand on the first host. @returns its output. */
  run(...args: readonly string[]): Promise<string> {
    return succeeds(this.launch(args));
  }

  /** @returns the directory with the new credentials. */
  async issue(user: string, ...flags: readonly string[]): Promise<string> {
    const directory = join(this.folder, "credentials", user);
    await this.run("credentials", user, `--out=${directory}`, ...flags);
    return directory;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cleanup.run();
  }
}
