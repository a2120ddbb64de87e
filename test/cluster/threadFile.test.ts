// A member's thread runs the bundle, unless that is older than the modules beside it.
import assert from "node:assert/strict";
import { mkdirSync, utimesSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { threadFile } from "../../src/cluster/threadFile.ts";

const folder = tempDir();
let builds = 0;

/** A build whose files, by path, were written in these seconds. @returns what a thread runs. */
function fileOf(
  files: Readonly<Record<string, number>>,
  from = "src/cluster/memberThread.js",
): string {
  const build = join(folder, `${++builds}`);
  for (const [path, sec] of Object.entries(files)) {
    mkdirSync(dirname(join(build, path)), { recursive: true });
    writeFileSync(join(build, path), "");
    utimesSync(join(build, path), sec, sec);
  }

  const root = pathToFileURL(`${build}/`);
  return threadFile(new URL(from, root).href).href.slice(root.href.length);
}

const modules = { "src/cluster/memberThread.js": 5, "src/raft/core.js": 5, "workers/member.js": 5 };

test("a thread runs the bundle if it is up to date, and otherwise the modules", () => {
  const rows = [
    { files: { ...modules, "bundle/member.cjs": 9 }, want: "bundle/member.cjs" },
    // A copy may give all files one time.
    { files: { ...modules, "bundle/member.cjs": 5 }, want: "bundle/member.cjs" },
    { files: { ...modules, "bundle/member.cjs": 9, "src/raft/core.js": 10 } },
    { files: { ...modules, "bundle/member.cjs": 9, "src/server/host/memberHost.js": 10 } },
    {
      files: { ...modules, "bundle/member.cjs": 9, "src/raft/core.js.map": 10 },
      want: "bundle/member.cjs",
    },
    { files: modules },
  ];
  for (const { files, want = "workers/member.js" } of rows) {
    assert.equal(fileOf(files), want, JSON.stringify(files));
  }

  // Bundled code uses its own bundle; code that runs from source needs no build.
  const old = { ...modules, "bundle/member.cjs": 1, "bundle/chunk.js": 1 };
  assert.equal(fileOf(old, "bundle/chunk.js"), "bundle/member.cjs");
  const source = { "src/cluster/memberThread.ts": 5, "workers/source.mjs": 5 };
  assert.equal(fileOf(source, "src/cluster/memberThread.ts"), "workers/source.mjs");

  assert.throws(() => fileOf({ "src/cluster/memberThread.js": 5 }));
  assert.throws(() => fileOf({}, "app.js"), /as external/);
  assert.throws(() => fileOf({}, "quorlet/.build/bundle/chunk.js"), /is incomplete/);
});
