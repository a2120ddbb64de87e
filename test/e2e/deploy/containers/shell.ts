// Runs commands, including those of the manual, in a temporary directory with a copy of .deploy.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { generateIdentity } from "age-encryption";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { projectRoot, serverEntry } from "../../../support/paths.ts";

/** These limits only detect a hang. */
const commandMsMax = 600_000;
const waitMsMax = 300_000;
/** Each check starts processes, whose CPU time would slow the requests that a test measures. */
const pollMs = 2_000;

/** Variables with which the caller's tools could select another cluster, engine or project. */
const foreignVariable =
  /^(HELM_KUBE|HELM_NAMESPACE|COMPOSE_|DOCKER_CONTEXT|ETCD|QUORLET_|AWS_|BASH_ENV)/;

export class Shell {
  /** For a namespace or a Compose project. */
  readonly name = `quorlet-test-${randomBytes(4).toString("hex")}`;
  readonly directory = tempDir();
  readonly env: NodeJS.ProcessEnv = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !foreignVariable.test(name)),
  );

  constructor() {
    const filter = (path: string): boolean => !path.endsWith(".env");
    cpSync(join(projectRoot, ".deploy"), this.path(".deploy"), { recursive: true, filter });
  }

  path(name: string): string {
    return join(this.directory, name);
  }

  /** @returns the standard output. @throws if any command fails. */
  async run(script: string, ...args: readonly string[]): Promise<string> {
    const prelude = `quorlet() { "${process.execPath}" "${serverEntry}" "$@"; }\n`;
    const options = { cwd: this.directory, env: this.env, timeout: commandMsMax };
    const words = ["--norc", "-eo", "pipefail", "-c", prelude + script, "bash", ...args];
    const running = promisify(execFile)("bash", words, { ...options, maxBuffer: 64 << 20 });
    running.child.stdin?.end();
    return (await running).stdout.trim();
  }

  /** Creates the encryption key of a backup, readable by the containers' user. */
  async createKeyFile(): Promise<string> {
    writeFileSync(this.path("key.txt"), `${await generateIdentity()}\n`, { mode: 0o644 });
    return this.path("key.txt");
  }
}

/**
 * @param page a path in src/docs.
 * @param replacements the values for its placeholders, each of which must occur.
 * @returns the page's first shell block that contains `text`.
 */
export function blockOf(
  page: string,
  text: string,
  replacements: Readonly<Record<string, string>> = {},
): string {
  const source = readFileSync(join(projectRoot, "src/docs", page), "utf8");
  const blocks = [...source.matchAll(/^ *```sh\n(.*?)^ *```$/gms)].map(([, block = ""]) => block);
  let block = blocks.find((one) => one.includes(text)) ?? assert.fail(`${page} lacks ${text}`);
  for (const [placeholder, value] of Object.entries(replacements)) {
    assert.ok(block.includes(placeholder), `the block in ${page} lacks ${placeholder}`);
    block = block.replaceAll(placeholder, value);
  }
  return block;
}

/** Reports progress, since a test takes minutes. */
export async function step(title: string, run: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  await run();
  console.log(`ok ${title} (${Math.round((performance.now() - startMs) / 1_000)} s)`);
}

/** Repeats `check` until it does not throw. */
export async function eventually<T>(what: string, check: () => Promise<T>): Promise<T> {
  for (const endMs = performance.now() + waitMsMax; ; await sleep(pollMs)) {
    try {
      return await check();
    } catch (cause) {
      if (performance.now() > endMs) throw new Error(`timed out waiting until ${what}`, { cause });
    }
  }
}

/** @param list runs `member list -w json`. */
export function untilVoters(count: number, list: () => Promise<string>): Promise<void> {
  return eventually(`the cluster has ${count} voters and no learner`, async () => {
    const members: { isLearner?: boolean }[] = JSON.parse(await list()).members;
    const areVoters = members.map(({ isLearner }) => isLearner !== true);
    assert.deepEqual(areVoters, Array(count).fill(true));
  });
}
