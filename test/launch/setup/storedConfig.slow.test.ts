// The server on a directory of `quorlet init`: it restarts that member, and never without TLS.
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { after, test } from "node:test";
import type { Child, Environment } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { isSecured } from "../../../src/cluster/securedDirectory.ts";
import { SecuredMember } from "../../../src/launch/serve/securedMember.ts";
import { type ServeConfig, serveConfig } from "../../../src/launch/serve/serve.ts";
import { gatherSettings } from "../../../src/launch/serve/sources.ts";
import { formatToken, newSecret } from "../../../src/setup/joinToken.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { isInUse } from "../../../src/storage/directory/dataDir.ts";
import { serverEntry } from "../../support/paths.ts";
import {
  exportedVariables,
  fails,
  ready,
  SetupHost,
  succeeds,
} from "../../support/servers/setupHost.ts";

const host = new SetupHost();
after(() => host.kill());

const [clientPort, peerPort, metricsPort, unusedPort] = await freePorts(4);
const addresses = `--advertise 127.0.0.1 --client-port ${clientPort} --peer-port ${peerPort}`;
const flags = `${addresses} --name one --tls-san db.test --cert-ttl 48h --tls-min-version TLS1.3`;
await ready(
  host.quorlet(`init ${flags} --listen-metrics-urls http://127.0.0.1:${metricsPort}`.split(" "), {
    ETCD_MAX_TXN_OPS: "7",
    ETCD_ACCESS_LOG: relative(".", join(host.dataDir, "access.log")),
  }),
);

const variables = exportedVariables(
  await succeeds(host.quorlet(["credentials", "root", "--out", tempDir()])),
);
const run = (line: string, env: Environment = variables): Child =>
  host.spawn([process.execPath, serverEntry, ...line.split(" ").filter(Boolean)], env);
await succeeds(run("put secret value"));
await host.kill();

/** The settings with which the server would start. */
async function configOf(
  line: string,
  { dataDir = host.dataDir, environment = {} as Environment } = {},
): Promise<ServeConfig> {
  const args = ["--data-dir", dataDir, ...line.split(" ").filter(Boolean)];
  const sources = { args, environment, readFile: readFileSync, isInUse };
  const given = gatherSettings(sources);
  assert.ok(await isSecured(dataDir));
  const { settings } = await SecuredMember.open(dataDir, given);
  return serveConfig(settings, { ...sources, isEnrolled: true });
}

function copy(...without: readonly string[]): string {
  const dataDir = join(tempDir(), "data");
  cpSync(host.dataDir, dataDir, { recursive: true });
  for (const name of without) rmSync(join(dataDir, name), { recursive: true });
  return dataDir;
}

test("the flags and variables of init are stored, and a later start can override tuning", async () => {
  const stored = await configOf("");
  assert.equal(stored.name, "one");
  assert.equal(stored.settings.requests?.txnOpsMax, 7);
  assert.equal(stored.settings.accessLog?.to, resolve(host.dataDir, "access.log"));

  assert.equal((await configOf("--max-txn-ops 9")).settings.requests?.txnOpsMax, 9);

  const ca = join(host.dataDir, "quorlet-pki/client-ca.crt");
  const repeated = await configOf(`--name one --client-cert-auth --trusted-ca-file ${ca}`);
  assert.deepEqual(repeated.clients, stored.clients);
});

test("a flag, variable or file that weakens security is rejected with its source", async () => {
  const secure = `https://127.0.0.1:${clientPort}`;
  for (const [flag, value] of [
    ["client-cert-auth", "false"],
    ["peer-client-cert-auth", "false"],
    ["auto-tls", "true"],
    ["peer-auto-tls", "true"],
    ["cert-file", "other.crt"],
    ["trusted-ca-file", "other.crt"],
    ["trusted-ca-file", join(host.dataDir, "quorlet-pki/peer-ca.crt")],
    ["peer-trusted-ca-file", "other.crt"],
    ["peer-client-cert-file", "other.crt"],
    ["listen-client-urls", `${secure},http://127.0.0.1:${unusedPort}`],
    ["listen-client-urls", "unix://quorlet.sock"],
    ["listen-client-http-urls", `http://127.0.0.1:${unusedPort}`],
    ["listen-peer-urls", `ws://127.0.0.1:${unusedPort}`],
    ["advertise-client-urls", `http://127.0.0.1:${clientPort}`],
    ["initial-advertise-peer-urls", `http://127.0.0.1:${peerPort}`],
    ["initial-advertise-peer-urls", `https://127.0.0.1:${unusedPort}`],
    ["tls-min-version", "TLS1.2"],
    ["name", "two"],
  ] as const) {
    const reason = (source: string): RegExp =>
      new RegExp(`for ${source}.*: the member in .* (requires mutual TLS|was set up with)`);
    await assert.rejects(configOf(`--${flag}=${value}`), reason(`--${flag}`));

    const variable = `ETCD_${flag.toUpperCase().replaceAll("-", "_")}`;
    await assert.rejects(configOf("", { environment: { [variable]: value } }), reason(variable));

    const file = join(tempDir(), "etcd.yml");
    writeFileSync(file, JSON.stringify({ [flag]: value }));
    await assert.rejects(configOf(`--config-file ${file}`), reason(`${flag} in `));
  }
});

