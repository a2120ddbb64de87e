// An error of the file system names its file.

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { namingFile } from "../../src/base/fileError.ts";
import { noDevFull } from "../support/needs.ts";
import { ownCtl } from "./testEnvironment.ts";

test("each command names a directory that it was given instead of a file", async () => {
  const directory = tempDir();
  for (const line of [
    "import",
    "hashkv",
    "snapshot status",
    `snapshot restore --data-dir ${tempDir()}`,
    "export --from-snapshot",
    "get a --cacert",
    `backup list --from ${tempDir()} --key-file`,
  ]) {
    const { code, stderr } = await ownCtl({
      tool: "quorlet",
      args: [...line.split(" "), directory],
    });

    assert.notEqual(code, 0, line);
    assert.match(
      stderr,
      new RegExp(`^Error: .*${directory}: .*(is a directory|regular file)`),
      line,
    );
  }
});

test("a failed write names the file", { skip: noDevFull }, async () => {
  await assert.rejects(
    namingFile("write", "/dev/full", () => writeFile("/dev/full", "x")),
    { code: "ENOSPC", message: "cannot write /dev/full: no space left on device (ENOSPC)" },
  );
});
