// The command and the library refuse a release of Node that package.json does not admit.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { checkNodeVersion } from "../../src/base/nodeVersion.ts";
import { projectRoot, serverEntry } from "../support/paths.ts";

const message = "Quorlet requires Node 26.13 or later, but this is Node 26.12.0: upgrade Node";

function runAsOldNode(...args: readonly string[]) {
  const preload = 'Object.defineProperty(process.versions, "node", { value: "26.12.0" });';
  const flags = ["--import", `data:text/javascript,${preload}`];
  return spawnSync(process.execPath, [...flags, ...args], { cwd: projectRoot, encoding: "utf8" });
}

test("only releases of Node before the required one are refused", () => {
  const { engines } = JSON.parse(readFileSync(join(projectRoot, "package.json"), "utf8"));
  assert.equal(engines.node, ">=26.13");

  for (const node of ["24.18.0", "26.3.1", "26.12.1"]) {
    assert.match(`${checkNodeVersion({ node })}`, /requires Node 26\.13 or later/);
  }
  for (const node of ["26.13.0", "27.0.0"]) assert.equal(checkNodeVersion({ node }), undefined);
  assert.equal(checkNodeVersion({ node: "24.3.0", bun: "1.3.0" }), undefined);
});

test("the command refuses an earlier Node", () => {
  const { status, stderr } = runAsOldNode(serverEntry, "--version");
  assert.deepEqual({ status, stderr }, { status: 1, stderr: `quorlet: ${message}\n` });
});

test("Cluster.start and the test kit refuse an earlier Node", () => {
  const program = `
    import { Cluster } from "quorlet";
    import { startTestCluster } from "quorlet/testing";
    for (const start of [() => Cluster.start(), () => startTestCluster()]) {
      await start().then((cluster) => cluster.close(), (error) => console.log(String(error)));
    }`;

  const { stdout, stderr } = runAsOldNode("--input-type=module", "-e", program);
  assert.equal(stdout, `StartError: ${message}\n`.repeat(2), stderr);
});
