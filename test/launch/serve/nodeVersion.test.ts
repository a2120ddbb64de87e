// A server warns about a release of Node that package.json does not admit.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { checkNodeVersion } from "../../../src/base/nodeVersion.ts";
import { projectRoot } from "../../support/paths.ts";

test("only releases of Node before the required one cause a warning", () => {
  const { engines } = JSON.parse(readFileSync(join(projectRoot, "package.json"), "utf8"));
  assert.equal(engines.node, ">=26.13");

  for (const node of ["24.18.0", "26.3.1", "26.12.1"]) {
    assert.match(`${checkNodeVersion({ node })}`, /requires Node 26\.13 or later/);
  }
  for (const node of ["26.13.0", "27.0.0"]) assert.equal(checkNodeVersion({ node }), undefined);
  assert.equal(checkNodeVersion({ node: "24.3.0", bun: "1.3.0" }), undefined);
});
