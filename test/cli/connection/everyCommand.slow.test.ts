// The rules for reaching a member hold for every row of the table of commands: it accepts
// --credentials, never leaves TLS, and sends neither credentials nor requests to another cluster.
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createSecureServer, type ServerHttp2Stream } from "node:http2";
import { type AddressInfo, createServer, type Server } from "node:net";
import { join } from "node:path";
import { after, test } from "node:test";
import { benchCommand } from "../../../bench/cli.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Failure } from "../../../src/admin/failure.ts";
import { commandsOf } from "../../../src/cli/catalog/commandTree.ts";
import { offlineCommands } from "../../../src/cli/catalog/offlineCommands.ts";
import { framed } from "../../../src/client/connection/grpcMessages.ts";
import { setupCommands } from "../../../src/commandLine/catalog/setupCommands.ts";
import { issueCertificate } from "../../../src/pki/issue.ts";
import { CredentialFiles } from "../../../src/setup/credentialFiles.ts";
import { serverEntry } from "../../support/paths.ts";
import { ready, SetupHost, succeeds } from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";
import { ownCtl } from "../testEnvironment.ts";

const validMs = 86_400_000;
const issuer = issueCertificate({ commonName: "CA", isCa: true, validMs });
const issue = (commonName: string, ms = validMs) => ({
  ...issueCertificate({ commonName, hosts: ["127.0.0.1"], issuer, validMs: ms }),
  ca: issuer.cert,
});

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return (server.address() as AddressInfo).port;
}

/** What has reached the two URLs below, apart from anonymous requests for the cluster's ID. */
const violations: string[] = [];
let probes = 0;
const denied = { "grpc-status": 7, "grpc-message": "etcdserver: permission denied" };

const plainServer = createServer((socket) => {
  violations.push("a connection without TLS");
  socket.destroy();
});

const otherCluster = createSecureServer(issue("other")).on(
  "stream",
  (stream: ServerHttp2Stream, headers) => {
    const path = headers[":path"] ?? "";
    const isHello = path === "/quorlet.Inspect/Hello";
    if (isHello) probes++;
    // Doctor reports on the other cluster as far as that needs no credentials.
    if (headers.token || !(isHello || path.endsWith("/Status"))) violations.push(path);
    stream.on("error", () => {}).resume();
    stream.respond({ ":status": 200 }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers(isHello ? { "grpc-status": 0 } : denied));
    stream.end(isHello ? framed(Buffer.from('{"clusterId":"2","id":"2"}')) : undefined);
  },
);

const plainUrl = `http://127.0.0.1:${await listen(plainServer)}`;
const otherUrl = `https://127.0.0.1:${await listen(otherCluster)}`;

const [port, peerPort, unusedPort] = await freePorts(3);
const url = `https://127.0.0.1:${port}`;

async function directoryWith(credentials: ReturnType<typeof issue>): Promise<CredentialFiles> {
  const files = new CredentialFiles(tempDir());
  await files.write(credentials);
  await files.chooseEndpoints(url);
  return files;
}

const server = await directoryWith(issue("server"));
const client = await directoryWith(issue("root"));
const host = new SetupHost();
after(() => host.kill());
await ready(
  host.quorlet([
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${plainUrl},${otherUrl}`,
    `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
    `--initial-advertise-peer-urls=http://127.0.0.1:${peerPort}`,
    `--cert-file=${server.file("cert")}`,
    `--key-file=${server.file("key")}`,
    `--trusted-ca-file=${server.file("ca")}`,
    "--bcrypt-cost=4",
  ]),
);

// The client sends its password also while authentication is off.
const connection = [`--credentials=${client.path}`, "--user=root:secret", "--dial-timeout=1m"];

await ownCtl({
  tool: "quorlet",
  args: ["put", "watched", "1", ...connection, "--command-timeout=1m"],
});

const folder = tempDir();
writeFileSync(join(folder, "keys.jsonl"), '{"key":"a","value":"b"}\n');
const unusedUrl = `http://127.0.0.1:${unusedPort}`;

