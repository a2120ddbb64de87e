// The audit of the shipped packages, with a stand-in for npm.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { projectRoot } from "../../support/paths.ts";

const needsShell = { skip: process.platform === "win32" && "needs sh" };

function audit(report: object): { readonly status: number | null; readonly stdout: string } {
  const bin = tempDir();
  const script = `#!/bin/sh\necho '${JSON.stringify(report)}'\nexit 1\n`;
  writeFileSync(join(bin, "npm"), script, { mode: 0o755 });
  const options = { cwd: projectRoot, env: { PATH: bin }, encoding: "utf8" } as const;
  return spawnSync(process.execPath, [".config/audit.mjs"], options);
}

test("an advisory fails the audit only if users receive the package", needsShell, () => {
  const rows = [
    { name: "ws", status: 1 },
    { name: "preact", status: 1 },
    { name: "typescript", status: 0 },
  ];

  for (const { name, status } of rows) {
    const via = [{ severity: "high", title: "example", url: "" }];
    const result = audit({
      vulnerabilities: { [name]: { name, nodes: [`node_modules/${name}`], via } },
    });

    assert.equal(result.status, status, name);
    assert.match(result.stdout, new RegExp(`bundled packages: ${status}$`, "m"));
  }
});

test("an unreachable audit service causes only a warning", needsShell, () => {
  const { status, stdout } = audit({ message: "ECONNREFUSED" });
  assert.equal(status, 0);
  assert.match(stdout, /not audited: ECONNREFUSED/);
});
