// The project's own lint rules report planted violations. Each test lints a temporary project.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../bench/harness/tempDir.ts";
import { projectRoot } from "./support/paths.ts";

/** @param files the text of each file, by its path. */
function createProject(files: Readonly<Record<string, string>>): string {
  const root = tempDir();
  for (const name of [".biome.json", ".config"]) {
    cpSync(join(projectRoot, name), join(root, name), { recursive: true });
  }
  for (const name of ["src", "bench", "workers"]) mkdirSync(join(root, name));

  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  return root;
}

/** @returns the paths of the files in which Biome reports this message. */
function findReported(root: string, message: string): readonly string[] {
  const biome = join(projectRoot, "node_modules/@biomejs/biome/bin/biome");
  const args = [biome, "lint", "--reporter=github", "--max-diagnostics=none", "src"];
  const { stdout } = spawnSync(process.execPath, args, { cwd: root, encoding: "utf8" });
  return stdout
    .split("\n")
    .filter((line) => line.includes(message))
    .map((line) => /file=.*?(src\/[^,]+),/.exec(line.replaceAll("\\", "/"))?.[1] ?? line)
    .sort();
}

test("an import is reported unless its module is listed for the importer", () => {
  const root = createProject({
    "bench/tests.ts": 'import "../test/support/paths.ts";',
    "src/base/upwards.ts": 'import type { Entry } from "../raft/log.ts";',
    "src/cli/commands/allowed.ts": 'import "../../client/client.ts"; import "../added/own.ts";',
    "src/cli/commands/unlisted.ts": 'await import(\n  "../../added/file.ts"\n);',
    "src/added/file.ts": "",
    "src/client/kv/entryPoint.ts": 'export * from "../../quorlet.ts";',
  });

  const options = { cwd: root, encoding: "utf8" } as const;
  const { status, stderr } = spawnSync(process.execPath, [".config/layers.mjs"], options);

  assert.equal(status, 1);
  assert.deepEqual(stderr.trim().split("\n"), [
    "src/added/file.ts: the module added is not listed",
    "src/base/upwards.ts: base may not import raft (src/raft/log.ts)",
    "src/cli/commands/unlisted.ts: cli may not import added (src/added/file.ts)",
    "src/client/kv/entryPoint.ts: client may not import src (src/quorlet.ts)",
    "bench/tests.ts: bench may not import test (test/support/paths.ts)",
    "The allowed imports are listed in .config/layers.mjs.",
  ]);
});

test("a cycle between the folders of a large module is reported", () => {
  const root = createProject({
    "src/server/grpc/a.ts": 'import "../http/b.ts"; import "../tls/d.ts";',
    "src/server/http/b.ts": 'import "../c.ts"; import "../tls/d.ts";',
    "src/server/c.ts": 'import type { E } from "./grpc/e.ts";',
  });

  const options = { cwd: root, encoding: "utf8" } as const;
  const { status, stderr } = spawnSync(process.execPath, [".config/layers.mjs"], options);

  assert.equal(status, 1);
  assert.deepEqual(stderr.trim().split("\n").slice(0, -1), [
    "A cycle of folders:",
    "  src/server/c.ts imports src/server/grpc/e.ts",
    "  src/server/grpc/a.ts imports src/server/http/b.ts",
    "  src/server/http/b.ts imports src/server/c.ts",
  ]);
});

test("a deterministic module may import neither Node's modules nor the system's clock", () => {
  const planted = {
    "src/member/turn/clock.ts": 'import "../../base/system.ts";',
    "src/raft/files.ts": 'import "node:fs";',
    "src/simulator/clock.ts": 'import "../base/system.ts";',
    "src/state/files.ts": 'import "node:fs";',
  };
  const root = createProject({ ...planted, "src/server/files.ts": 'import "node:fs";' });

  assert.deepEqual(findReported(root, "This module is deterministic"), Object.keys(planted));
});

test("a body without braces is reported if it is nested or leaves the line of its condition", () => {
  const planted = {
    "src/beforeElse.ts": "if (a)\n  run();\nelse stop();",
    "src/else.ts": "if (a) run();\nelse\n  stop();",
    "src/for.ts": "for (;;)\n  run();",
    "src/forOf.ts": "for (const a of b)\n  run(a);",
    "src/if.ts": "if (a)\n  run();",
    "src/longBody.ts": "if (a) run({\n  b,\n});",
    "src/nested.ts": "for (const a of b) if (a) run();",
    "src/while.ts": "while (a)\n  run();",
  };
  const root = createProject({
    ...planted,
    "src/braces.ts": "for (const a of b) {\n  if (a) run();\n}",
    "src/chain.ts": "// Comment.\nif (a) run(); // Comment.\nelse if (b) wait();\nelse stop();",
  });

  assert.deepEqual(findReported(root, "Put braces around"), Object.keys(planted));
});
