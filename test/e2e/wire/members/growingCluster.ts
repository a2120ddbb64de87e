// Three hosts with etcd's flags, which a test starts and adds one at a time.
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { initialClusterFlag, MemberProcess } from "../../../../bench/harness/memberProcess.ts";
import { freePorts } from "../../../../bench/harness/ports.ts";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { ownCtl } from "../../../cli/testEnvironment.ts";
import { retryTransient } from "../../../support/turns.ts";

export async function createHosts(
  t: TestContext,
  flags: readonly string[] = [],
): Promise<readonly [MemberProcess, MemberProcess, MemberProcess]> {
  const ports = await freePorts(6);
  const create = (position: number): MemberProcess => {
    const host = new MemberProcess({
      name: `m${position + 1}`,
      dataDir: tempDir(),
      endpoint: `127.0.0.1:${ports[2 * position]}`,
      peerUrl: `http://127.0.0.1:${ports[2 * position + 1]}`,
      flags: ["--strict-reconfig-check=false", ...flags],
    });
    t.after(() => host.kill());
    return host;
  };
  return [create(0), create(1), create(2)];
}

export function runCommand(host: MemberProcess, ...words: string[]): ReturnType<typeof ownCtl> {
  return ownCtl({ tool: "quorlet", args: [...words, `--endpoints=${host.endpoint}`] });
}

/** Repeats the command until it succeeds. @returns its first successful output. */
export function succeed(host: MemberProcess, ...words: string[]): Promise<string> {
  return retryTransient(async () => {
    const { code, stdout, stderr } = await runCommand(host, ...words);
    assert.equal(code, 0, stderr);
    return stdout;
  }, words.join(" "));
}

export async function fetchPage(host: MemberProcess, path: string): Promise<string> {
  const response = await fetch(`http://${host.endpoint}${path}`);
  return response.text();
}

/** @returns the arguments with which the new member starts. */
export async function addMember(
  host: MemberProcess,
  members: readonly [MemberProcess, ...MemberProcess[]],
): Promise<readonly string[]> {
  await succeed(members[0], "member", "add", host.name, `--peer-urls=${host.peerUrl}`);
  const cluster = initialClusterFlag([...members, host]);
  return [...host.serverFlags, cluster, "--initial-cluster-state=existing"];
}
