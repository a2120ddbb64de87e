// The settings of an S3 destination, and its behaviour with a scripted server that fails.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { test } from "node:test";
import { readObject } from "../../../src/backup/archive.ts";
import { S3Bucket } from "../../../src/backup/destination/s3Bucket.ts";
import { parseS3Settings } from "../../../src/backup/destination/s3Settings.ts";
import { namesIn, readAll } from "./contract.ts";
import {
  disconnect,
  failure,
  keys,
  listed,
  listen,
  listing,
  reply,
  ScriptedS3,
  uploadStarted,
} from "./scriptedS3.ts";

const s3 = await ScriptedS3.start();
const fullPart = Buffer.alloc(16 << 20);
const partStored = reply(200, "", { etag: "e" });
const exists = failure(412, "PreconditionFailed");
const denied = failure(403, "AccessDenied");
const busy = failure(503, "SlowDown");
const silent: RequestListener = () => {};

/** Sends the start of an object of five bytes. */
const cutAfter =
  (text: string): RequestListener =>
  (_, response) => {
    response.writeHead(200, { etag: '"e"', "content-length": 5 }).write(text);
    response.socket?.end();
  };

test("settings come from the URL and the variables", () => {
  const of = (location: string, variables = {}) =>
    parseS3Settings(location, { ...keys, ...variables });

  const settings = of("s3://b//x/y/", { AWS_DEFAULT_REGION: "eu-west-1" });
  assert.equal(settings.bucket, "b");
  assert.equal(settings.folder, "x/y/");
  assert.equal(settings.region, "eu-west-1");
  assert.equal(settings.keys?.secretAccessKey, "secret");

  for (const location of ["s3://", "s3:/b", "s3://id:secret@b", "s3://b/../c"]) {
    assert.throws(() => of(location), /must have the form/);
  }

  for (const [name, value, message] of [
    ["AWS_ACCESS_KEY_ID", "", /must be set together/],
    ["AWS_ENDPOINT_URL", "host:9000", /must be a URL/],
    ["AWS_CA_BUNDLE", "/dev/null", /contains none/],
    ["QUORLET_S3_ADDRESSING_STYLE", "host", /must be one of path, virtual, but is "host"/],
    ["QUORLET_S3_SSE", "true", /must be one of AES256/],
    ["QUORLET_S3_SSE_KMS_KEY_ID", "k", /requires QUORLET_S3_SSE=aws:kms/],
  ] as const) {
    assert.throws(() => of("s3://b", { [name]: value }), message);
  }
});

test("an endpoint may have a path and any region, and the session token is signed", async () => {
  const variables = {
    AWS_ENDPOINT_URL: `${s3.url}/base/`,
    AWS_REGION: "my_zone",
    AWS_SESSION_TOKEN: "token",
  };

  await s3.open([listing()], { variables });

  const [request] = s3.requests;
  assert.match(`${request?.url}`, /^\/base\/backups\/?\?/);
  assert.match(`${request?.headers.authorization}`, /\/my_zone\/s3\/.*x-amz-security-token/);
});

test("uploads are plain bodies with Content-MD5, and request the configured encryption", async () => {
  const completed = reply(200, "<CompleteMultipartUploadResult/>");
  const variables = { QUORLET_S3_SSE: "aws:kms", QUORLET_S3_SSE_KMS_KEY_ID: "k" };
  const script = [listing(), reply(200), uploadStarted, partStored, completed];
  const destination = await s3.open(script, { variables });

  assert.ok(await destination.create("small", [Buffer.from("x")]));
  assert.ok(await destination.create("large", [fullPart]));

  const writes = s3.requests.slice(1);
  for (const { method, headers, body } of writes) {
    assert.doesNotMatch(`${Object.keys(headers)}`, /checksum|trailer|-encoding|expect/);
    if (method !== "PUT") continue;
    assert.equal(headers["content-md5"], createHash("md5").update(body).digest("base64"));
  }

  const sent = (name: string) => writes.map(({ headers }) => headers[name] ?? "-").join(" ");
  assert.equal(sent("x-amz-server-side-encryption"), "aws:kms aws:kms - -");
  assert.equal(sent("x-amz-server-side-encryption-aws-kms-key-id"), "k k - -");
  assert.equal(sent("if-none-match"), "* - - *");
});

