import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { projectRoot } from "../support/paths.ts";
import { generatedFiles } from "./files.ts";

for (const [path, generate] of Object.entries(generatedFiles)) {
  test(`${path} is up to date`, async () => {
    assert.equal(
      readFileSync(join(projectRoot, path), "utf8"),
      await generate(),
      "run: npm run generate",
    );
  });
}

test("the metrics reference has every metric that the source names, also conditional ones", () => {
  const page = readFileSync(join(projectRoot, "src/docs/reference/metrics.md"), "utf8");
  const folder = join(projectRoot, "src/server/metrics");
  const source = readdirSync(folder).map((name) => readFileSync(join(folder, name), "utf8"));

  // Some of these are the beginning of several names.
  const names = source.join("").match(/(?<=["`])(quorlet|etcd|grpc_server|process|go)_\w+/g) ?? [];

  assert.notEqual(names.length, 0);
  assert.deepEqual(
    names.filter((name) => !page.includes(`\`${name}`)),
    [],
    "make the member in fullMetricsPages.ts report them",
  );
});
