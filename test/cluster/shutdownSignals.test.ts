// The exit status of a server that ends itself.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { projectRoot } from "../support/paths.ts";

test("an exit without a code keeps the status that was set before", () => {
  const module = pathToFileURL(`${projectRoot}/.build/src/cluster/shutdownSignals.js`);
  const script = `
    import { GracefulShutdown } from "${module}";
    process.exitCode = 7;
    await new GracefulShutdown().exit();`;
  assert.equal(spawnSync(process.execPath, ["--input-type=module", "-e", script]).status, 7);
});
