import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { projectRoot } from "../support/paths.ts";

/** It needs a new process, which has loaded none of the modules. */
const program = `
  const { withLazyBuiltins } = require("./src/base/loader/lazyBuiltins.ts");
  const loaded = () => process.moduleLoadList.filter((name) => / (https|tls|zlib)$/.test(name));

  const [, tls] = withLazyBuiltins(() => [require("ws"), require("tls")]);
  const beforeUse = loaded();
  const hasExports = tls.connect === require("node:tls").connect;
  const isRestored = require("tls") === require("node:tls");
  console.log(JSON.stringify({ beforeUse, afterUse: loaded(), hasExports, isRestored }));
`;

test("ws loads without https, tls and zlib, each of which loads at its first use", () => {
  const options = { cwd: projectRoot, encoding: "utf8" } as const;
  const output = execFileSync(process.execPath, ["--eval", program], options);

  assert.deepEqual(JSON.parse(output), {
    beforeUse: [],
    afterUse: ["NativeModule tls"],
    hasExports: true,
    isRestored: true,
  });
});
