// How people start etcd: command lines, variables and files as compose files, manifests and
// packages of public projects have them, written anew. Each starts Quorlet as it is, and a put is
// served.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../../support/certificates.ts";
import { etcdctl, findEtcdctls, noEtcdctlReason } from "../../support/clients/etcdctl.ts";
import { noDevFull } from "../../support/needs.ts";
import { serverEntry } from "../../support/paths.ts";

const startTimeoutMs = 60_000;
const binary = findEtcdctls().at(0);

/** In all texts: ports CLIENT, PEER, METRICS, MORE; a folder DIR; files in PEM: CA, CERT, KEY. */
interface Start {
  readonly args?: string;
  readonly environment?: Readonly<Record<string, string>>;
  /** DIR/etcd.yml */
  readonly file?: string;
  readonly isTls?: boolean;
  /** Besides the put. `get` gives the status and the body of a page. */
  readonly check?: (place: Place) => Promise<void> | void;
  /** When it has ended. */
  readonly checkEnd?: (place: Place) => void;
}

interface Place {
  readonly fill: (text: string) => string;
  readonly get: (url: string, init?: RequestInit) => Promise<string>;
}

const starts: Readonly<Record<string, Start>> = {
  "a vector database's compose file": {
    args: "-advertise-client-urls=http://127.0.0.1:CLIENT -listen-client-urls http://0.0.0.0:CLIENT --data-dir DIR/etcd --listen-peer-urls http://127.0.0.1:PEER --initial-advertise-peer-urls http://127.0.0.1:PEER",
    environment: {
      ETCD_AUTO_COMPACTION_MODE: "revision",
      ETCD_AUTO_COMPACTION_RETENTION: "1000",
      ETCD_QUOTA_BACKEND_BYTES: "4294967296",
      ETCD_SNAPSHOT_COUNT: "50000",
    },
  },
  "a gateway's compose file, by variables alone": {
    environment: {
      ALLOW_NONE_AUTHENTICATION: "yes",
      ETCD_DATA_DIR: "DIR/etcd_data",
      ETCD_ENABLE_V2: "true",
      ETCD_ADVERTISE_CLIENT_URLS: "http://127.0.0.1:CLIENT",
      ETCD_LISTEN_CLIENT_URLS: "http://0.0.0.0:CLIENT",
      ETCD_LISTEN_PEER_URLS: "http://127.0.0.1:PEER",
      ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://127.0.0.1:PEER",
    },
  },
  "a database's guardian, with its log in a file": {
    args: "--name db1 --initial-advertise-peer-urls http://127.0.0.1:PEER",
    environment: {
      ETCD_DATA_DIR: "DIR/db1",
      ETCD_WAL_DIR: "DIR/wal",
      ETCD_LISTEN_PEER_URLS: "http://0.0.0.0:PEER",
      ETCD_LISTEN_CLIENT_URLS: "http://0.0.0.0:CLIENT",
      ETCD_ADVERTISE_CLIENT_URLS: "http://127.0.0.1:CLIENT",
      ETCD_INITIAL_CLUSTER: "db1=http://127.0.0.1:PEER",
      ETCD_INITIAL_CLUSTER_STATE: "new",
      ETCD_INITIAL_CLUSTER_TOKEN: "guardian",
      ETCD_UNSUPPORTED_ARCH: "arm64",
      ETCD_LOG_OUTPUTS: "DIR/etcd.log",
      ETCD_HEARTBEAT_INTERVAL: "200",
      ETCD_ELECTION_TIMEOUT: "2000",
    },
    checkEnd: ({ fill }) =>
      assert.match(readFileSync(fill("DIR/etcd.log"), "utf8"), /leader changed/),
  },
  "the static pod of a control plane": {
    args: "--advertise-client-urls=https://127.0.0.1:CLIENT --cert-file=CERT --client-cert-auth=true --data-dir=DIR/etcd --experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s --initial-advertise-peer-urls=https://127.0.0.1:PEER --initial-cluster=node-1=https://127.0.0.1:PEER --key-file=KEY --listen-client-urls=https://127.0.0.1:CLIENT --listen-metrics-urls=http://127.0.0.1:METRICS --listen-peer-urls=https://127.0.0.1:PEER --name=node-1 --peer-cert-file=CERT --peer-client-cert-auth=true --peer-key-file=KEY --peer-trusted-ca-file=CA --snapshot-count=10000 --trusted-ca-file=CA",
    isTls: true,
    check: async ({ get }) => {
      assert.match(await get("http://127.0.0.1:METRICS/readyz"), /^200 ok/);
      assert.match(await get("http://127.0.0.1:METRICS/health?serializable=true"), /^200 /);
    },
  },
  "a platform's control plane, with a unix socket": {
    args: "--logger=zap --log-level=info --experimental-initial-corrupt-check=true --snapshot-count=10000 --initial-advertise-peer-urls=https://127.0.0.1:PEER --cert-file=CERT --key-file=KEY --trusted-ca-file=CA --client-cert-auth=true --peer-cert-file=CERT --peer-key-file=KEY --peer-trusted-ca-file=CA --peer-client-cert-auth=true --advertise-client-urls=https://127.0.0.1:CLIENT --listen-client-urls=https://0.0.0.0:CLIENT,unixs://DIR/127.0.0.1:0 --listen-peer-urls=https://0.0.0.0:PEER --metrics=extensive --listen-metrics-urls=https://0.0.0.0:METRICS",
    environment: {
      ETCD_NAME: "master-0",
      ETCD_INITIAL_CLUSTER: "master-0=https://127.0.0.1:PEER",
      ETCD_DATA_DIR: "DIR/etcd",
      ETCD_CIPHER_SUITES:
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
      ETCD_EXPERIMENTAL_MAX_LEARNERS: "3",
      ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION: "200ms",
      ETCD_QUOTA_BACKEND_BYTES: "8589934592",
      ETCD_SOCKET_REUSE_ADDRESS: "true",
    },
    isTls: true,
    check: ({ fill }) => assert.ok(existsSync(fill("DIR/127.0.0.1:0"))),
  },
  "an installer's file of variables": {
    environment: {
      ETCD_DATA_DIR: "DIR/etcd",
      ETCD_ADVERTISE_CLIENT_URLS: "https://127.0.0.1:CLIENT",
      ETCD_INITIAL_ADVERTISE_PEER_URLS: "https://127.0.0.1:PEER",
      ETCD_INITIAL_CLUSTER_STATE: "new",
      ETCD_METRICS: "basic",
      ETCD_LISTEN_CLIENT_URLS: "https://127.0.0.1:CLIENT",
      ETCD_ELECTION_TIMEOUT: "5000",
      ETCD_HEARTBEAT_INTERVAL: "250",
      ETCD_INITIAL_CLUSTER_TOKEN: "k8s_etcd",
      ETCD_LISTEN_PEER_URLS: "https://127.0.0.1:PEER",
      ETCD_NAME: "etcd1",
      ETCD_PROXY: "off",
      ETCD_INITIAL_CLUSTER: "etcd1=https://127.0.0.1:PEER",
      ETCD_AUTO_COMPACTION_RETENTION: "8",
      ETCD_SNAPSHOT_COUNT: "100000",
      ETCD_QUOTA_BACKEND_BYTES: "2147483648",
      ETCD_MAX_REQUEST_BYTES: "1572864",
      ETCD_LOG_LEVEL: "info",
      ETCD_MAX_SNAPSHOTS: "5",
      ETCD_MAX_WALS: "5",
      ETCD_TRUSTED_CA_FILE: "CA",
      ETCD_CERT_FILE: "CERT",
      ETCD_KEY_FILE: "KEY",
      ETCD_CLIENT_CERT_AUTH: "true",
      ETCD_PEER_TRUSTED_CA_FILE: "CA",
      ETCD_PEER_CERT_FILE: "CERT",
      ETCD_PEER_KEY_FILE: "KEY",
      ETCD_PEER_CLIENT_CERT_AUTH: "True",
      ETCDCTL_ENDPOINTS: "https://127.0.0.1:CLIENT",
    },
    isTls: true,
  },
  "a small distribution's file": {
    args: "--config-file=DIR/etcd.yml",
    file: `
name: node-1-5f1c
data-dir: DIR/etcd
advertise-client-urls: https://127.0.0.1:CLIENT
client-transport-security:
  cert-file: CERT
  client-cert-auth: true
  key-file: KEY
  trusted-ca-file: CA
election-timeout: 5000
heartbeat-interval: 500
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
initial-advertise-peer-urls: https://127.0.0.1:PEER
initial-cluster: node-1-5f1c=https://127.0.0.1:PEER
initial-cluster-state: new
listen-client-http-urls: https://127.0.0.1:MORE
listen-client-urls: https://127.0.0.1:CLIENT
listen-metrics-urls: http://127.0.0.1:METRICS
listen-peer-urls: https://127.0.0.1:PEER
log-outputs:
- stderr
logger: zap
peer-transport-security:
  cert-file: CERT
  client-cert-auth: true
  key-file: KEY
  trusted-ca-file: CA
snapshot-count: 10000
`,
    isTls: true,
  },
  "etcd's sample file": {
    args: "--config-file=DIR/etcd.yml",
    file: `
name: 'default'
data-dir: DIR/etcd
wal-dir:
snapshot-count: 10000
heartbeat-interval: 100
election-timeout: 1000
quota-backend-bytes: 0
listen-peer-urls: http://localhost:PEER
listen-client-urls: http://localhost:CLIENT
max-snapshots: 5
max-wals: 5
cors:
initial-advertise-peer-urls: http://localhost:PEER
advertise-client-urls: http://localhost:CLIENT
discovery:
discovery-fallback: 'proxy'
discovery-srv:
initial-cluster:
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
strict-reconfig-check: false
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
client-transport-security:
  cert-file:
  client-cert-auth: false
  auto-tls: false
peer-transport-security:
  key-file:
  client-cert-auth: false
  allowed-cn:
self-signed-cert-validity: 1
log-level: debug
logger: zap
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: "1"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
listen-curve-preferences: [
  X25519MLKEM768,
  CurveP256
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'
`,
  },
  "a chart that hands over certificates for plain addresses": {
    args: "--data-dir=DIR/etcd --cert-file=CERT --key-file=KEY --client-cert-auth=false --listen-client-urls=http://127.0.0.1:CLIENT --advertise-client-urls=http://127.0.0.1:CLIENT --listen-peer-urls=http://127.0.0.1:PEER --initial-advertise-peer-urls=http://127.0.0.1:PEER",
  },
  "a network's control plane, without JSON": {
    args: "--data-dir=DIR/etcd --name=mesh --client-cert-auth --trusted-ca-file=CA --cert-file=CERT --key-file=KEY --listen-client-urls=https://127.0.0.1:CLIENT --advertise-client-urls=https://127.0.0.1:CLIENT --initial-cluster-token=mesh --auto-compaction-retention=1 --enable-grpc-gateway=false --listen-metrics-urls=http://127.0.0.1:METRICS --listen-client-http-urls=http://127.0.0.1:MORE --listen-peer-urls=http://127.0.0.1:PEER --initial-advertise-peer-urls=http://127.0.0.1:PEER",
    isTls: true,
    check: async ({ get }) => {
      const range = { method: "POST", body: '{"key":"Zm9v"}' };
      assert.match(
        await get("http://127.0.0.1:MORE/v3/kv/range", range),
        /^404 404 page not found/,
      );
      assert.match(await get("http://127.0.0.1:MORE/version"), /^200 \{"etcdserver"/);
    },
  },
  "an older cluster's script": {
    args: "--name old --debug --log-package-levels etcdmain=DEBUG,etcdserver=DEBUG --logger=capnslog --data-dir DIR/old --max-request-bytes 10485760 --quota-backend-bytes 8589934592 --auto-compaction-retention 1 --grpc-keepalive-timeout=0 --grpc-keepalive-interval=0 --initial-advertise-peer-urls http://127.0.0.1:PEER --listen-peer-urls http://127.0.0.1:PEER --listen-client-urls http://127.0.0.1:CLIENT,http://127.0.0.1:MORE --advertise-client-urls http://127.0.0.1:CLIENT --initial-cluster-state new",
  },
  "a package's defaults, with a log that has no room": {
    args: "--log-outputs=stdout,/dev/full,DIR/pipe --log-level=debug",
    environment: {
      ETCD_NAME: "host",
      ETCD_DATA_DIR: "DIR/default",
      ETCD_LISTEN_PEER_URLS: "http://127.0.0.1:PEER",
      ETCD_LISTEN_CLIENT_URLS: "http://127.0.0.1:CLIENT",
      ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://127.0.0.1:PEER",
      ETCD_INITIAL_CLUSTER: "host=http://127.0.0.1:PEER",
      ETCD_ADVERTISE_CLIENT_URLS: "http://127.0.0.1:CLIENT",
      DAEMON_ARGS: "",
    },
  },
};

const certificates: { folder?: CertificateFolder } = {};
before(() => {
  if (hasOpenssl()) certificates.folder = new CertificateFolder();
});
after(() => certificates.folder?.[Symbol.dispose]());

for (const [name, start] of Object.entries(starts)) {
  test(`${name} starts Quorlet`, async (t) => {
    if (binary === undefined) return t.skip(noEtcdctlReason);
    if (noDevFull && start.args?.includes("/dev/full")) return t.skip(noDevFull);
    if (start.isTls === true && certificates.folder === undefined) return t.skip(noOpensslReason);

    const folder = tempDir();
    const own = start.isTls === true ? certificates.folder?.issue("own") : undefined;
    const ports = await freePorts(4);
    const words: Readonly<Record<string, string>> = {
      ...Object.fromEntries(
        ["CLIENT", "PEER", "METRICS", "MORE"].map((w, i) => [w, `${ports[i]}`]),
      ),
      DIR: folder,
      CA: certificates.folder?.ca.cert ?? "",
      CERT: own?.cert ?? "",
      KEY: own?.key ?? "",
    };
    const fill = (text: string): string =>
      text.replaceAll(
        /\b(CLIENT|PEER|METRICS|MORE|DIR|CA|CERT|KEY)\b/g,
        (word) => words[word] ?? "",
      );

    const { args = "", environment = {}, file, check, checkEnd } = start;
    if (file !== undefined) writeFileSync(join(folder, "etcd.yml"), fill(file));
    if (args.includes("DIR/pipe")) execFileSync("mkfifo", [join(folder, "pipe")]);
    mkdirSync(join(folder, "wal"));

    const variables = Object.entries(environment).map(([key, text]) => [key, fill(text)]);
    const flags = args === "" ? [] : fill(args).split(" ");
    const child = new Child({
      command: process.execPath,
      args: [serverEntry, ...flags],
      env: Object.fromEntries(variables),
    });
    t.after(() => child.kill9());
    await child.line({ pattern: /^ready /, timeoutMs: startTimeoutMs });

    const trust = own ? ["--cacert", words.CA ?? "", "--cert", own.cert, "--key", own.key] : [];
    const endpoints = [fill(`${own ? "https" : "http"}://127.0.0.1:CLIENT`)];
    const response = await etcdctl({ binary, endpoints, args: [...trust, "put", "k", "v"] });
    assert.equal(response.stdout, "OK\n", `${response.stderr}\n${child.output}`);

    const get = async (url: string, init?: RequestInit): Promise<string> => {
      const response = await fetch(fill(url), init);
      return `${response.status} ${await response.text()}`;
    };
    await check?.({ fill, get });

    await child.stop();
    assert.equal(child.ending, "ended with 0", child.output);
    checkEnd?.({ fill, get });
  });
}