/** For the examples that name other hosts, fixed ports or system directories, or do not end. */
const replacements: Readonly<Record<string, string>> = {
  "auth disable": "auth disable",
  "backup run": `backup run --to ${join(folder, "backup")}`,
  doctor: "doctor",
  "make-mirror": `make-mirror ${url} --dest-cacert=${client.file("ca")} --dest-cert=${client.file("cert")} --dest-key=${client.file("key")}`,
  "member add": `member add m4 --learner --peer-urls=${unusedUrl}`,
  "member update": `member update m2 --peer-urls=${unusedUrl}`,
  top: "top --count=1",
  ui: "ui",
  watch: "watch watched --rev=1 -- program",
};

const worksOnFiles = (name: string): boolean =>
  (name in offlineCommands && name !== "defrag") || /^backup (?!run)/.test(name);

for (const [name, { example }] of Object.entries(commandsOf("quorlet"))) {
  if (worksOnFiles(name)) continue;

  test(`${name} stays with the named cluster, and within TLS`, async () => {
    const words = (replacements[name] ?? example.replace(/ > .*/, ""))
      .split(" ")
      .map((word) => (/^\w+\.(db|jsonl)$/.test(word) ? join(folder, word) : word));
    const split = name.split(" ").length;
    const stop = new AbortController();

    const { stderr } = await ownCtl({
      tool: "quorlet",
      args: [...words.slice(0, split), ...connection, ...words.slice(split)],
      input: name === "txn" ? "\n\n\n" : "secret\nsecret\n",
      interrupted: stop.signal,
      onWrite: () => stop.abort(),
      onError: () => stop.abort(),
      onExecute: () => Promise.reject(new Failure("the program has failed")),
    });

    assert.doesNotMatch(stderr, /unknown flag|--credentials/);
    assert.deepEqual(violations.splice(0), []);
  });
}

test("the setup commands and benchmarks that accept --cert also accept --credentials", () => {
  for (const [name, { flags }] of Object.entries(setupCommands)) {
    assert.equal("credentials" in flags, "cert" in flags, name);
  }

  for (const command of benchCommand("").commands) {
    const flags = command.options.map(({ long }) => long);
    assert.equal(flags.includes("--credentials"), flags.includes("--cert"), command.name());
  }
});

test("the benchmark accepts --credentials", async () => {
  const args = ["bench", "put", "--total=5", "--warmup=0", "--clients=1", ...connection];
  await succeeds(host.spawn([process.execPath, serverEntry, ...args]));
  assert.deepEqual(violations.splice(0), []);
});

test("the benchmark skips and names an unreachable endpoint of --credentials", async () => {
  const { path } = await directoryWith(issue("root"));
  const unreachable = `https://127.0.0.1:${unusedPort}`;
  writeFileSync(join(path, "endpoints"), `${unreachable},${url}`);

  const args = ["bench", "put", "--total=5", "--warmup=0", "--clients=1", `--credentials=${path}`];
  const output = await succeeds(host.spawn([process.execPath, serverEntry, ...args]));

  assert.match(output, new RegExp(`unreachable endpoint\\s+${unreachable}`));
  assert.match(output, new RegExp(`Using the key prefix \\S+ on ${url}$`, "m"));
});

test("the endpoint replaces a URL of another cluster and a URL without TLS", async () => {
  const run = (line: string) =>
    ownCtl({ tool: "quorlet", args: [...line.split(" "), ...connection] });
  const before = probes;

  const { code, stdout } = await run("endpoint status --cluster");

  assert.equal(code, 0);
  assert.deepEqual(stdout.match(/http[^,]*/g), [url]);
  assert.ok(probes > before);
  assert.match((await run("doctor")).stdout, /on this host, it leads to another cluster/);
});

test("top uses a certificate that is replaced while it runs", async () => {
  const files = await directoryWith(issue("root", -60_000));
  const stop = new AbortController();
  let output = "";

  const top = ownCtl({
    tool: "quorlet",
    args: ["top", `--credentials=${files.path}`, "--interval=100ms", "--command-timeout=1s"],
    interrupted: stop.signal,
    onWrite: (text) => {
      output += text;
    },
  });
  await retryTransient(async () => assert.match(output, /expired/), "the rejection");

  const before = probes;
  await files.replace(issue("root"));
  // Only a successful request for the member list reveals the other cluster's URL.
  await retryTransient(async () => assert.ok(probes > before), "the member list");
  await retryTransient(async () => assert.match(output, / leader /), "the member's status");

  stop.abort();
  await top;
});
