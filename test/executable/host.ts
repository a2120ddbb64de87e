// Runs the executable in the empty root that test/executable/run has prepared.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Child, Environment } from "../../bench/harness/child.ts";
import { type MemberOptions, MemberProcess } from "../../bench/harness/memberProcess.ts";
import { attempt } from "../../src/base/attempt.ts";
import { emptyRoot } from "../support/paths.ts";
import { succeeds } from "../support/servers/setupHost.ts";

export const noExecutable = emptyRoot === undefined && "needs test/executable/run";

/** @param path in the folder that `run` has created. */
export const inWorkFolder = (path: string): string => join(emptyRoot ?? "", path);

export const commandOf = (name: string): readonly string[] => [inWorkFolder("enter"), name];

export class ExecutableHost extends MemberProcess {
  constructor(options: MemberOptions = {}) {
    super(options);
    this.executable = commandOf("quorlet");
  }

  /** @param line the program's name and its arguments, separated by spaces. */
  start(line: string, env: Environment = {}): Child {
    const [name = "", ...args] = line.split(" ");
    const timeouts = { ETCDCTL_COMMAND_TIMEOUT: "60s", ETCDCTL_DIAL_TIMEOUT: "60s" };
    return this.spawn([...commandOf(name), ...args], { ...timeouts, ...env });
  }

  /** Runs a command that must succeed with this host's member. @returns its output. */
  command(line: string): Promise<string> {
    return succeeds(this.start(`${line} --endpoints=${this.endpoint}`));
  }

  /** For each copy of an addon that the server has loaded, the name of its package. */
  listAddons(): readonly string[] {
    const maps = readFileSync(`/proc/${this.child.pid}/maps`, "utf8");
    const mappings = maps.matchAll(/ (\d+) +\/memfd:node_modules\/(.*)\/addon\.node/g);
    const byInode = new Map([...mappings].map(([, inode, name = ""]) => [inode, name]));
    return [...byInode.values()].sort();
  }

  listThreads(): readonly string[] {
    const tasks = `/proc/${this.child.pid}/task`;
    return readdirSync(tasks).flatMap(
      (id) => attempt(() => readFileSync(join(tasks, id, "comm"), "utf8").trim()) ?? [],
    );
  }
}
