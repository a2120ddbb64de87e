import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { projectRoot } from "../support/paths.ts";
import { generatedFiles } from "./files.ts";

for (const [path, generate] of Object.entries(generatedFiles)) {
  test(`${path} is up to date`, () => {
    assert.equal(
      readFileSync(join(projectRoot, path), "utf8"),
      generate(),
      "run: npm run generate",
    );
  });
}
