// The guide's examples in real test runners, and the packed package in publint and attw.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { before, suite, test } from "node:test";
import { promisify } from "node:util";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { projectRoot } from "../../support/paths.ts";
import { installPacked } from "./packed.ts";

const tools = process.env.QUORLET_TEST_RUNNERS;
const skip = !tools && "QUORLET_TEST_RUNNERS is not set; see .ci/install-runners";

const guide = readFileSync(join(projectRoot, "src/docs/guide/local-development.md"), "utf8");

/** What a runner's sandbox can break: Node's errors, native packages, certificates and sockets. */
const sandboxExample = `
import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { test } from "node:test";
import { CallError, connect } from "quorlet/client";
import { testCluster } from "quorlet/testing";

test("a new data directory, TLS and both transports work", async (t) => {
  const run = await testCluster(t, { dataDir: mkdtempSync("data-") + "/new", tls: "self-signed" });
  for (const scheme of ["", "wss://"]) {
    const client = connect(scheme + run.handle.endpoints[0], { tls: { ca: run.handle.ca } });
    await client.put(new Uint8Array([97]), Buffer.from(scheme));
    assert.equal((await client.get("a")).text(), scheme);
    client.close();
  }
  const closed = run.client();
  closed.close();
  await assert.rejects(closed.get("a"), CallError);
});`;

const reuseExample = `
import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { test } from "node:test";
import { keySpace, testCluster } from "quorlet/testing";

test("a later cluster reuses the thread, and has none of its data", async (t) => {
  const first = await testCluster(t);
  await (await keySpace(undefined, { cluster: first })).client.put("a", "1");
  await first.close();
  let created = 0;
  subscribe("worker_threads", () => created++);
  const second = await testCluster(t);
  assert.equal(created, 0);
  assert.equal((await second.client().getAll({ all: true })).count, 0);
});`;

const leakExample = `
import { test } from "node:test";
import { testCluster } from "quorlet/testing";

test("a cluster leaves its thread in the pool", async (t) => {
  await (await testCluster(t)).client().put("a", "1");
});`;

const guideExamples = guide.match(/(?<=```js\n).*?(?=```)/gs) ?? [];
const examples = [...guideExamples, sandboxExample, reuseExample].map(asTest);

/** These have all that depends on the sandbox, so the runs with jsdom need no others. */
const isForSandbox = (example: string): boolean => /dataDir|keySpace/.test(example);

