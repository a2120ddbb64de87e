// A client from connectFromDirectory renews its certificate, and follows the members.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import {
  appendFileSync,
  existsSync,
  lstatSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import fs from "node:fs/promises";
import { join } from "node:path";
import { after, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { promisify } from "node:util";
import { build } from "esbuild";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { utf8Bytes } from "../../src/base/bytes.ts";
import type { SocketChannel } from "../../src/client/connection/socketChannel.ts";
import { connectFromDirectory } from "../../src/client.ts";
import type { CertificatePair } from "../../src/net/certificateFiles.ts";
import { familyOf, hostsFor, serialOf } from "../../src/pki/clientCertificate.ts";
import { issueCertificate } from "../../src/pki/issue.ts";
import { CredentialFiles } from "../../src/setup/credentialFiles.ts";
import { DirectoryKeeper } from "../../src/setup/credentials/keeper.ts";
import { LocalMember } from "../../src/setup/localMember.ts";
import { projectRoot } from "../support/paths.ts";
import { fails, ready, SetupHost, succeeds } from "../support/servers/setupHost.ts";
import { retryTransient } from "../support/turns.ts";

const minuteMs = 60_000;
const host = new SetupHost();
after(() => host.kill());

const [port, peerPort, unusedPort] = await freePorts(3);
const init = `init --advertise 127.0.0.1 --client-port ${port} --peer-port ${peerPort}`;
const member = await ready(host.quorlet(init.split(" ")));
const { pki } = new LocalMember(host.dataDir);
const members = `https://127.0.0.1:${port}`;
const outdated = `${members},https://127.0.0.1:${unusedPort}`;
const otherCa = issueCertificate({ commonName: "proxy", validMs: 60 * minuteMs }).cert;

/** The certificate has a lifetime of an hour, so its renewal is due after 40 minutes. */
async function issue(ageMinutes: number, isRenewable = true): Promise<CredentialFiles> {
  const files = new CredentialFiles(tempDir());
  const pair = issueCertificate({
    commonName: "app",
    purposes: ["clientAuth"],
    hosts: hostsFor({ isRenewable, origins: [] }),
    issuer: pki.read("client-ca"),
    nowMs: Date.now() - ageMinutes * minuteMs,
    validMs: 60 * minuteMs,
  });
  await files.write({ ...pair, ca: pki.clientBundle(undefined) });
  await files.saveEndpoints(members);
  return files;
}

/** This program is bundled, runs without node_modules, and never closes its client. */
const script = join(tempDir(), "script.cjs");
const contents = `
  import { connectFromDirectory } from "quorlet/client";
  connectFromDirectory(process.argv[2]).put("key", "value");`;
const stdin = { contents, resolveDir: projectRoot };
await build({ stdin, bundle: true, platform: "node", logLevel: "error", outfile: script });

async function runScript({ path }: CredentialFiles): Promise<void> {
  const { stderr } = await promisify(execFile)(process.execPath, [script, path]);
  assert.equal(stderr, "");
}

/** Completes one check on a connection to `address`, at which a member lists these endpoints. */
async function checkAt(files: CredentialFiles, address: string, endpoints: string): Promise<void> {
  const response = {
    ca: pki.clientBundle(undefined),
    fingerprints: pki.fingerprints(undefined),
    endpoints: endpoints.split(","),
    nowMs: Date.now(),
  };
  const probes = { request: async () => utf8Bytes(JSON.stringify(response)) };
  const ended = Promise.withResolvers<void>();
  let isStarted = false;
  const channel = {
    // The keeper reads this when it plans its next check.
    get closed(): boolean {
      if (isStarted) ended.resolve();
      return true;
    },
    preferredConnection: { key: `${address}/#1`, wasOpen: true, hasReachedMember: true, probes },
    listen: () => {},
    onConnection: (listener: () => void) => listener(),
  };

  const tls = {
    caFile: files.file("ca"),
    certFile: files.file("cert"),
    keyFile: files.file("key"),
  };
  new DirectoryKeeper(files.path, channel as unknown as SocketChannel, { tls }).start();
  isStarted = true;
  await ended.promise;
}

const untilRenewed = (files: CredentialFiles, cert: string): Promise<void> =>
  retryTransient(() => assert.notEqual(files.read().cert, cert), "the renewal");

test("the clients that share a directory renew its certificate once", async (t) => {
  const check = t.mock.method(CredentialFiles.prototype, "checkReplaceable");
  const files = await issue(41);
  const { cert } = files.read();
  const clients = [1, 2, 3].map(() => connectFromDirectory(files.path));
  using stack = new DisposableStack();
  for (const client of clients) stack.use(client);

  await untilRenewed(files, cert);
  await Promise.all(clients.map((client) => client.put("key", "value")));

  const renewed = serialOf(new X509Certificate(files.read().cert));
  await retryTransient(() => assert.ok(member.output.includes(renewed)), "the log");
  assert.equal(member.output.match(/renewed client certificate/g)?.length, 1);
  assert.equal(check.mock.callCount(), 1, "only the holder of the lock writes trial files");
});

test("a short script renews its certificate, and ends", async () => {
  const files = await issue(41);
  const { cert } = files.read();

  // On a busy machine, a run can end before the member has responded.
  await retryTransient(async () => {
    await runScript(files);
    assert.notEqual(files.read().cert, cert);
  }, "the renewal");

  assert.equal(existsSync(join(files.path, ".lock")), false);
});

test("a certificate that is not due or not renewable stays, without a warning", async () => {
  for (const files of [await issue(39), await issue(50, false)]) {
    const before = files.read();
    await runScript(files);
    assert.deepEqual(files.read(), before);
  }
});

test("a CA that a person has added is no reason for a renewal, and survives one", async () => {
  const fresh = await issue(0);
  appendFileSync(fresh.file("ca"), otherCa);
  await fresh.saveEndpoints(outdated);
  const before = fresh.read();

  // A check follows the members after any renewal.
  using _freshClient = connectFromDirectory(fresh.path);
  await retryTransient(() => assert.equal(fresh.endpoints, members), "the endpoints");
  assert.deepEqual(fresh.read(), before);

  const due = await issue(41);
  appendFileSync(due.file("ca"), otherCa);
  using _dueClient = connectFromDirectory(due.path);
  await untilRenewed(due, due.read().cert);
  assert.equal(due.read().ca, before.ca);
});

test("the endpoints follow the members only if Quorlet wrote them", async () => {
  const generated = await issue(0);
  await generated.saveEndpoints(outdated);
  using _client = connectFromDirectory(generated.path);
  await retryTransient(() => assert.equal(generated.endpoints, members), "the endpoints");

  for (const hasRecord of [true, false]) {
    const edited = await issue(41);
    const file = join(edited.path, "endpoints");
    writeFileSync(file, outdated);
    if (!hasRecord) rmSync(join(edited.path, ".members"));

    await runScript(edited);
    assert.equal(readFileSync(file, "utf8"), outdated);
  }
});

test("the endpoints change only if both lists have the address of the connection", async () => {
  const other = `https://127.0.0.1:${unusedPort}`;
  for (const { reason, address, listed, expected } of [
    { reason: "a member was added", address: members, listed: outdated, expected: outdated },
    { reason: "the directory was replaced", address: other, listed: other, expected: members },
    { reason: "the address is forwarded", address: members, listed: other, expected: members },
  ]) {
    const files = await issue(0);
    await checkAt(files, address, listed);
    assert.equal(files.endpoints, expected, reason);
  }
});

test("a file with only the CA of a proxy is no reason for a renewal", async (t) => {
  const files = await issue(0);
  writeFileSync(files.file("ca"), otherCa);
  const lock = t.mock.method(CredentialFiles.prototype, "withLock");

  await checkAt(files, members, members);
  assert.ok(lock.mock.calls.every((call) => (call.this as CredentialFiles).path !== files.path));
});

test("links to the files of another directory are not replaced", async () => {
  const original = await issue(41);
  const links = new CredentialFiles(tempDir());
  const names = ["ca.crt", "client.crt", "client.key", "endpoints", ".members"];
  for (const name of names) symlinkSync(join(original.path, name), join(links.path, name));

  await checkAt(links, members, outdated);
  for (const name of names) assert.ok(lstatSync(join(links.path, name)).isSymbolicLink(), name);
});

test("a copy that is renewed a second time does not hide its expiry", async () => {
  const dayMs = 24 * 60 * minuteMs;
  const issueAged = (ageDays: number, serialPrefix?: string): CertificatePair =>
    issueCertificate({
      commonName: "job",
      purposes: ["clientAuth"],
      hosts: hostsFor({ isRenewable: true, origins: [] }),
      issuer: pki.read("client-ca"),
      serialPrefix,
      nowMs: Date.now() - ageDays * dayMs,
      validMs: 365 * dayMs,
    });
  const original = issueAged(340);
  const lost = issueAged(1, familyOf(serialOf(new X509Certificate(original.cert))));
  await new LocalMember(host.dataDir).request("credentials-record", { cert: lost.cert });

  const copy = await issue(0);
  await copy.write({ ...original, ca: pki.clientBundle(undefined) });
  using _client = connectFromDirectory(copy.path);
  await untilRenewed(copy, original.cert);

  const report = /The client job loses access/;
  await retryTransient(() => fails(host.quorlet(["doctor"]), report), "the report");
});

test("a renewal that fails causes a warning, and no call fails", async (t) => {
  const files = await issue(46);
  // Permissions would not stop root.
  t.mock.method(fs, "writeFile", () => Promise.reject(new Error("EROFS")));
  const warned = once(process, "warning");
  using client = connectFromDirectory(files.path);

  const [warning] = await warned;
  assert.equal(warning.code, "QUORLET_RENEWAL_FAILED");
  assert.match(warning.message, /expires at \d{4}-.*must be writable for a renewal: EROFS/);
  await client.put("key", "value");
});

test("a check that has lost its connection is repeated on the next one", async (t) => {
  const files = await issue(0);
  const request = t.mock.fn(() => Promise.reject(new Error("the connection was closed")));
  const listeners = new Set<() => void>();
  const channel = {
    // A closed channel gets no timer, so only a connection can start a check.
    closed: true,
    preferredConnection: { wasOpen: true, hasReachedMember: true, probes: { request } },
    listen: () => {},
    onConnection(listener: () => void) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
  new DirectoryKeeper(files.path, channel as unknown as SocketChannel, {}).start();

  for (const count of [1, 2]) {
    for (const listener of listeners) listener();
    await setImmediate();
    assert.equal(request.mock.callCount(), count);
  }
});

test("a client renews its certificate after a rotation of the CAs", async () => {
  const files = new CredentialFiles(tempDir());
  await succeeds(host.quorlet(["credentials", "app", "--out", files.path]));
  appendFileSync(files.file("ca"), otherCa);
  const { cert } = files.read();
  await succeeds(host.quorlet(["ca", "rotate", "--overlap", "1h"]));

  using client = connectFromDirectory(files.path);
  await untilRenewed(files, cert);
  await succeeds(host.quorlet(["ca", "finish"]));
  assert.equal(files.read().ca, pki.read("client-ca").cert + otherCa);

  await client.put("key", "value", { retryForMs: 60_000, repeatable: true });
});
