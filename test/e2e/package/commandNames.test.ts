// Users' scripts and links name either of the command's two files.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { projectRoot } from "../../support/paths.ts";

for (const name of ["main.js", "main.cjs"]) {
  const program = join(projectRoot, ".build/bundle", name);

  test(`${name} runs a server, and exits with the code of its command`, () => {
    const dev = ["dev", "--memory", "--members=1", "--client-ports=0"];
    const { status, stderr } = spawnSync(program, [...dev, "--", "sh", "-c", "exit 7"]);
    assert.equal(status, 7, `${stderr}`);
  });

  test(`a link named etcdctl to ${name} runs etcdctl`, () => {
    const link = join(tempDir(), "etcdctl");
    symlinkSync(program, link);

    const { status, stdout, stderr } = spawnSync(link, ["version"], { encoding: "utf8" });
    assert.equal(status, 0, stderr);
    assert.match(stdout, /^etcdctl version: /);
  });
}