test("a reader retries for longer than a writer, and a lasting error is reported", async () => {
  await s3.open([busy, disconnect, reply(502, "<html><hr></html>"), listing()]);
  const lasting = { kind: "unavailable", message: /responded with 502 \(Bad Gateway\)$/ };
  await assert.rejects(s3.open([busy, busy, busy, reply(502, "no XML")]), lasting);
  await assert.rejects(s3.open([busy, busy, reply(502)], { write: true }), lasting);

  // A request that has timed out may arrive late, and must not take a response of the next test.
  const slow = await ScriptedS3.start();
  await assert.rejects(slow.open([silent, silent, silent], { idleTimeoutMs: 20 }), {
    kind: "unavailable",
    message: /no response for/,
  });
});

test("settings that the SDK rejects are not treated as a temporary failure", async () => {
  const kind = "configuration";
  const fips = { AWS_REGION: "fips-us-east-1" };
  await assert.rejects(s3.open([], { variables: fips }), { kind, message: /FIPS/ });

  // Creating the bucket's client sends no request.
  const settings = parseS3Settings("s3://b", { ...keys, AWS_REGION: "us_east_1" });
  const message = /but is "us_east_1"/;
  await assert.rejects(S3Bucket.create(settings, { write: false }), { kind, message });
});

test("a wrong clock is corrected with the server's time", async () => {
  const date = "Mon, 01 Jan 2001 12:00:00 GMT";
  const skewed = reply(403, "<Error><Code>RequestTimeTooSkewed</Code></Error>", { date });
  await s3.open([skewed, listing()]);
  assert.match(`${s3.requests[1]?.headers["x-amz-date"]}`, /^20010101T/);
});

test("an interruption ends the wait for a server", async () => {
  const interrupt = new AbortController();
  const opening = s3.open([() => interrupt.abort()], { signal: interrupt.signal });
  await assert.rejects(opening, { name: "AbortError" });
});

test("a web page, another region and a server without conditional writes are rejected", async () => {
  await assert.rejects(s3.open([reply(200, "<html></html>")]), /is not an S3 server/);
  const moved = reply(301, "", { "x-amz-bucket-region": "eu-west-1" });
  await assert.rejects(s3.open([moved]), /set AWS_REGION to eu-west-1/);

  for (const put of [reply(200), failure(501, "NotImplemented")]) {
    await assert.rejects(s3.open([listing(), put, put], { write: true }), /conditional writes/);
  }
});

test("a response that is too large is rejected", async () => {
  const large = reply(200, " ".repeat((16 << 20) + 1));
  await assert.rejects(s3.open([large, large, large]), /larger than 16 MiB/);
});

test("a writer that may not upload parts is rejected at its start", async () => {
  const opening = s3.open([listing(), exists, uploadStarted, denied, reply(204)], { write: true });
  await assert.rejects(opening, { kind: "configuration", message: /large files.*kms:Decrypt/ });
  assert.equal(s3.requests.at(-1)?.method, "DELETE");
});

test("a listing continues over several pages, and is never silently incomplete", async () => {
  const truncated = "<IsTruncated>true</IsTruncated>";
  const more = `${truncated}<NextContinuationToken>t</NextContinuationToken>`;
  const pages = [listing(listed("a") + more), listing(listed("b")), listing(truncated)];
  const destination = await s3.open([listing(), ...pages]);

  assert.deepEqual(await namesIn(destination), ["a", "b"]);
  await assert.rejects(destination.list(), /incomplete listing/);
});

test("a download resumes after broken connections, as long as it makes progress", async () => {
  const rest: RequestListener = ({ headers }, response) =>
    response.writeHead(206).end(`${headers.range} ${headers["if-match"]}`);
  // The later responses of cutAfter ignore the range.
  const faults = [cutAfter(""), busy, cutAfter("h"), disconnect, cutAfter("h"), cutAfter("he")];
  const destination = await s3.open([listing(), ...faults, rest, ...Array(4).fill(cutAfter(""))]);

  assert.equal(String(await readAll(destination, "a")), 'hebytes=2- "e"');
  await assert.rejects(readAll(destination, "a"), { kind: "unavailable", message: /aborted/ });
});

