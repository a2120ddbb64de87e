// Members behind nginx and HAProxy, with the configurations from the guide.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import { initialClusterFlag, MemberProcess } from "../../../bench/harness/memberProcess.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { utf8Text } from "../../../src/base/bytes.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { connect } from "../../../src/client/connect.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { fetchMembers } from "../../../src/server/peers/fetchMembers.ts";
import { PeerTls } from "../../../src/server/tls/peerTls.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { CertificateFolder, hasOpenssl } from "../../support/certificates.ts";
import { projectRoot } from "../../support/paths.ts";
import { retryTransient } from "../../support/turns.ts";

const hasProxies = ["nginx", "haproxy"].every((name) => spawnSync(name, ["-v"]).status === 0);
const skip = !(hasProxies && hasOpenssl()) && "no nginx, haproxy or openssl on the path";
const guide = readFileSync(join(projectRoot, "src/docs/guide/networks.md"), "utf8");
const timeoutMs = 30_000;

function startProxy(
  command: string,
  config: string,
  folder: CertificateFolder,
  name: string,
): Child {
  if (command === "haproxy") {
    return new Child({ command, args: ["-db", "-f", folder.write(name, config)] });
  }
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (kind) => `${kind}_temp_path .;`,
  );
  const main = `daemon off; master_process off; pid ${name}.pid; events {}`;
  const file = folder.write(name, `${main} http { access_log off; ${paths.join("")} ${config} }`);
  return new Child({ command, args: ["-e", "stderr", "-p", folder.path, "-c", file] });
}

async function ctl(endpoint: string, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await ownCtl({
    tool: "quorlet",
    args: [...args, `--endpoints=${endpoint}`, "--command-timeout=30s"],
  });
  return stdout + stderr;
}

/** Starts a member and adds a second one. Each is behind its own proxy. */
async function startPair(t: TestContext, section: string, edit = (config: string) => config) {
  const [, command = "", template = ""] =
    new RegExp(`### ${section}.*?\`{3}(\\w+)\n(.*?)\`{3}`, "s").exec(guide) ?? [];
  const isTcp = section.endsWith("TCP");
  const folder = new CertificateFolder();
  const children: Child[] = [];
  t.after(async () => {
    await Promise.all(children.map((child) => child.kill9()));
    folder[Symbol.dispose]();
  });
  const { cert, key } = folder.issue("peer");
  folder.write("peer.pem", `${readFileSync(cert)}${readFileSync(key)}`);

  const members: MemberProcess[] = [];
  const start = async (name: string, existing?: string) => {
    const [front, back, client] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const config = edit(template)
      .replace("127.0.0.1:2380", `${back}`)
      .replace("*:443", `${front}`)
      .replaceAll("/etc/quorlet", folder.path);
    children.push(startProxy(command, config, folder, `${name}.conf`));

    const url = isTcp ? `https://${front}` : `wss://${front}/mesh`;
    const member = new MemberProcess({
      name,
      dataDir: folder.file(name),
      endpoint: `${client}`,
      peerUrl: url,
      peerListenUrl: `${isTcp ? "https" : "http"}://${back}`,
    });
    members.push(member);

    if (existing) {
      assert.match(await ctl(existing, "member", "add", name, `--peer-urls=${url}`), /added/);
    }
    const child = member.launch([
      ...member.serverFlags,
      initialClusterFlag(members),
      `--initial-cluster-state=${existing ? "existing" : "new"}`,
      ...[`--peer-cert-file=${cert}`, `--peer-key-file=${key}`],
      `--peer-trusted-ca-file=${folder.ca.cert}`,
      `--peer-skip-client-san-verification=${isTcp}`,
    ]);
    children.push(child);
    return { child, endpoint: `http://${client}`, url, ca: folder.ca.cert };
  };

  const first = await start("m1");
  await first.child.line({ pattern: /^ready /, timeoutMs });
  return [first, await start("m2", first.endpoint)] as const;
}

for (const section of ["nginx, HTTP", "HAProxy, HTTP", "HAProxy, TCP"]) {
  test(`${section}: a member joins and replicates, and a certificate is required`, {
    skip,
  }, async (t) => {
    const [first, second] = await startPair(t, section);
    await second.child.line({ pattern: /^ready /, timeoutMs });

    const value = "v".repeat(1_200_000);
    assert.equal(await ctl(second.endpoint, "put", "key", value), "OK\n");
    assert.ok((await ctl(first.endpoint, "get", "key")).includes(value));

    assert.match(
      await ctl(first.endpoint, "doctor"),
      /direct [\s\S]*peer certificate of m1 expires in 2.0 days/,
    );

    const anonymous = new PeerTls({ trustedCaFile: first.ca }, silentLog);
    await assert.rejects(
      fetchMembers(first.url, anonymous),
      /with 40[03]|certificate required|hang up|ECONNRESET|EPIPE/,
    );
  });
}

test("no call fails when nginx's grpc_pass retires the typed client's connections", {
  skip,
}, async (t) => {
  await using cluster = await Cluster.start({ members: 1 });
  using folder = new CertificateFolder();
  const front = `127.0.0.1:${await freePorts(1)}`;
  const location = `location / { grpc_pass ${cluster.endpoints}; }`;
  const config = `server { listen ${front} http2; keepalive_requests 100; ${location} }`;
  const nginx = startProxy("nginx", config, folder, "nginx.conf");
  t.after(() => nginx.kill9());

  await using client = connect(front);
  await retryTransient(() => client.get("key"), "nginx listens", timeoutMs);
  await using lease = await client.lease({ ttl: 60 });
  const watch = client.watch({ prefix: "key/" });
  await watch.ready();

  const keys = Array.from({ length: 600 }, (_, i) => `key/${i}`);
  await Promise.all(keys.map((key) => client.put(key, "", { lease: lease.id })));

  const written: string[] = [];
  for await (const { pair } of watch) {
    written.push(utf8Text(pair.key));
    if (written.length === keys.length) break;
  }
  assert.deepEqual(written.toSorted(), keys.toSorted());
  const { pairs } = await client.getAll({ prefix: "key/" });
  assert.deepEqual(new Set(pairs.map(({ version }) => version)), new Set([1]));
});

test("both ends log that a proxy drops the upgrade", { skip }, async (t) => {
  const [{ child }] = await startPair(t, "nginx, HTTP", (config) =>
    config.replace(/proxy_set_header.*/g, ""),
  );

  for (const message of ["could not connect to a peer", "refused a peer connection"]) {
    await child.line({
      pattern: new RegExp(`a proxy dropped the WebSocket.*${message}`),
      timeoutMs,
    });
  }
});