/** The files to run in this environment: a prefix for the name filter, and their number of tests. */
function selectionOf(environment: string): { prefix: string; testsTotal: number | undefined } {
  const isAll = environment === "node";
  const selected = isAll ? examples : examples.filter(isForSandbox);
  return {
    prefix: isAll ? "" : "sandbox.",
    testsTotal: selected.join("").match(/^test\(/gm)?.length,
  };
}

/** Turns a program into a test that compares each printed value with the comment on its line. */
function asTest(example: string): string {
  if (example.includes('"node:test"')) return example;
  const imports = /^import .*\n/gm;
  const body = example
    .replace(imports, "")
    .replace(/console\.log\((.*)\); \/\/ (.*)/g, 'assert.equal(String($1), "$2");');
  return `import assert from "node:assert/strict";
import { test } from "node:test";
${example.match(imports)?.join("")}
test("the program prints what its comments say", async () => {${body}});`;
}

const forVitest = (example: string): string => example.replace('"node:test"', '"vitest"');

const forCommonJsJest = (example: string): string =>
  example
    .replace(
      'import { test } from "node:test";',
      'const test = (name, run) => globalThis.test(name, require("quorlet/testing").withContext(run));',
    )
    .replace(/^import (.*) from (".*");$/gm, "const $1 = require($2);");

suite("the packed package", { skip }, () => {
  const project = tempDir();

  before(async () => {
    await installPacked(project);
    symlinkSync(join(`${tools}`, "node_modules/vitest"), join(project, "node_modules/vitest"));
    writeFileSync(join(project, "package.json"), "{}");
    for (const [i, example] of examples.entries()) {
      const name = isForSandbox(example) ? `${i}.sandbox` : i;
      writeFileSync(join(project, `${name}.vitest.test.mjs`), forVitest(example));
      writeFileSync(join(project, `${name}.jest.test.js`), forCommonJsJest(example));
    }
  });

  /** @returns the output of a successful run. */
  async function runTool(name: string, args: readonly string[]): Promise<string> {
    const { NODE_OPTIONS: _, ...env } = process.env;
    const options = { cwd: project, timeout: 180_000, env: { ...env, NO_COLOR: "1" } };
    const tool = join(`${tools}`, "node_modules/.bin", name);
    const { stdout, stderr } = await promisify(execFile)(tool, args, options).catch((error) =>
      assert.fail(`${error.message}\n${error.stdout}`),
    );
    return stdout + stderr;
  }

  for (const environment of ["node", "jsdom"]) {
    test(`runs the guide's examples in CommonJS Jest with the ${environment} environment`, async () => {
      // One run shares a cluster through the global setup, and the other starts one per file.
      const hooks = {
        globalSetup: "quorlet/testing/setup",
        globalTeardown: "quorlet/testing/teardown",
      };
      const config = JSON.stringify({
        rootDir: project,
        testEnvironment: environment,
        testTimeout: 60_000,
        cacheDirectory: join(project, "node_modules/.cache"),
        ...(environment === "node" && hooks),
      });

      const { prefix, testsTotal } = selectionOf(environment);
      const output = await runTool("jest", [
        `${prefix}jest.test`,
        "--runInBand",
        "--config",
        config,
      ]);

      assert.match(output, new RegExp(`Tests: +${testsTotal} passed, ${testsTotal} total`));
      assert.doesNotMatch(output, /did not exit|was not closed/);
    });
  }

  test("leaves nothing of a test file in memory, as Jest's --detectLeaks checks", async () => {
    for (const name of ["first", "second"]) {
      writeFileSync(join(project, `${name}.leaks.test.js`), forCommonJsJest(leakExample));
    }

    const config = JSON.stringify({ rootDir: project, testTimeout: 60_000, transform: {} });
    const args = ["leaks.test", "--runInBand", "--detectLeaks", "--config", config];
    assert.match(await runTool("jest", args), /Test Suites: +2 passed, 2 total/);
  });

  async function expectVitestPasses(environment: string, args: readonly string[]): Promise<void> {
    const { prefix, testsTotal } = selectionOf(environment);
    const limits = ["--maxWorkers=1", "--testTimeout=60000"];

    const output = await runTool("vitest", ["run", `${prefix}vitest.test`, ...limits, ...args]);

    assert.match(output, new RegExp(`Tests +${testsTotal} passed \\(${testsTotal}\\)`));
  }

  test("runs the guide's examples in Vitest with the guide's configuration", async () => {
    const [config] = guide.match(/(?<=```ts\n).*?(?=```)/gs) ?? [];
    assert.ok(config !== undefined);
    writeFileSync(join(project, "vitest.config.ts"), config);

    await expectVitestPasses("node", []);
  });

  test("runs the guide's examples in Vitest with vmThreads and the jsdom environment", async () => {
    const settings = { pool: "vmThreads", environment: "jsdom" };
    const config = `export default ${JSON.stringify({ test: settings })};`;
    writeFileSync(join(project, "sandbox.config.mjs"), config);

    await expectVitestPasses("jsdom", ["--config=sandbox.config.mjs"]);
  });

  const tarball = (): string => `${readdirSync(project).find((name) => name.endsWith(".tgz"))}`;

  test("has no problems that publint reports", async () => {
    assert.doesNotMatch(
      await runTool("publint", ["run", "--strict", tarball()]),
      /Errors|Warnings/,
    );
  });

  test("has types that match its code in every module resolution", async () => {
    const output = await runTool("attw", ["--no-definitely-typed", tarball()]);
    assert.match(output, /No problems found/);
  });
});
