// The rules for deterministic modules that the linter cannot express.
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { transformSync } from "esbuild";
import { projectRoot } from "./support/paths.ts";

for (const module of ["raft", "state", "member", "storage/bolt", "storage/memory"]) {
  test(`src/${module} is synchronous and does not call Math.random`, () => {
    const folder = join(projectRoot, "src", module);
    const files = readdirSync(folder, { recursive: true, encoding: "utf8" });

    for (const file of files.filter((name) => name.endsWith(".ts"))) {
      const source = readFileSync(join(folder, file), "utf8");
      // Minifying removes the comments, which may use these words.
      const { code } = transformSync(source, { loader: "ts", minifyWhitespace: true });
      assert.equal(/\b(async|await|Math\.random)\b/.exec(code)?.[0], undefined, file);
    }
  });
}
