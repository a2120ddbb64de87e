// Applications that are bundled with esbuild and run without node_modules.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { build, transform } from "esbuild";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { projectRoot } from "../../support/paths.ts";

const directory = tempDir();

test("a bundled client works, and a bundled cluster names the package to mark external", async () => {
  await using cluster = await Cluster.start({ members: 1 });
  const contents = `
    import { Cluster } from "quorlet";
    import { connect } from "quorlet/client";
    connect("${cluster.endpoints}").put("k", "v").then(() => Cluster.start()).catch(console.log);`;

  for (const format of ["esm", "cjs"] as const) {
    const outfile = join(directory, format === "esm" ? "app.mjs" : "app.cjs");
    await build({
      stdin: { contents, resolveDir: projectRoot },
      bundle: true,
      platform: "node",
      logLevel: "error",
      format,
      outfile,
    });

    assert.match(
      (await promisify(execFile)(process.execPath, [outfile])).stdout,
      /--external:quorlet/,
    );
  }
});

test("the library has no `using` declarations, which some bundlers cannot parse", async () => {
  const contents = `
    export * as library from "quorlet";
    export * as testing from "quorlet/testing";
    export const commonJs = require("./.build/bundle/library.cjs");`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: projectRoot },
    bundle: true,
    platform: "node",
    format: "esm",
    write: false,
  });
  const { text } = outputFiles[0] ?? assert.fail("no output");

  const unchanged = await transform(text);
  const withoutUsing = await transform(text, { supported: { using: false } });
  assert.ok(unchanged.code === withoutUsing.code, "esbuild has rewritten a declaration");
});

test("quorlet/client contains no server or native code", async () => {
  const stdin = { contents: 'export * from "quorlet/client";', resolveDir: projectRoot };
  const { outputFiles } = await build({
    stdin,
    bundle: true,
    platform: "node",
    format: "esm",
    write: false,
  });

  assert.equal(
    /lmdb|piscina|workerData|parentPort|msgpackr-extract/.exec(outputFiles[0]?.text ?? "")?.[0],
    undefined,
  );
});
