// The settings of an S3 destination, and its behaviour with a scripted server that fails.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { after, test } from "node:test";
import { S3Destination } from "../../../src/backup/destination/s3.ts";
import { s3SettingsOf } from "../../../src/backup/destination/s3Settings.ts";
import { namesIn, readAll } from "./contract.ts";

const keys = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret\n" };
const script: RequestListener[] = [];
const server = createServer((request, response) => {
  request.resume().on("end", () => (script.shift() ?? reply(418))(request, response));
});
await once(server.listen(0, "127.0.0.1"), "listening");
after(() => server.close().closeAllConnections());
const AWS_ENDPOINT_URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

const reply =
  (status: number, body = "", headers = {}): RequestListener =>
  (_, response) =>
    response.writeHead(status, headers).end(body);
const failure = (status: number, code: string) =>
  reply(status, `<Error><Code>${code}</Code></Error>`);
const listing = (content = "") => reply(200, `<ListBucketResult>${content}</ListBucketResult>`);

function open(responses: RequestListener[], { write = false, idleTimeoutMs = 60_000 } = {}) {
  script.splice(0, script.length, ...responses);
  const environment = { ...keys, AWS_ENDPOINT_URL, AWS_SESSION_TOKEN: "token" };
  const limits = { idleTimeoutMs, retryDelaysMs: [0] };
  return S3Destination.open(s3SettingsOf("s3://b", environment), write, limits);
}

test("settings come from the URL and the AWS variables", () => {
  const of = (location: string, variables = {}) =>
    s3SettingsOf(location, { ...keys, ...variables });
  const { bucketUrl, folder, credentials } = of("s3://b//x/y/", { AWS_REGION: "eu-west-1" });
  assert.deepEqual(
    [bucketUrl, folder, credentials.secretAccessKey],
    ["https://b.s3.eu-west-1.amazonaws.com", "x/y/", "secret"],
  );
  assert.equal(of("s3://a.b").bucketUrl, "https://s3.us-east-1.amazonaws.com/a.b");
  for (const location of ["s3://", "s3:/b", "s3://id:secret@b", "s3://b/../c"]) {
    assert.throws(() => of(location), /must have the form/);
  }
  assert.throws(() => of("s3://b", { AWS_ACCESS_KEY_ID: "" }), /requires AWS_ACCESS_KEY_ID/);
  assert.throws(() => of("s3://b", { AWS_ENDPOINT_URL: "host:9000" }), /must be a URL/);
  assert.throws(() => of("s3://b", { AWS_CA_BUNDLE: "/dev/null" }), /contains none/);
});

test("a transient error is retried with a signed session token, and a lasting one is reported", async () => {
  let authorization = "";
  await open([
    failure(503, "SlowDown"),
    (request, response) => {
      authorization = request.headers.authorization ?? "";
      listing()(request, response);
    },
  ]);
  assert.match(authorization, /SignedHeaders=.*x-amz-security-token/);
  await assert.rejects(open([reply(502), reply(502)]), { kind: "unavailable", message: /502/ });
  const silent = open([() => {}, () => {}], { idleTimeoutMs: 20 });
  await assert.rejects(silent, { kind: "unavailable", message: /no response for/ });
});

test("a web page, another region and a server without conditional writes are rejected", async () => {
  await assert.rejects(open([reply(200, "<html></html>")]), /is not an S3 server/);
  const moved = reply(301, "", { "x-amz-bucket-region": "eu-west-1" });
  await assert.rejects(open([moved]), /set AWS_REGION to eu-west-1/);
  for (const put of [reply(200), failure(501, "NotImplemented")]) {
    await assert.rejects(open([listing(), put, put], { write: true }), /conditional writes/);
  }
});

test("a listing continues over several pages", async () => {
  const object = (name: string) => `<Contents><Key>${name}</Key><Size>1</Size></Contents>`;
  const more = "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>";
  const destination = await open([listing(), listing(object("a") + more), listing(object("b"))]);
  assert.deepEqual(await namesIn(destination), ["a", "b"]);
});

test("a download resumes after a broken connection", async () => {
  const destination = await open([
    listing(),
    (_, response) => {
      response.writeHead(200, { etag: '"e"', "content-length": 5 }).write("he");
      response.socket?.end();
    },
    ({ headers }, response) => response.writeHead(206).end(`${headers.range}`),
  ]);
  assert.equal(String(await readAll(destination, "a")), "hebytes=2-");
});

test("an upload whose completion fails after status 200 is reported and aborted", async () => {
  let lastMethod = "";
  const destination = await open([
    listing(),
    reply(
      200,
      "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>",
    ),
    reply(200, "", { etag: "e" }),
    failure(200, "InternalError"),
    failure(200, "InternalError"),
    (request, response) => {
      lastMethod = request.method ?? "";
      reply(204)(request, response);
    },
  ]);
  await assert.rejects(destination.create("a", [Buffer.alloc(16 << 20)]), /InternalError/);
  assert.equal(lastMethod, "DELETE");
});
