// The list of endpoints in a directory of credentials may be edited by hand.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { directoryFlags } from "../../src/client/credentialDirectory.ts";
import { issueCertificate } from "../../src/pki/issue.ts";
import { CredentialFiles } from "../../src/setup/credentialFiles.ts";
import { connectFromDirectory } from "../../src/setup/credentials/connect.ts";
import { retryTransient } from "../support/turns.ts";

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

test("a running client warns about an invalid edit of its endpoints", async (t) => {
  const [port] = await freePorts(1);
  const files = new CredentialFiles(tempDir());
  // The files of a certificate that expires soon are read often.
  const { cert, key } = issueCertificate({ commonName: "app", validMs: 3_000 });
  await files.write({ ca: cert, cert, key });
  await files.saveEndpoints(`https://127.0.0.1:${port}`);

  const emitWarning = t.mock.method(process, "emitWarning", () => {});
  using _client = connectFromDirectory(files.path);
  writeFileSync(join(files.path, "endpoints"), `htps://127.0.0.1:${port}`);
  await retryTransient(() => assert.equal(emitWarning.mock.callCount(), 1), "the warning");

  const [message, options] = emitWarning.mock.calls[0]?.arguments ?? [];
  assert.match(`${message}`, /"endpoints" is ignored .*got "htps:/);
  assert.deepEqual(options, { code: "QUORLET_INVALID_ENDPOINTS" });
});
