// Compares the keys of etcd 3.7's configuration file with ours. etcdFileKeys.txt lists every field
// that etcd 3.7.4 decodes the file into: those of embed.Config, with or without a JSON name.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ConfigError } from "../../../src/base/configError.ts";
import { fileFlags } from "../../../src/commandLine/catalog/serverFlags.ts";
import { readConfigFile } from "../../../src/launch/serve/configFile.ts";
import { projectRoot } from "../../support/paths.ts";
import { config, rejection } from "./given.ts";

const keys = readFileSync(join(projectRoot, "test/launch/serve/etcdFileKeys.txt"), "utf8")
  .trim()
  .split(/\s+/);

/** The keys that may be ignored with a warning, because they do not limit who can use a member. */
const harmless: Readonly<Record<string, RegExp>> = {
  "tunes storage":
    /^(max-(snapshots|wals)|backend-.*|compaction-.*|bootstrap-defrag-.*|unsafe-no-fsync|memory-mlock)$/,
  "tunes timing": /^(pre-vote|grpc-keepalive-min-time|downgrade-check-time)$/,
  "belongs to a missing feature": /^(enable-pprof|logger|v2-deprecation)$/,
  "applies to calls to the discovery service":
    /^discovery-config\.client\.(.*-time(out)?|max-.*-bytes|secure\.server-name|auth\.token)$/,
  "applies to etcd's own calls":
    /^(client-transport-security\.client-(cert|key)-file|ClientTLSInfo\.ServerName|\w+TLSInfo\.(EmptyCN|LocalAddr))$/,
  "only disables a check":
    /^(client-transport-security\.skip-client-san-verification|\w+TLSInfo\.(InsecureSkipVerify|SkipClientSANVerify))$/,
  "is overwritten by etcd":
    /^(\w+AutoTLS|\w+TLSInfo\.((Client)?(Cert|Key)File|TrustedCAFile|ClientCertAuth|M(in|ax)Version|Allowed(CNs|Hostnames)))$/,
  "only adds to etcd's default, which permits all": /^HostWhitelist$/,
  "only publishes or adds an address": /^(Advertise\w+Urls|ListenMetricsUrls)$/,
  "is for Go programs":
    /^(grpc-additional-server-options|ZapLoggerBuilder|ServerFeatureGate|FlagsExplicitlySet|\w+TLSInfo\.(HandshakeFailure|Logger))$/,
};

function isIgnored(key: string): boolean {
  const content = key.split(".").reduceRight<unknown>((value, name) => ({ [name]: value }), "x");
  try {
    const [setting] = readConfigFile("etcd.yml", () => Buffer.from(JSON.stringify(content))).given;
    return setting === undefined || fileFlags[setting.flag].status === "ignored";
  } catch (error) {
    assert.ok(error instanceof ConfigError);
    return false;
  }
}

function configWith(lines: string): ReturnType<typeof config> {
  return config(fileWith(lines));
}

/** @param lines continue the group client-transport-security. */
const fileWith = (lines: string) => ({
  args: ["--config-file=etcd.yml"],
  file: `listen-client-urls: https://127.0.0.1:2379
advertise-client-urls: https://127.0.0.1:2379
initial-advertise-peer-urls: https://127.0.0.1:2380
client-transport-security:
  cert-file: a.crt
  key-file: a.key
${lines}`,
});

function clientRule(lines: string, name: string): unknown {
  return Reflect.get(configWith(lines).clients.listeners.tls ?? {}, name);
}

test("every key of etcd is read, stops the start, or does not restrict access", () => {
  const isHarmless = (key: string): boolean =>
    Object.values(harmless).some((pattern) => pattern.test(key));

  assert.deepEqual(keys.filter(isIgnored), keys.filter(isHarmless));
});

test("allowed names reach the listeners, and those of a list stay exact", () => {
  assert.deepEqual(clientRule('  allowed-cn: ["Doe, J", b]', "allowedCn"), ["Doe, J", "b"]);
  assert.equal(clientRule("  allowed-cn: a,b", "allowedCn"), "a,b");
  assert.equal(clientRule("  allowed-cn: []", "allowedCn"), undefined);
  assert.deepEqual(clientRule("  allowed-hostname: [a]", "allowedHostname"), ["a"]);
  assert.deepEqual(configWith("peer-transport-security:\n  allowed-cn: [a]").peerTls, {
    allowedCn: ["a"],
  });
  assert.match(rejection(fileWith('  allowed-cn: [""]')).message, /must list a name/);
});

test("an empty text in place of allowed names is an error, but a key without a value is not", () => {
  for (const key of ["allowed-cn", "allowed-hostname"]) {
    for (const lines of [
      `  ${key}: ""`,
      `peer-transport-security: {${key}: ''}`,
      `  ${key}:\n  -`,
    ]) {
      assert.match(rejection(fileWith(lines)).message, /allowed-\w+ must list a name/);
    }
    for (const lines of [`  ${key}:`, `  ${key}: []`]) {
      assert.doesNotMatch(configWith(lines).warnings.join("\n"), /allowed/);
    }
  }
});

test("an empty flag, variable or Go field for allowed names is a warning", () => {
  for (const [given, source] of [
    [{ args: ["--peer-cert-allowed-cn="] }, "--peer-cert-allowed-cn"],
    [{ args: ["--client-cert-allowed-hostname", ""] }, "--client-cert-allowed-hostname"],
    [{ environment: { ETCD_PEER_CERT_ALLOWED_CN: "" } }, "ETCD_PEER_CERT_ALLOWED_CN"],
    [fileWith('PeerTLSInfo: {AllowedCN: ""}'), "peertlsinfo.AllowedCN in etcd.yml"],
  ] as const) {
    const { peerTls, warnings } = config(given);
    assert.equal(peerTls, undefined);
    assert.ok(
      warnings.includes(`${source} is empty, so it does not restrict certificates`),
      source,
    );
  }
});

test("an item of a list is one name, even if it contains a comma", () => {
  const { peerTls } = configWith('peer-transport-security: {allowed-cn: ["a, b", c]}');

  assert.deepEqual(peerTls, { allowedCn: ["a, b", "c"] });
  assert.deepEqual(clientRule('  allowed-hostname: ["a,b"]', "allowedHostname"), ["a,b"]);
});

test("restrictions under the names of etcd's Go fields are enforced or refused", () => {
  const withCrl = "  trusted-ca-file: ca.crt\nClientTLSInfo: {CRLFile: a.crl}";
  assert.equal(clientRule(withCrl, "crlFile"), "a.crl");
  assert.deepEqual(clientRule("ClientTLSInfo: {AllowedCN: 'a,b'}", "allowedCn"), ["a,b"]);
  assert.match(
    rejection(fileWith("  allowed-cn: [a]\nClientTLSInfo: {AllowedCN: b}")).message,
    /mutually exclusive/,
  );
  assert.match(
    rejection(fileWith("PeerTLSInfo: {CipherSuites: [49195]}")).message,
    /restricts access.*use cipher-suites/,
  );
});