test("a stalled download is resumed", async () => {
  const stalled: RequestListener = (_, response) =>
    response.writeHead(200, { "content-length": 5 }).write("he");
  const script = [listing(), stalled, reply(206, "llo")];
  const destination = await s3.open(script, { idleTimeoutMs: 1_000 });
  assert.equal(String(await readAll(destination, "a")), "hello");
});

test("a denied read means a missing object only if the listing omits it", async () => {
  const found = listing(listed("a"));
  const script = [denied, listing(listed("ab")), denied, found, reply(200, "new")];
  const destination = await s3.open([listing(), ...script, denied, found, denied, found]);

  await assert.rejects(readAll(destination, "a"), { kind: "missing" });
  assert.equal(String(await readAll(destination, "a")), "new");
  await assert.rejects(readAll(destination, "a"), { kind: "configuration", message: /GetObject/ });
});

test("a write whose response was lost is distinguished from that of another writer", async () => {
  for (const stored of ["own", "other"]) {
    const destination = await s3.open([listing(), disconnect, exists, reply(200, stored)]);
    assert.equal(await destination.create("a", [Buffer.from("own")]), stored === "own");
  }

  const completion = [disconnect, failure(404, "NoSuchUpload"), reply(204)];
  const stored: RequestListener = (_, response) => response.end(fullPart);
  const destination = await s3.open([listing(), uploadStarted, partStored, ...completion, stored]);
  assert.ok(await destination.create("a", [fullPart]));
});

test("an upload whose completion fails after status 200 is reported and aborted", async () => {
  const failures = Array(4).fill(failure(200, "InternalError"));
  const destination = await s3.open([
    listing(),
    uploadStarted,
    partStored,
    ...failures,
    reply(204),
  ]);

  await assert.rejects(destination.create("a", [fullPart]), /InternalError/);
  assert.equal(s3.requests.at(-1)?.method, "DELETE");
});

test("a slow upload continues while it makes progress, and a stalled one is repeated", async (t) => {
  const uploads = new EventEmitter();
  const server = createServer((request, response) =>
    request.method === "GET"
      ? listing()(request, response)
      : uploads.emit("put", request, response),
  );
  const variables = { AWS_ENDPOINT_URL: `http://127.0.0.1:${await listen(server)}` };
  const destination = await s3.open([], { variables, idleTimeoutMs: 30_000 });

  const setRealTimeout = setTimeout;
  const clock = { nowMs: 0, due: new Map<NodeJS.Timeout, [number, () => void]>() };
  t.mock.method(globalThis, "setTimeout", (run: () => void, ms: number) => {
    const timer = setRealTimeout(() => {}, 0);
    if (ms >= 30_000) clock.due.set(timer, [clock.nowMs + ms, run]);
    return timer;
  });
  t.mock.method(globalThis, "clearTimeout", (timer: NodeJS.Timeout) => clock.due.delete(timer));
  const advance = (ms: number): void => {
    clock.nowMs += ms;
    for (const [dueMs, run] of clock.due.values()) {
      if (dueMs <= clock.nowMs) run();
    }
  };

  const creation = destination.create("a", [fullPart.subarray(1)]);
  await once(uploads, "put");
  advance(121_000);
  const [request, response] = await once(uploads, "put");

  // At 110 kB/s, the upload takes longer than the longest timeout.
  for await (const chunk of request) advance(chunk.length / 110);
  response.end();

  assert.ok(await creation);
});

test("a read is repeated after each error that the SDK classifies as throttling or transient", async () => {
  for (const code of ["ThrottlingException", "RequestLimitExceeded", "RequestTimeout"]) {
    const destination = await s3.open([listing(), failure(400, code), reply(200, "text")]);
    assert.equal(`${await readObject(destination, "a")}`, "text", code);
  }
});

test("an expired token in the environment is reported as permanent", async () => {
  const destination = await s3.open([listing(), failure(400, "ExpiredToken")]);
  await assert.rejects(destination.list(), { kind: "expired", message: /renew AWS_SESSION_TOKEN/ });
});
