// The hosts that the manual names, each with its own network, processes and files. Losing one ends
// all of these.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { Child, type Environment } from "../../../../bench/harness/child.ts";
import { projectRoot, serverEntry } from "../../../support/paths.ts";
import { timeoutMs } from "../../../support/servers/setupHost.ts";
import type { Lab } from "../../hosts/lab.ts";

export const hostNames = ["host1", "host2", "host3", "client", "monitor", "spare"];
const home = "/run/home";

export class Hosts implements AsyncDisposable {
  readonly #lab: Lab;
  readonly #env: Environment;
  readonly #running = new Map<string, Child>();

  /** @param variables those of the operator's shell. */
  constructor(lab: Lab, variables: Environment) {
    this.#lab = lab;
    const unset = Object.fromEntries(Object.keys(process.env).map((name) => [name, undefined]));
    this.#env = { ...unset, PATH: `/run/bin:${process.env.PATH}`, HOME: home, ...variables };
  }

  address(name: string): string {
    return this.#lab.address(hostNames.indexOf(name) + 1);
  }

  /** Starts empty hosts, after destroying any that have these names. */
  async replace(names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.#running.get(name)?.kill9()));
    await Promise.all(names.map((name) => this.#boot(name)));
  }

  /**
   * Runs a script as root, and fails at its first failing command, unless that has the comment "#
   * exits with N".
   * @returns its output.
   */
  async run(name: string, script: string): Promise<string> {
    const strict = script
      // With -e alone, bash ignores a failure in the middle of a list with &&.
      .replaceAll("&&\n", "\n")
      .replaceAll(/# exits with (\d+).*/g, "&& exit 1 || test $? = $1");
    const child = this.spawn(name, strict);
    // A recovery behind a tunnel first listens for more than half a minute.
    const ending = await child.ended({ timeoutMs: 2 * timeoutMs });
    if (ending === "ended with 0") return child.output;
    throw new Error(`a script on ${name} ${ending}:\n${script.trim()}\n${child.output}`);
  }

  /** Starts a script as root. It ends at the latest with its host. */
  spawn(name: string, script: string): Child {
    const args = [...this.#enter(name), "bash", "-euc", script];
    return new Child({ command: "nsenter", args, env: this.#env });
  }

  /** @returns an archive of a file or directory, or undefined if the host does not have it. */
  read(name: string, path: string): Buffer | undefined {
    const script = 'cd "$(dirname "$0")" && tar -c "$(basename "$0")"';
    const { status, stdout } = spawnSync("nsenter", [
      ...this.#enter(name),
      "sh",
      "-c",
      script,
      path,
    ]);
    return status === 0 ? stdout : undefined;
  }

  /** Extracts the result of `read` in the operator's directory. */
  write(name: string, archive: Buffer): void {
    execFileSync("nsenter", [...this.#enter(name), "tar", "-x"], { input: archive });
  }

  /** The end of each service's log, for failure messages. */
  async logs(): Promise<string> {
    const script = "hostname; tail -v -n 12 /run/units/*/log 2>/dev/null || true";
    return (await Promise.all(hostNames.map((name) => this.run(name, script)))).join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map((child) => child.kill9()));
  }

  async #boot(name: string): Promise<void> {
    const addresses = hostNames.map((each) => `${this.address(each)} ${each}`);
    const [command = "", ...args] = this.#lab.on(hostNames.indexOf(name) + 1, [
      // The host must not outlive a test that is killed.
      ..."setpriv --pdeathsig KILL".split(" "),
      ..."unshare --mount --uts --pid --kill-child --mount-proc".split(" "),
      join(projectRoot, "test/e2e/deploy/manual/boot"),
      name,
      projectRoot,
      process.execPath,
      relative(projectRoot, serverEntry),
      ["127.0.0.1 localhost", ...addresses].join("\n"),
    ]);
    const child = new Child({ command, args, env: this.#env });
    this.#running.set(name, child);
    await child.line({ pattern: /^booted$/, timeoutMs });
  }

  /** Arguments of nsenter. Its target is the child of unshare, which is in all the namespaces. */
  #enter(name: string): readonly string[] {
    const { pid } = this.#running.get(name) ?? assert.fail(`there is no host ${name}`);
    const target = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").trim();
    return ["--target", target, "--mount", "--uts", "--net", "--pid", "env", "-C", home];
  }
}
