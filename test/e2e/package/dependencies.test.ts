// An installed package does not get the lock file, so its manifest alone selects the dependencies.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { projectRoot } from "../../support/paths.ts";

const readJson = (name: string) => JSON.parse(readFileSync(join(projectRoot, name), "utf8"));

test("packages whose undocumented parts are used are required in the tested version", () => {
  const { dependencies, optionalDependencies } = readJson("package.json");
  const { packages } = readJson("package-lock.json");

  assert.equal(dependencies.ws, packages["node_modules/ws"].version);
  assert.equal(optionalDependencies.lmdb, packages["node_modules/lmdb"].version);
});

test("only a checkout installs node-lmdb, and it may fail to compile there", () => {
  const { dev, optional } = readJson("package-lock.json").packages["node_modules/node-lmdb"];
  assert.deepEqual({ dev, optional }, { dev: true, optional: true });
});
