// Long-running commands set the V8 flag without which Node 25 and 26 can abort.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Child } from "../../bench/harness/child.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { serverEntry } from "../support/paths.ts";

/** Setting a flag changes the tag, unless it has that value already. */
const probe = `process.once("exit", () => {
  const { cachedDataVersionTag, setFlagsFromString } = require("node:v8");
  const before = cachedDataVersionTag();
  setFlagsFromString("--no-turbo-fast-api-calls");
  require("node:fs").writeSync(1, "\\nflag was " + (before === cachedDataVersionTag() ? "set" : "unset"));
});`;

test("servers and long-running commands disable fast API calls on Node 25 and later", async () => {
  const file = join(tempDir(), "probe.cjs");
  writeFileSync(file, probe);
  const expected = Number.parseInt(process.versions.node, 10) >= 25 ? "set" : "unset";
  for (const line of ["dev --help", "backup run --help"]) {
    const child = new Child({
      command: process.execPath,
      args: ["--require", file, serverEntry, ...line.split(" ")],
      env: { NODE_DISABLE_COMPILE_CACHE: "1" },
    });
    assert.equal(await child.ended({ timeoutMs: 60_000 }), "ended with 0", child.output);
    assert.match(child.output, new RegExp(`^flag was ${expected}$`, "m"), line);
  }
});
