// One host of a cluster that `quorlet init` and `quorlet join` set up.

import assert from "node:assert/strict";
import type { Child, Environment } from "../../../bench/harness/child.ts";
import { MemberProcess } from "../../../bench/harness/memberProcess.ts";

export const timeoutMs = 60_000;

export class SetupHost extends MemberProcess {
  /** @param prefix the command that enters the host's network namespace. */
  constructor(prefix: readonly string[] = []) {
    super({ prefix });
  }

  /** Replaces a --data-dir in `args`. `init` prints its token, as it does at a terminal. */
  quorlet(args: readonly string[], env: Environment = {}): Child {
    const rest = args.filter((word, at) => word !== "--data-dir" && args[at - 1] !== "--data-dir");
    const hasTokenTtl = args.some((word) => word.startsWith("--token-ttl"));
    if (args[0] === "init" && !hasTokenTtl) rest.push("--token-ttl=24h");
    return this.spawn([...this.executable, ...rest, "--data-dir", this.dataDir], env);
  }
}

export async function ready(child: Child): Promise<Child> {
  await child.line({ pattern: /^ready /, timeoutMs });
  return child;
}

/** @returns the output. */
export async function succeeds(child: Child): Promise<string> {
  assert.equal(await child.ended({ timeoutMs }), "ended with 0", child.output);
  return child.output;
}

export async function fails(child: Child, message: RegExp): Promise<void> {
  assert.notEqual(await child.ended({ timeoutMs }), "ended with 0", child.output);
  assert.match(child.output, message);
  assert.doesNotMatch(child.output, /qjt1\.|\n\s+at /);
}

export const printedToken = ({ output }: Child): string =>
  /quorlet join (\S+)/.exec(output)?.[1] ?? assert.fail(output);

export const exportedVariables = (output: string): Environment =>
  Object.fromEntries([...output.matchAll(/^export (\w+)=(.*)$/gm)].map((match) => match.slice(1)));
