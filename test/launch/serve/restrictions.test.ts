// A member either enforces a restriction that its operator asks for, or does not start.
import assert from "node:assert/strict";
import { test } from "node:test";
import { config, type Given, rejection } from "./given.ts";

const withLine = (line: string): Given => ({ args: line.split(" ") });
const withFile = (file: string, ...args: string[]): Given => ({
  args: ["--config-file=f", ...args],
  file,
});

const ports = [
  {
    prefix: "--",
    https: "--advertise-client-urls=https://a:1 --listen-client-urls=https://127.0.0.1:1",
    anchors: ["--trusted-ca-file=a", "--client-cert-allowed-hostname=a"],
    others: ["--client-cert-auth", "--client-crl-file=a"],
  },
  {
    prefix: "--peer-",
    https: "--listen-peer-urls=https://127.0.0.1:1",
    anchors: ["--peer-trusted-ca-file=a", "--peer-cert-allowed-cn=a"],
    others: ["--peer-client-cert-auth", "--peer-crl-file=a"],
  },
];

for (const { prefix, https, anchors, others } of ports) {
  const pair = `${prefix}cert-file=c ${prefix}key-file=k`;

  test(`rules for ${prefix}cert-file need a port with TLS and its own certificate`, () => {
    for (const rule of [...anchors, ...others]) {
      const [name] = rule.split("=");
      // With a certificate, a member applies the rules to the peers that it calls.
      const plain = rejection(withLine(prefix === "--" ? `${pair} ${rule}` : rule)).message;
      assert.ok(plain.startsWith(`${name} cannot be enforced without TLS`), plain);

      const auto = rejection(withLine(`${https} ${prefix}auto-tls ${rule}`)).message;
      assert.ok(auto.startsWith(`${name} cannot be enforced with ${prefix}auto-tls`), auto);
    }
  });

  test(`rules for ${prefix}cert-file need a CA file or allowed names`, () => {
    for (const rule of others) {
      const line = `${https},http://127.0.0.1:2 ${pair} ${rule}`;
      for (const given of [line, `${line} ${prefix}trusted-ca-file=`]) {
        assert.match(rejection(withLine(given)).message, /needs --\S*trusted-ca-file or allowed/);
      }
      for (const anchor of anchors) {
        assert.match(config(withLine(`${line} ${anchor}`)).warnings.join(), /is HTTP/);
      }
    }
  });
}

test("TLS on the metrics port alone protects no keys", () => {
  const line = "--listen-metrics-urls=https://127.0.0.1:1 --cert-file=c --key-file=k";
  assert.match(rejection(withLine(`${line} --trusted-ca-file=a`)).message, /without TLS/);
});

test("behind a proxy that ends TLS, the rules for peers apply to the member's own calls", () => {
  const line = "--initial-advertise-peer-urls=https://a:1 --peer-trusted-ca-file=a";

  assert.deepEqual(config(withLine(line)).peerTls, { trustedCaFile: "a" });
  assert.match(rejection(withLine(`${line} --peer-client-cert-auth`)).message, /without TLS/);
});

test("in the first round of a move to TLS, a member has its files but only http URLs", () => {
  const line = "--peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=a --peer-crl-file=r";

  const { peerTls, warnings } = config({ ...withLine(line), hasData: true });
  assert.deepEqual(peerTls, { certFile: "c", keyFile: "k", trustedCaFile: "a", crlFile: "r" });
  assert.match(warnings.join(), /served without .*--peer-trusted-ca-file, --peer-crl-file/);

  const { message } = rejection(withLine(`${line} --peer-client-cert-auth`));
  assert.match(message, /remove the setting until this port has TLS/);
});

test("only a member that creates a cluster cannot be in a move to TLS", () => {
  const line = "--peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=a";

  const { message } = rejection(withLine(line));
  assert.match(message, /^--peer-trusted-ca-file cannot be enforced without TLS/);

  for (const flag of [
    "--initial-cluster-state=existing",
    "--from-etcd=snapshot.db",
    "--force-new-cluster",
    "--initial-advertise-peer-urls=https://a:1",
  ]) {
    assert.equal(config(withLine(`${line} ${flag}`)).dataDir, "default.etcd");
  }
});

