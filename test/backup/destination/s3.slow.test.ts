// Backups in a real S3 server.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, describe, test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { openDestination } from "../../../src/backup/destination/open.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../../support/certificates.ts";
import {
  hasSeaweed,
  noSeaweedReason,
  type Seaweed,
  startSeaweed,
} from "../../support/servers/seaweed.ts";
import { namesIn, readAll, testDestination } from "./contract.ts";

const skip = (!hasSeaweed() && noSeaweedReason) || (!hasOpenssl() && noOpensslReason);

describe("SeaweedFS", { skip }, () => {
  let server: Seaweed;
  let certificates: CertificateFolder;
  let folders = 0;

  before(async () => {
    certificates = new CertificateFolder();
    server = await startSeaweed(certificates.issue("s3"));
  });
  after(() => server.stop());

  const open = (location = `s3://backups/${++folders}/`, variables = {}) =>
    openDestination(location, {
      write: true,
      environment: { ...server.environment, ...variables },
    });

  testDestination(open);

  test("an object of several parts is stored once and read completely", async () => {
    const destination = await open();
    const bytes = randomBytes((16 << 20) + 5);
    assert.ok(await destination.create("large", [bytes.subarray(0, 7), bytes.subarray(7)]));
    assert.equal(await destination.create("large", [bytes.subarray(5)]), false);
    assert.ok(bytes.equals(await readAll(destination, "large")));
  });

  test("a path may contain any characters, and its listing omits other paths", async () => {
    const path = "s3://backups/é a+b&c'(%41)";
    const destination = await open(path);
    await destination.create("own", [Buffer.from("x")]);
    for (const other of [`${path}/inner`, `${path}2`]) await (await open(other)).create("b", []);

    assert.deepEqual(await namesIn(destination), ["own"]);
    assert.equal(String(await readAll(destination, "own")), "x");
  });

  test("a private CA is trusted only through AWS_CA_BUNDLE", async () => {
    const secure = { AWS_ENDPOINT_URL: server.httpsUrl };
    await assert.rejects(open(undefined, secure), { kind: "configuration", message: /CA_BUNDLE/ });
    const destination = await open(undefined, { ...secure, AWS_CA_BUNDLE: certificates.ca.cert });
    assert.ok(await destination.create("a", [Buffer.from("x")]));
  });

  test("wrong credentials, a missing bucket and a stopped server are reported", async () => {
    const kind = "configuration";
    for (const name of ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]) {
      const message = new RegExp(`check ${name}$`);
      await assert.rejects(open(undefined, { [name]: "wrong" }), { kind, message });
    }

    await assert.rejects(open("s3://absent"), { kind, message: /s3:\/\/absent: .*NoSuchBucket/ });

    const AWS_ENDPOINT_URL = `http://127.0.0.1:${await freePorts(1)}`;
    await assert.rejects(open(undefined, { AWS_ENDPOINT_URL }), {
      kind: "unavailable",
      message: /the request to http:\/\/127\.0\.0\.1:\d+ failed: .*ECONNREFUSED/,
    });
  });
});
