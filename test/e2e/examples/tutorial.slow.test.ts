// Follows the tutorial: saves its files, runs its commands and compares their output.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { testCluster } from "../../../src/testing.ts";
import { buildGo, noGoCompilerReason } from "../../support/clients/goClient.ts";
import { projectRoot } from "../../support/paths.ts";
import { retryTransient } from "../../support/turns.ts";

const tutorial = readFileSync(join(projectRoot, "src/docs/guide/tutorial.md"), "utf8");
const { NODE_TEST_CONTEXT: _, ...env } = process.env;

/** @returns a directory with the package and the tutorial's files, which use `endpoint`. */
function createProject(endpoint = "127.0.0.1:0"): string {
  const project = tempDir();
  mkdirSync(join(project, "node_modules"));
  symlinkSync(projectRoot, join(project, "node_modules/quorlet"));
  for (const [, name = "", text = ""] of tutorial.matchAll(/`([\w.]+)`:\n\n```\w+\n(.*?)```/gs)) {
    const local = text.replace(/127\.0\.0\.1:\d?2379/g, endpoint);
    writeFileSync(join(project, name), local);
  }
  return project;
}

async function output(cwd: string, command: string, args: readonly string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(command, args, { cwd, env, timeout: 120_000 }).catch(
    (error: Error & { readonly stdout: string }) => assert.fail(error.message + error.stdout),
  );
  return stdout;
}

async function startInstance(t: TestContext, cwd: string) {
  const child = spawn(process.execPath, ["main.mjs", "0"], {
    cwd,
    env,
    stdio: ["ignore", "pipe", "inherit"],
  });
  t.after(() => child.kill("SIGKILL"));

  const exited = once(child, "exit");
  const [line] = await Promise.race([once(child.stdout, "data"), exited]);
  const address = /^listening on (.*)\n/.exec(String(line))?.[1] ?? assert.fail(String(line));
  return { child, exited, address };
}

test("the tutorial's tests pass", async () => {
  const args = ["--test-reporter=tap", "service.test.mjs"];
  assert.match(await output(createProject(), process.execPath, args), /^# pass 3$/m);
});

test("the tutorial's queue retries a job that fails, and stops gracefully", async (t) => {
  const run = await testCluster(t);
  const cwd = createProject(run.cluster.endpoints[0]);
  const child = spawn(process.execPath, ["mail.mjs"], {
    cwd,
    env,
    stdio: ["ignore", "pipe", "inherit"],
  });
  t.after(() => child.kill("SIGKILL"));

  const exited = once(child, "exit");
  const lines: string[] = [];
  for await (const line of createInterface(child.stdout)) {
    lines.push(line);
    if (lines.length === 3) child.kill("SIGTERM");
  }

  const greetings = ["greeted Ann in attempt 1", "greeted Bob in attempt 2"];
  assert.deepEqual(lines, ["too many greetings for Eve", ...greetings, "stopped"]);
  assert.deepEqual(await exited, [0, null]);
});

test("the tutorial's service behaves as the tutorial shows", async (t) => {
  const run = await testCluster(t);
  const [endpoint = ""] = run.cluster.endpoints;
  const project = createProject(endpoint);
  const client = run.client();
  const leads = ({ address }: { readonly address: string }): Promise<void> =>
    retryTransient(async () => {
      assert.equal((await client.get("reports/greeter"))?.text(), `written by ${address}`);
    }, `${address} leads`);

  const first = await startInstance(t, project);
  await leads(first);
  const second = await startInstance(t, project);

  const commands = [...tutorial.matchAll(/^\$ (.*)\n([^$`]*)/gm)];
  assert.equal(commands.length, 4);
  const localized = (text: string): string =>
    text.replace(/127\.0\.0\.1:800(.)/g, (_all, n) => (n === "1" ? first : second).address);
  // The ports are arbitrary, so the keys can be in either order.
  const linesOf = (text: string): string[] => text.split("\n").toSorted();

  for (const [, command = "", expected = ""] of commands) {
    const [program, , ...args] = localized(command).replaceAll("'", "").split(" ");
    const cli = [join(projectRoot, ".build/bundle/main.js"), `--endpoints=${endpoint}`, ...args];
    const check = (printed: string): void =>
      assert.deepEqual(linesOf(printed), linesOf(localized(expected)));
    if (program === "npx") check(await output(project, process.execPath, cli));
    else await retryTransient(async () => check(await (await fetch(`${args}`)).text()), command);
  }

  first.child.kill("SIGINT");
  assert.deepEqual(await first.exited, [0, null]);
  assert.equal(await client.get(`services/greeter/${first.address}`), undefined);
  await leads(second);

  const skip = noGoCompilerReason();
  await t.test("the naming package of etcd's Go client discovers it", { skip }, async () => {
    const command = await buildGo(join(project, "discover.go"), join(project, "discover"));
    assert.equal(await output(project, command, []), `${second.address}\n`);
  });

  second.child.kill("SIGTERM");
  assert.deepEqual(await second.exited, [0, null]);
});
