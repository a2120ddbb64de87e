// An error of the file system names its file.

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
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

test("each command that reads a snapshot names the type of a packed file", async () => {
  const file = join(tempDir(), "state.db");
  for (const [type, content] of [
    ["gzip", gzipSync("snapshot")],
    ["ZIP", "PK\x03\x04"],
    ["tar", `${"\0".repeat(257)}ustar\0`.padEnd(10_240, "\0")],
    ["bzip2", "BZh91AY&SY"],
  ] as const) {
    await writeFile(file, content);
    for (const line of [
      "import",
      "hashkv",
      "snapshot status",
      `snapshot restore --data-dir ${tempDir()}`,
      `snapshot restore --skip-hash-check --data-dir ${tempDir()}`,
      "export --from-snapshot",
      "du --from-snapshot",
    ]) {
      const { code, stderr } = await ownCtl({ tool: "quorlet", args: [...line.split(" "), file] });

      assert.notEqual(code, 0, line);
      assert.match(stderr, new RegExp(`^Error: .*it is (compressed with|a) ${type}`), line);
    }
  }
});
