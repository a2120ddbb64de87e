// `quorlet` in place of `etcd`: the command lines of a usual compose file, as three processes on
// three addresses of this host, with TLS for clients, driven by the stock etcdctl.

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../../support/certificates.ts";
import { etcdctl, findEtcdctls, noEtcdctlReason } from "../../support/clients/etcdctl.ts";
import { noLoopbackReason } from "../../support/needs.ts";
import { serverEntry } from "../../support/paths.ts";

const startTimeoutMs = 60_000;
const names = ["n1", "n2", "n3"];
const binary = findEtcdctls().at(0);

/** What a compose file says for one member, but for the name of the program. */
function composeArgs(name: string, ports: readonly number[], dataDir: string): readonly string[] {
  const host = (i: number): string => `127.0.0.${i + 2}`;
  const i = names.indexOf(name);
  const client = ports[0] ?? 0;
  const peer = ports[1] ?? 0;
  return [
    "--name",
    name,
    "--data-dir",
    dataDir,
    "--advertise-client-urls",
    `http://${host(i)}:${client}`,
    "--listen-client-urls",
    `http://${host(i)}:${client}`,
    "--initial-advertise-peer-urls",
    `http://${host(i)}:${peer}`,
    "--listen-peer-urls",
    `http://${host(i)}:${peer}`,
    "--initial-cluster-token",
    "compose",
    "--initial-cluster-state",
    "new",
    "--initial-cluster",
    names.map((each, at) => `${each}=http://${host(at)}:${peer}`).join(","),
  ];
}

test("an etcd compose file works with only the binary name changed", {
  skip: binary === undefined ? noEtcdctlReason : await noLoopbackReason(),
}, async () => {
  assert.ok(binary);
  const folder = tempDir();
  const ports = await freePorts(2);
  const children = names.map((name, i) => {
    const args = composeArgs(name, ports, join(folder, name));
    // One dash does as well.
    const written = i === 2 ? args.map((arg) => arg.replace(/^--/, "-")) : args;
    return new Child({ command: process.execPath, args: [serverEntry, ...written] });
  });

  try {
    const ready = { pattern: /^ready /, timeoutMs: startTimeoutMs };
    await Promise.all(children.map((child) => child.line(ready)));
    const endpoints = [2, 3, 4].map((i) => `127.0.0.${i}:${ports[0]}`);
    const run = (args: readonly string[], at = endpoints) =>
      etcdctl({ binary, endpoints: at, args });

    assert.equal((await run(["put", "a", "b"], endpoints.slice(0, 1))).stdout, "OK\n");
    assert.equal((await run(["get", "a"], endpoints.slice(2))).stdout, "a\nb\n");

    const list = (await run(["member", "list"])).stdout;
    for (const [i, name] of names.entries()) {
      assert.match(list, new RegExp(`started, ${name}, http://127.0.0.${i + 2}:${ports[1]}`));
    }

    const health = await run(["endpoint", "health"]);
    assert.equal(health.code, 0, health.stdout + health.stderr);
  } finally {
    await Promise.all(children.map((child) => child.kill9()));
    rmSync(folder, { recursive: true, force: true });
  }
});

test("environment variables alone configure a member with TLS and client certificates", {
  skip: (binary === undefined && noEtcdctlReason) || (!hasOpenssl() && noOpensslReason),
}, async () => {
  assert.ok(binary);
  const folder = tempDir();
  using files = new CertificateFolder();
  const own = files.issue("localhost");
  const guest = files.issue("guest");
  const [client = 0, peer = 0, plain = 0] = await freePorts(3);
  const child = new Child({
    command: process.execPath,
    args: [serverEntry],
    env: {
      ETCD_DATA_DIR: join(folder, "data"),
      ETCD_LISTEN_CLIENT_URLS: `https://127.0.0.1:${client},http://127.0.0.1:${plain}`,
      ETCD_ADVERTISE_CLIENT_URLS: `https://127.0.0.1:${client}`,
      ETCD_LISTEN_PEER_URLS: `http://127.0.0.1:${peer}`,
      ETCD_INITIAL_ADVERTISE_PEER_URLS: `http://127.0.0.1:${peer}`,
      ETCD_CERT_FILE: own.cert,
      ETCD_KEY_FILE: own.key,
      ETCD_TRUSTED_CA_FILE: files.ca.cert,
      ETCD_CLIENT_CERT_AUTH: "true",
    },
  });

  try {
    await child.line({ pattern: /^ready /, timeoutMs: startTimeoutMs });
    const secure = [`https://127.0.0.1:${client}`];
    const trust = ["--cacert", files.ca.cert];
    const timeouts = ["--dial-timeout", "2s", "--command-timeout", "2s"];
    const shown = ["--cert", guest.cert, "--key", guest.key];
    const run = (args: readonly string[], endpoints: readonly string[]) =>
      etcdctl({ binary, endpoints, args });

    assert.equal((await run([...trust, ...shown, "put", "k", "v"], secure)).stdout, "OK\n");
    assert.notEqual(
      (await run([...trust, ...timeouts, "put", "k", "w"], secure)).code,
      0,
      "no certificate",
    );

    const open = await run(["get", "k"], [`127.0.0.1:${plain}`]);
    assert.equal(open.stdout, "k\nv\n", "the plain address beside it, as in etcd");
  } finally {
    await child.kill9();
    rmSync(folder, { recursive: true, force: true });
  }
});

test("a configuration error prints one line and exits with etcd's code", async () => {
  const url = "https://127.0.0.1:0";
  const secure = ["--listen-client-urls", url, "--advertise-client-urls", url];
  const rows: readonly { args: readonly string[]; line: RegExp; code: number }[] = [
    {
      args: ["--nmae", "x"],
      line: /^quorlet: flag provided but not defined: --nmae; did you mean --name\?$/,
      code: 2,
    },
    {
      args: ["serve", ...secure, "--cert-file", "/nowhere"],
      line: /^quorlet: --cert-file and --key-file must be set together/,
      code: 1,
    },
    {
      args: ["serve", "--config-file", "/nowhere"],
      line: /^quorlet: \/nowhere: no such file/,
      code: 1,
    },
  ];

  for (const { args, line, code } of rows) {
    const child = new Child({ command: process.execPath, args: [serverEntry, ...args] });
    assert.equal(await child.ended({ timeoutMs: startTimeoutMs }), `ended with ${code}`);
    assert.match(child.output, line);
    assert.equal(child.output.split("\n").length, 1, child.output);
  }
});

test("the version is printed in etcd's format", async () => {
  const child = new Child({ command: process.execPath, args: [serverEntry, "--version"] });
  await child.line({ pattern: /^quorlet Version: \d+\.\d+\.\d+$/, timeoutMs: startTimeoutMs });
  await child.line({ pattern: /^etcd Version: 3\.7\.\d+$/, timeoutMs: startTimeoutMs });
  assert.equal(await child.ended({ timeoutMs: startTimeoutMs }), "ended with 0");
});
