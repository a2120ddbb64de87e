// Every test that the traps page names exists.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { projectRoot } from "./support/paths.ts";

test("every known trap names an existing test", () => {
  const text = readFileSync(join(projectRoot, "test/traps.md"), "utf8");
  const rows = text.split("\n").filter((line) => /^\| (?!trap \||-)/.test(line));
  assert.notEqual(rows.length, 0);

  for (const row of rows) {
    const [, path, title] = /\| `(test\/[^`]+)`: (.+?) \|$/.exec(row) ?? [];
    assert.ok(path !== undefined && title !== undefined, `no test in: ${row}`);

    const source = readFileSync(join(projectRoot, path), "utf8");
    const named = path.endsWith(".txt") ? source : titlesOf(source).join("\n");
    assert.ok(named.includes(title), `${path} has no test "${title}"`);
  }
});

/** The titles passed to `test` and `onEachEngine`. */
function titlesOf(source: string): readonly string[] {
  return [...source.matchAll(/\b(?:test|onEachEngine)\(\s*(["`'])(.*?)\1,/gs)].map(
    ([, , title]) => title ?? "",
  );
}
