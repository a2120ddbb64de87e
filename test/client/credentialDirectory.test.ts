// The list of endpoints in a directory of credentials may be edited by hand.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { directoryFlags } from "../../src/client/credentialDirectory.ts";
import { CredentialFiles } from "../../src/setup/credentialFiles.ts";

test("endpoints are separated by commas or lines, and an empty list is an error", () => {
  const directory = tempDir();
  writeFileSync(join(directory, "endpoints"), "\ufeffa:1\r\nb:2, c:3,\r\n");
  for (const { endpoints } of [directoryFlags(directory), new CredentialFiles(directory)]) {
    assert.equal(endpoints, "a:1,b:2,c:3");
  }

  writeFileSync(join(directory, "endpoints"), "\n");
  assert.throws(() => directoryFlags(directory), /endpoints: it lists no client URL/);
  assert.equal(directoryFlags(directory, "d:4").endpoints, "d:4");
});