test("a variable that restricts access only in other servers stops the start", () => {
  for (const [name, remedy] of [
    ["ETCD_ROOT_PASSWORD", /etcdctl auth enable/],
    ["ETCD_ROOT_PASSWORD_FILE", /etcdctl auth enable/],
    ["ETCD_CA_FILE", /set --trusted-ca-file/],
    ["ETCD_PEER_CA_FILE", /set --peer-trusted-ca-file/],
    ["ETCD_CLIENT_CERT_ALLOWED_CN", /set client-transport-security.allowed-cn/],
  ] as const) {
    const { message } = rejection({ environment: { [name]: "secret" } });
    assert.ok(message.startsWith(`${name} `), message);
    assert.match(message, remedy);
    assert.doesNotMatch(message, /secret/);
    assert.equal(config({ environment: { [name]: "" } }).clients.listeners.tls, undefined);
  }
});

const secured = `listen-client-urls: https://127.0.0.1:1
client-transport-security:
  cert-file: c
  key-file: k
`;

const securedPeers = `listen-peer-urls: https://127.0.0.1:2
peer-transport-security:
  cert-file: c
  key-file: k
  trusted-ca-file: a
`;

test("an ignored setting whose restriction is in force causes only a warning", () => {
  const securedClients = `${secured}  trusted-ca-file: a\n`;
  for (const given of [
    withFile(`${securedPeers}  peer-client-cert-auth: true`),
    withFile(`${securedPeers}  ca-file: a`),
    withFile(`${securedPeers}  peer-auto-tls: true`),
    withFile(securedPeers, "--peer-client-cert-auth"),
    withFile(`${securedClients}  ca-file: ./a`),
    withFile(`${securedClients}  client_cert_auth: true`),
    withFile(`${securedClients}  crl-file: r\nclient-crl-file: r`),
    withFile(`${secured}  allowed-cn: [a]\n`, "--client-cert-auth"),
  ]) {
    assert.match(config(given).warnings.join(), /ignored/, `${given.file}`);
  }
});

test("a CA file does not replace an ignored client-cert-auth on a peer port without TLS", () => {
  const plainPeers = securedPeers.replace("https:", "http:");
  for (const given of [
    withFile(`${plainPeers}  peer-client-cert-auth: true`),
    withFile(plainPeers, "--peer-client-cert-auth"),
  ]) {
    assert.match(rejection(given).message, /peer-client-cert-auth.*(has no effect|is ignored)/);
  }
});

test("a restriction beside a configuration file must be in the file too", () => {
  for (const rule of ["--client-cert-auth", "--peer-cert-allowed-cn=a", "--host-whitelist=a"]) {
    assert.match(rejection(withFile(secured, rule)).message, /ignored beside --config-file/, rule);
  }
  const environment = { ETCD_TRUSTED_CA_FILE: "a" };
  assert.match(rejection({ ...withFile(secured), environment }).message, /^ETCD_TRUSTED_CA_FILE /);

  const complete = `${secured}  trusted-ca-file: a\n  client-cert-auth: yes`;
  for (const given of [
    { ...withFile(complete, "--client-cert-auth"), environment },
    withFile(secured, "--client-cert-auth=false", "--trusted-ca-file=", "--host-whitelist=*"),
  ]) {
    assert.match(config(given).warnings.join(), /these are ignored/);
  }
});

test("a restriction in a configuration file must be where it is read", () => {
  for (const [file, message] of [
    [`${secured}  ca-file: a`, /set client-transport-security.trusted-ca-file/],
    [`${secured}  verify: true`, /verify is not a setting/],
    ["peer-transport-security: {ca-file: a}", /set peer-transport-security.trusted-ca-file/],
    ["peer-transport-security: {peer-client-cert-auth: true}", /has no effect/],
    [`${secured}  peer-client-cert-auth: true\n${securedPeers}`, /set client-transport-security/],
    [`${secured}  trusted-ca-file: a\n  crl-file: r\nclient-crl-file: other`, /has no effect/],
    [`${secured}ca-file: a`, /set client-transport-security.trusted-ca-file/],
    [`${secured}client-cert-allowed-cn: [a]`, /set client-transport-security.allowed-cn/],
    [`${secured}ClientTLSInfo: {ClientCertAuth: true}`, /has no effect/],
    ["peer_transport_security: {client_cert_auth: true}", /set peer-transport-security.client-/],
    [`client-transport-security: {trusted-ca-file: a}\n${secured}`, /has no effect/],
    [`${secured}---\nclient-cert-auth: true`, /has no effect/],
  ] as const) {
    assert.match(rejection(withFile(file)).message, message, file);
  }
});

test("an unknown key that is empty or false asks for nothing", () => {
  for (const value of ["", '""', "false", "No", "null", "[]"]) {
    const { warnings } = config(withFile(`${secured}  ca-file: ${value}`));
    assert.match(warnings.join(), /ca-file is not a setting and is ignored/, value);
  }
});
