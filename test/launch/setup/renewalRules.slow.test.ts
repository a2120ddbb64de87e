// The rules for renewing and issuing client certificates over the client port. The tests build on
// each other.
import assert from "node:assert/strict";
import { createPublicKey, sign, X509Certificate } from "node:crypto";
import { cpSync, existsSync, rmSync } from "node:fs";
import fs from "node:fs/promises";
import { join } from "node:path";
import { after, mock, test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { RemoteCredentials } from "../../../src/launch/setup/remoteCredentials.ts";
import { runSetup } from "../../../src/launch/setup/run.ts";
import { hostsFor, serialOf } from "../../../src/pki/clientCertificate.ts";
import { issueCertificate, yearMs } from "../../../src/pki/issue.ts";
import { isTrustState } from "../../../src/pki/trustState.ts";
import { parseClientTerms } from "../../../src/protocol/clientTerms.ts";
import { provenBytes } from "../../../src/protocol/credentials.ts";
import { originsMax } from "../../../src/server/enrollment/clientIssuer.ts";
import { CredentialFiles } from "../../../src/setup/credentialFiles.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { serverEntry } from "../../support/paths.ts";
import { fails, ready, SetupHost, succeeds, timeoutMs } from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";

const host = new SetupHost();
after(() => host.kill());

const [port = 0, peerPort = 0] = await freePorts(2);
const init = `init --advertise 127.0.0.1 --client-port ${port} --peer-port ${peerPort}`;
const member = await ready(host.quorlet(init.split(" ")));
const local = new LocalMember(host.dataDir);
const endpoints = `https://127.0.0.1:${port}`;
const atMember = `--data-dir=${host.dataDir}`;

/** Runs `quorlet credentials` in this process. @returns its output. */
async function credentials(...args: readonly string[]): Promise<string> {
  let output = "";
  const mocks = [process.stdout, process.stderr].map((stream) => {
    const write = stream.write.bind(stream);
    // The test runner reports through standard output too, in buffers.
    return mock.method(stream, "write", (chunk: string | Uint8Array) => {
      if (typeof chunk !== "string") return write(chunk);
      output += chunk;
      return true;
    });
  });

  await runSetup("credentials", args).finally(() => {
    for (const one of mocks) one.mock.restore();
  });
  return output;
}

const flagsOf = (files: CredentialFiles): ReadonlyMap<string, string> =>
  new Map(
    Object.entries({
      endpoints,
      cacert: files.file("ca"),
      cert: files.file("cert"),
      key: files.file("key"),
    }),
  );

const as = (files: CredentialFiles): readonly string[] =>
  [...flagsOf(files)].map(([flag, value]) => `--${flag}=${value}`);

const certificateIn = (files: CredentialFiles): X509Certificate =>
  new X509Certificate(files.read().cert);

const renew = (files: CredentialFiles, ...flags: readonly string[]): Promise<string> =>
  credentials("renew", files.path, ...flags);

async function issue(name: string, ...flags: readonly string[]): Promise<CredentialFiles> {
  const files = new CredentialFiles(tempDir());
  await credentials(name, `--out=${files.path}`, ...flags);
  return files;
}

function copyOf(files: CredentialFiles): CredentialFiles {
  const copy = new CredentialFiles(tempDir());
  cpSync(files.path, copy.path, { recursive: true, verbatimSymlinks: true });
  return copy;
}

/** A certificate as releases before 0.7.0 issue it, which the member has not recorded. */
async function unlisted(
  validMs: number,
  issuer = local.pki.read("client-ca"),
  serialPrefix?: string,
): Promise<CredentialFiles> {
  const files = new CredentialFiles(tempDir());
  const pair = issueCertificate({
    commonName: "app",
    purposes: ["clientAuth"],
    issuer,
    validMs,
    serialPrefix,
  });
  await files.write({ ...pair, ca: issuer.cert });
  await files.saveEndpoints(endpoints);
  return files;
}

/** @returns the warnings. */
async function quorlet(line: string): Promise<string> {
  const args = [...line.split(" "), atMember, "--command-timeout=60s"];
  const { code, stderr } = await ownCtl({ tool: "quorlet", args });
  assert.equal(code, 0, stderr);
  return stderr;
}

async function isRevoked(files: CredentialFiles): Promise<boolean | undefined> {
  const state = await local.request("credentials-list");
  assert.ok(isTrustState(state));
  return state.certificates.find(({ serial }) => serial === serialOf(certificateIn(files)))
    ?.revoked;
}

test("a renewal has a new key and the same name and lifetime, and is logged", async () => {
  const files = await issue("app", atMember, "--ttl=1h");
  const before = files.read();
  const marker = join(tempDir(), "ran");

  assert.match(await renew(files, `--exec=echo > ${marker}`), /Renewed the certificate of app/);

  assert.ok(existsSync(marker));
  assert.notEqual(files.read().key, before.key);
  const old = new X509Certificate(before.cert);
  const renewed = certificateIn(files);
  assert.equal(renewed.subject, old.subject);
  assert.deepEqual(parseClientTerms(renewed), parseClientTerms(old));

  await retryTransient(async () => {
    assert.match(member.output, new RegExp(`${serialOf(old)}.*issued client certificate`));
    assert.match(member.output, new RegExp(`${serialOf(renewed)}.*renewed client certificate`));
  }, "the log");

  await assert.rejects(renew(files, "--exec=exit 3"), /--exec ended with 3/);
});

test("the daemon runs a command that is due after a restart, and updates the endpoints", async () => {
  const files = await issue("app", atMember);
  const daemon = (command: string) =>
    host.spawn([
      process.execPath,
      serverEntry,
      "credentials",
      "renew",
      files.path,
      "--daemon",
      `--exec=${command}`,
    ]);
  await renew(files);

  const failing = daemon("exit 3");
  await failing.line({ pattern: /--exec ended with 3; retrying/, timeoutMs });
  await failing.stop();

  await files.saveEndpoints(`${endpoints},${endpoints}`);
  const corrected = daemon("echo reloaded");
  await corrected.line({ pattern: /^reloaded/, timeoutMs });
  await retryTransient(async () => assert.equal(files.endpoints, endpoints), "the endpoints");
  await corrected.stop();

  // This one has nothing to do before it asks the member.
  await files.saveEndpoints(`${endpoints},${endpoints}`);
  const restarted = daemon("echo reloaded");
  await retryTransient(async () => assert.equal(files.endpoints, endpoints), "the endpoints");
  await restarted.stop();
  assert.doesNotMatch(restarted.output, /reloaded/);
});

test("a certificate that was meant to end is not renewed", async () => {
  await assert.rejects(renew(await issue("app", atMember, "--renewable=false")), /not renewable/);
  await assert.rejects(renew(await unlisted(yearMs / 4)), /not renewable/);
  await renew(await unlisted(yearMs));
});

test("a directory without endpoints, as from an earlier release, needs them only once", async () => {
  const files = await unlisted(yearMs);
  rmSync(join(files.path, "endpoints"));
  await assert.rejects(renew(files), /--endpoints is required/);

  await renew(files, `--endpoints=${endpoints}`);
  assert.equal(files.endpoints, endpoints);
});

test("no certificate is requested for a directory that cannot store it", async (t) => {
  const files = await issue("read-only", atMember);
  // Permissions would not stop root.
  for (const method of ["writeFile", "symlink"] as const) {
    t.mock.method(fs, method, () => Promise.reject(new Error("EROFS")));
  }

  await assert.rejects(renew(files), /must be writable for a renewal: EROFS/);
  const listed = await credentials("list", atMember);
  assert.equal(listed.match(/read-only/g)?.length, 1);
});

test("the errors for an expired certificate say when it expired", async () => {
  const files = await unlisted(-60_000);
  await assert.rejects(renew(files), /client.crt has expired at \d{4}-/);

  await retryTransient(async () => {
    const args = ["get", "k", ...as(files), "--command-timeout=1s"];
    assert.match(
      (await ownCtl({ tool: "quorlet", args })).stderr,
      /certificate has expired at \d{4}-/,
    );
  }, "the error");
});

test("a request that another key has signed is rejected, as it is behind a proxy", async () => {
  const own = await issue("app", atMember);
  const other = await issue("app", atMember);
  const remote = await RemoteCredentials.open(flagsOf(own), {});
  const publicKey = `${createPublicKey(other.read().key).export({ type: "spki", format: "pem" })}`;
  const proof = sign("sha256", provenBytes(publicKey), other.read().key).toString("base64");

  const rejected = [
    assert.rejects(remote.call("Renew", { publicKey, proof }), /must be signed with the key/),
    assert.rejects(remote.call("Renew", { publicKey: 7 }), /"publicKey" is missing or malformed/),
  ];
  await Promise.all(rejected).finally(() => remote.close());
});

test("revoking a serial number revokes the renewals of every copy, and nothing else", async () => {
  const files = await issue("app", atMember);
  const other = await issue("app", atMember);
  const copy = copyOf(files);
  const serial = serialOf(certificateIn(files));
  for (const one of [files, copy, copy]) await renew(one);

  await credentials("revoke", serial, atMember);

  assert.equal(await isRevoked(files), true);
  assert.equal(await isRevoked(copy), true);
  assert.equal(await isRevoked(other), false);
});

test("without authentication, no client manages certificates", async () => {
  const root = as(await issue("root", atMember));
  for (const words of [["bob", `--out=${tempDir()}`], ["list"], ["revoke", "app"]]) {
    await assert.rejects(credentials(...words, ...root), /authentication must be enabled/);
  }
});

test("with authentication, only root does, and a deleted user cannot renew", async () => {
  for (const name of ["root", "admin", "app", "leaver"]) {
    await quorlet(`user add ${name} --no-password`);
  }
  for (const name of ["root", "admin"]) await quorlet(`user grant-role ${name} root`);
  await quorlet("auth enable");

  const admin = await issue("admin", atMember);
  const app = await issue("app", ...as(admin));
  const leaver = await issue("leaver", ...as(admin));

  for (const words of [["root", `--out=${tempDir()}`], ["list"], ["revoke", "root"]]) {
    await assert.rejects(credentials(...words, ...as(app)), /permission denied/);
  }

  assert.match(await credentials("list", ...as(admin)), /leaver +valid/);
  await assert.rejects(credentials("app", `--out=${leaver.path}`, ...as(admin)), /another user/);
  assert.match(
    await credentials("ap", `--out=${tempDir()}`, ...as(admin)),
    /no user is named "ap"/,
  );

  const temporary = await issue("admin", atMember, "--renewable=false");
  await assert.rejects(issue("admin", ...as(temporary)), /not renewable/);

  await quorlet("user delete leaver");
  assert.equal(await isRevoked(leaver), true);
  await assert.rejects(renew(await issue("leaver", atMember)), /no user is named "leaver"/);

  await renew(app);
  const output = await credentials("revoke", "admin", ...as(await issue("root", atMember)));
  assert.match(output, /also revoked the certificates that it issued to ap, app, leaver/);
  assert.equal(await isRevoked(app), true);
});

test("a revocation that gets no response says that it may have taken effect", async (t) => {
  const files = await issue("admin", atMember);
  const serial = serialOf(certificateIn(files));
  await credentials("revoke", serial, atMember);

  // This is what the command's retry meets after it has revoked its own certificate.
  process.env.ETCDCTL_COMMAND_TIMEOUT = "300ms";
  t.after(() => delete process.env.ETCDCTL_COMMAND_TIMEOUT);
  await assert.rejects(credentials("revoke", serial, ...as(files)), /may have taken effect/);
});

test("concurrent requests and chains of remote issues are limited", async () => {
  const files = await issue("root", atMember);
  const remote = await RemoteCredentials.open(flagsOf(files), {});
  const order = { name: "app", ttlMs: 60_000 };

  const results = await Promise.allSettled(
    Array.from({ length: 16 }, () => remote.obtain("Issue", order)),
  );
  remote.close();

  const outcomes = results.map((one) =>
    one.status === "fulfilled" ? "issued" : one.reason.message,
  );
  assert.deepEqual(new Set(outcomes), new Set(["issued", "etcdserver: too many requests"]));

  const origins = Array.from({ length: originsMax }, (_, at) => `origin${at}`);
  const pair = local.pki.issueClientCertificate(
    "root",
    yearMs,
    hostsFor({ isRenewable: true, origins }),
  );
  await files.write({ ...files.read(), ...pair });
  await assert.rejects(issue("app", ...as(files)), /too long a chain/);
});

test("during an overlap, only certificates from before the rotation are renewed", async () => {
  const files = await issue("app", atMember);
  const oldCa = local.pki.read("client-ca");
  await succeeds(host.quorlet(["ca", "rotate", "--overlap=1h"]));
  for (const serial of [undefined, serialOf(certificateIn(files))]) {
    const late = await unlisted(yearMs, oldCa, serial);
    // The first attempt lists it.
    for (const _ of [1, 2]) await assert.rejects(renew(late), /not listed when the rotation/);
  }
  await renew(files);
  assert.equal(files.read().ca, local.pki.read("client-ca").cert);
  await local.request("ca-finish");
  await renew(files);
});

test("the flags of both ways to reach a member cannot be combined", async () => {
  await fails(
    host.quorlet(["credentials", "list", `--endpoints=${endpoints}`]),
    /cannot be used with --data-dir/,
  );
});