test("an embedded cluster cannot open a directory created by init, or its data", async () => {
  const link = join(tempDir(), "link");
  symlinkSync(join(host.dataDir, "member"), link);

  for (const dataDir of [host.dataDir, join(host.dataDir, "member"), link, copy("quorlet-pki")]) {
    await assert.rejects(Cluster.start({ dataDir }), /requires mutual TLS: run quorlet --data-dir/);
  }
});

test("an incomplete directory is rejected with a remedy", async () => {
  const open = (dataDir: string): Promise<unknown> => configOf("", { dataDir });
  await assert.rejects(open(copy("member")), /keys of a cluster but not its data/);
  await assert.rejects(open(copy("quorlet-pki")), /keys are missing: restore/);
  await assert.rejects(open(copy("quorlet-pki/member.json")), /run its init or join command once/);

  const failedJoin = tempDir();
  mkdirSync(join(failedJoin, "quorlet-pki"));
  await assert.rejects(open(failedJoin), /unfinished init or join/);

  const damaged = copy();
  writeFileSync(join(damaged, "quorlet-pki/member.json"), '{"format":1,"config":{}}');
  await assert.rejects(open(damaged), /member.json is damaged/);
});

test("a failed init does not affect the data of another member", async () => {
  const dataDir = copy("quorlet-pki", "member/requires-tls");
  mkdirSync(join(dataDir, "quorlet-pki"));
  assert.equal(await isSecured(dataDir), false);
});

test("join rejects the token of another cluster from a file or a variable", async () => {
  const urls = [`https://127.0.0.1:${unusedPort}`];
  const token = formatToken({ urls, fingerprint: "A".repeat(43), secret: newSecret() });
  const file = join(tempDir(), "token");
  writeFileSync(file, token);
  const line = `join ${addresses}`.split(" ");

  await fails(host.quorlet([...line, "--token-file", file]), /different cluster/);
  await fails(host.quorlet(line, { QUORLET_JOIN_TOKEN: token }), /different cluster/);
});

test("the service's command restarts the member with mutual TLS", async () => {
  const service = { ETCD_DATA_DIR: host.dataDir };

  await ready(run("", service));
  assert.equal(await succeeds(run("get secret --print-value-only")), "value");
  await succeeds(run("probe", service));

  const range = (port = 0): Promise<Response> =>
    fetch(`http://127.0.0.1:${port}/v3/kv/range`, { method: "POST", body: '{"key":"c2VjcmV0"}' });
  await assert.rejects(range(clientPort));
  assert.equal((await range(metricsPort)).status, 404);

  const plainUrl = `--peer-urls http://127.0.0.1:${unusedPort}`;
  await fails(run(`member add two --learner ${plainUrl}`), /must start with https/);

  await host.kill();
  await fails(run("probe", service), /must be running/);
});

test("a directory without a stored configuration restarts from its URLs and certificate", async () => {
  const dataDir = copy("member/requires-tls");
  const local = new LocalMember(dataDir);
  const { config: _, ...record } = await local.record();
  writeFileSync(local.pki.file("member.json"), JSON.stringify(record));

  const certificate = (): X509Certificate => new X509Certificate(local.pki.read("server").cert);
  const lifetimeMs = ({ validFrom, validTo }: X509Certificate): number =>
    Date.parse(validTo) - Date.parse(validFrom);
  const before = certificate();

  const { output } = await ready(run(`--data-dir ${dataDir} --force-new-cluster`, {}));

  assert.match(
    output,
    /NOT in effect.*--client-cert-allowed-hostname.*--client-crl-file.*loopback/,
  );
  const command = `init --data-dir ${dataDir} --name one ${addresses} --tls-san db.test --cert-ttl 172800s`;
  assert.ok(output.includes(command), output);

  assert.match(await succeeds(run("member list")), /started, one, https:/);
  assert.notEqual(certificate().serialNumber, before.serialNumber);
  assert.equal(certificate().subjectAltName, before.subjectAltName);
  assert.equal(lifetimeMs(certificate()), lifetimeMs(before));
});
