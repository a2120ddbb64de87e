// Runs the examples of the manual's page for other clients, and compares their output.
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { findEtcdctls, noEtcdctlReason } from "../../support/clients/etcdctl.ts";
import { buildGo, noGoCompilerReason } from "../../support/clients/goClient.ts";
import { projectRoot } from "../../support/paths.ts";

const cluster = await Cluster.start({ members: 1 });
after(() => cluster.close());

const port = cluster.endpoints[0]?.split(":").at(-1) ?? "";
const page = readFileSync(join(projectRoot, "src/docs/guide/other-clients.md"), "utf8");
const python = "/usr/bin/python3";

/** @returns the code block below a heading, with the cluster's port. */
function exampleOf(heading: string): string {
  const [, code] =
    new RegExp(`^## ${heading}\n.*?^\`\`\`\\w+\n(.*?)^\`\`\``, "ms").exec(page) ?? [];
  return code?.replaceAll("2379", port) ?? assert.fail(`the page has no example for ${heading}`);
}

async function output(command: string, args: readonly string[], env = {}): Promise<string> {
  const options = { cwd: projectRoot, env: { ...process.env, ...env }, timeout: 120_000 };
  return (await promisify(execFile)(command, args, options)).stdout;
}

/**
 * Runs the lines that begin with "$". The others are their output, in which "…" stands for any
 * text.
 */
async function checkSession(session: string, env = {}): Promise<void> {
  const commands = session.match(/(?<=^\$ ).*/gm) ?? [];
  // A response of the JSON API does not end with a line break.
  const printed = await output("sh", ["-ec", commands.join("\necho\n")], env);

  const expected = session
    .replace(/^\$ .*\n/gm, "")
    .replace(/[^\w\n…]/g, "\\$&")
    .replaceAll("…", ".*");
  assert.match(`${printed}\n`.replace(/^\n/gm, ""), new RegExp(`^${expected}$`));
}

/** A program's last comment is what it prints. */
const expectedOutputOf = (program: string): string =>
  `${program.match(/(?<= (\/\/|#) ).*/g)?.at(-1)}\n`;

const lacks = (command: string, ...args: string[]): boolean =>
  spawnSync(command, args).status !== 0;

const [etcdctl] = findEtcdctls();
test("the example for etcdctl works", { skip: !etcdctl && noEtcdctlReason }, async () => {
  const PATH = `${process.env.PATH}${delimiter}${dirname(etcdctl?.path ?? "")}`;
  await checkSession(exampleOf("etcdctl"), { PATH });
});

test("the example for Go works", { skip: noGoCompilerReason() }, async () => {
  const program = exampleOf("Go");
  const source = join(tempDir(), "main.go");
  writeFileSync(source, program);

  const command = await buildGo(source, join(dirname(source), "example"));
  assert.equal(await output(command, []), expectedOutputOf(program));
});

test("the example for Node.js works", async () => {
  const program = exampleOf("Node.js");
  const printed = await output(process.execPath, ["--input-type=module", "-e", program]);
  assert.equal(printed, expectedOutputOf(program));
});

const noPython =
  lacks(python, "-c", "import etcd3gw") &&
  "no python3 with the module etcd3gw (Debian: python3-etcd3gw)";
test("the example for Python works", { skip: noPython }, async () => {
  const program = exampleOf("Python");
  assert.equal(await output(python, ["-c", program]), expectedOutputOf(program));
});

const noCurl = lacks("curl", "--version") && "no curl on the path";
test("the example for curl works", { skip: noCurl }, () => checkSession(exampleOf("curl")));
