// The unit is one that systemd takes: a key that it does not know would be passed over, with a line
// in the journal.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { projectRoot } from "../../support/paths.ts";

const hasSystemd = spawnSync("systemd-analyze", ["--version"]).status === 0;

for (const name of ["quorlet.service", "quorlet-backup.service", "quorlet-renew@.service"]) {
  test(`systemd-analyze accepts ${name}`, {
    skip: hasSystemd ? false : "systemd-analyze is not installed",
  }, () => {
    const folder = tempDir();
    const text = readFileSync(join(projectRoot, ".deploy", name), "utf8");
    const complaints = (unit: string): readonly string[] => {
      const file = join(folder, name);
      // The program has to exist, and Quorlet need not be installed here.
      writeFileSync(file, unit.replace(/^ExecStart=\S+/m, `ExecStart=${process.execPath}`));
      const { stderr } = spawnSync("systemd-analyze", ["verify", "--man=no", file], {
        encoding: "utf8",
      });
      return stderr.split("\n").filter((line) => line.includes(name));
    };

    assert.deepEqual(complaints(text), []);
    assert.equal(complaints(text.replace("RestartSec", "RestartSek")).length, 1);
  });
}
