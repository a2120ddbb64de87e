// How the CLI connects (endpoints, variables, certificates, DNS), and its connection errors.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { readdirSync, readFileSync, statSync } from "node:fs";
import {
  createServer as createHttp2Server,
  createSecureServer,
  type ServerHttp2Stream,
} from "node:http2";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { after, type TestContext, test } from "node:test";
import type { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { callMethod } from "../../../src/admin/connection/callMethod.ts";
import { ClusterConnection } from "../../../src/admin/connection/clusterConnection.ts";
import { discoverEndpoints } from "../../../src/cli/connection/srvEndpoints.ts";
import { framed } from "../../../src/client/connection/grpcMessages.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../../support/certificates.ts";
import { noProc } from "../../support/needs.ts";
import { serveMember } from "../../support/servers/servedMember.ts";
import { Server } from "../../support/servers/server.ts";
import { retryTransient } from "../../support/turns.ts";
import { ownCtl } from "../testEnvironment.ts";

const started: { server?: Promise<ProcessCluster> } = {};

after(async () => {
  await (await started.server)?.stop();
});

async function endpoints(): Promise<string> {
  started.server ??= Server.start({ members: 1 });
  return (await started.server).endpoints.join();
}

test("an unreachable endpoint gives etcdctl's error or the reason", async () => {
  const closing = createServer((socket) => socket.destroy());
  closing.listen(0, "127.0.0.1");
  await once(closing, "listening");
  const endpoint = `127.0.0.1:${(closing.address() as AddressInfo).port}`;
  const args = ["get", "a", "--endpoints", endpoint, "--command-timeout=300ms"];

  try {
    const known = await ownCtl({ args });
    assert.equal(known.code, 1);
    assert.equal(known.stderr, "Error: context deadline exceeded\n");

    await retryTransient(async () => {
      const own = await ownCtl({ tool: "quorlet", args });
      assert.equal(own.code, 1);
      assert.match(own.stderr, /^Error: no response from 127\.0\.0\.1:\d+ within 300ms: \w.+\n$/);
    }, "the connection fails before the timeout");

    assert.equal((await ownCtl({ args: [...args, "--user=a:b"] })).code, 2);
    const both = `${endpoint},${await endpoints()}`;
    assert.equal((await ownCtl({ args: ["put", "a", "1", "--endpoints", both] })).stdout, "OK\n");
  } finally {
    closing.close();
  }
});

test("a proxy's rejection ends a command, unless a member has responded before", async (t) => {
  let statuses: number[] = [];
  const respond = (stream: ServerHttp2Stream, request: Buffer): void => {
    // The client's own requests, such as health checks, can arrive at any point of the sequence.
    const status = request.includes("wanted") ? (statuses.shift() ?? 403) : 403;
    if (stream.destroyed) return;
    if (status !== 200) {
      stream.respond({ ":status": status }, { endStream: true });
      return;
    }

    // The member is unavailable until the last response.
    const trailers = { "grpc-status": statuses.length > 0 ? 14 : 0, "grpc-message": "busy" };
    stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers(trailers));
    stream.end(framed(new Uint8Array()));
  };
  const proxy = createHttp2Server().on("stream", (stream: ServerHttp2Stream) => {
    stream.on("error", () => {});
    stream.once("data", (request: Buffer) => respond(stream, request)).resume();
  });
  t.after(() => void proxy.close());
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const flags = [`--endpoints=127.0.0.1:${(proxy.address() as AddressInfo).port}`];

  for (const command of ["get k", "watch k", "lock k", "elect -l k", "lease keep-alive 1"]) {
    const { code, stderr } = await ownCtl({ args: [...command.split(" "), ...flags] });
    assert.match(stderr, /received HTTP status 403/, command);
    assert.notEqual(code, 0, command);
  }

  statuses = [503, 200, 404, 403, 200];
  const { stderr } = await ownCtl({ args: ["get", "wanted", "--command-timeout=1m", ...flags] });
  assert.deepEqual({ stderr, unusedStatuses: statuses }, { stderr: "", unusedStatuses: [] });
});

/** A server that completes the HTTP/2 handshake, if `greets`, and never responds to a request. */
async function hungEndpoint(t: TestContext, { greets }: { greets: boolean }): Promise<string> {
  const emptySettings = Buffer.from("000000040000000000", "hex");
  const server = createServer((socket) =>
    socket
      .on("error", () => {})
      .resume()
      .write(greets ? emptySettings : ""),
  );
  t.after(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("reads and watches fail over from a member that stops responding", async (t) => {
  await ownCtl({ args: ["put", "hung", "1", "--endpoints", await endpoints()] });
  const flags = [
    `--endpoints=${await hungEndpoint(t, { greets: true })},${await endpoints()}`,
    "--keepalive-time=500ms",
    "--command-timeout=1m",
  ];

  assert.equal((await ownCtl({ args: ["get", "hung", ...flags] })).stdout, "hung\n1\n");
  const watched = await ownCtl({ args: ["watch", "hung", "--rev=1", ...flags, "--", "false"] });
  assert.equal(watched.stdout, "PUT\nhung\n1\n");
});

test("commands honour an explicit timeout, and a failed snapshot leaves no file", async (t) => {
  const folder = tempDir();
  for (const greets of [false, true]) {
    const endpoint = await hungEndpoint(t, { greets });
    const environment = { ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_COMMAND_TIMEOUT: "50ms" };

    const lines = [
      `snapshot save ${folder}/s.db`,
      "get a --stream",
      "lease keep-alive 1 --once",
      "check perf",
      "check datascale",
      "revert --prefix=a --to-revision=1",
      "lock a",
      "elect a b",
      "defrag",
      "endpoint status",
      "put a b --user=a:b",
    ];
    if (!greets) {
      lines.push("watch a", "elect a -l", "lease keep-alive 1", `make-mirror ${endpoint}`);
    }

    for (const line of lines) {
      const { stderr } = await ownCtl({ args: line.split(" "), environment });
      assert.match(stderr, /context deadline exceeded/, line);
    }
  }

  assert.deepEqual(readdirSync(folder), []);
});

/**
 * At the default cost, a busy machine can hash for longer than a timeout or the rest of a lease.
 */
const fastLogins = ["--bcrypt-cost=4"];

test("concurrent calls wait for the login, and streams log in again", async (t) => {
  await using server = await serveMember(fastLogins);
  for (const line of ["user add root:secret", "user grant-role root root", "auth enable"]) {
    const args = [...line.split(" "), "--endpoints", server.endpoints.join()];
    assert.equal((await ownCtl({ args })).code, 0);
  }

  const cluster = new ClusterConnection({
    endpoints: server.endpoints,
    isSecure: false,
    tls: {},
    idleTimeoutMs: 60_000,
    credentials: { user: "root", password: "secret" },
    token: "",
    dialTimeoutMs: 60_000,
    commandTimeoutMs: 60_000,
    hasDetailedErrors: true,
  });
  t.after(() => cluster.close());

  const users = () => cluster.call("/etcdserverpb.Auth/UserList", new Uint8Array());
  for (const response of await Promise.all([users(), users()])) {
    assert.ok(Buffer.from(response).includes("root"));
  }

  // Setting the password invalidates the token.
  await callMethod(cluster, "/etcdserverpb.Auth/UserChangePassword", {
    name: "root",
    password: "secret",
  });
  let parts = 0;
  for await (const _ of cluster.download("/etcdserverpb.Maintenance/Snapshot", new Uint8Array())) {
    parts++;
  }
  assert.ok(parts > 0);
});

test("lease keep-alive outlives its token and ends when the lease is revoked", async () => {
  await using server = await serveMember(fastLogins);
  const environment = {
    ETCDCTL_ENDPOINTS: server.endpoints.join(),
    ETCDCTL_USER: "root:secret",
    ETCDCTL_DIAL_TIMEOUT: "1m",
    ETCDCTL_COMMAND_TIMEOUT: "1m",
  };
  const ctl = (line: string, input = "") => ownCtl({ args: line.split(" "), input, environment });
  for (const line of ["user add root:secret", "auth enable"]) {
    assert.equal((await ctl(line)).code, 0);
  }

  const [, id = ""] = (await ctl("lease grant 9")).stdout.split(" ");
  const output = new EventEmitter();
  const kept = ownCtl({
    args: ["lease", "keep-alive", id],
    environment,
    onWrite: () => output.emit("line"),
  });
  await once(output, "line");

  assert.equal((await ctl("user passwd root --interactive=false", "secret\n")).code, 0);
  await Promise.race([once(output, "line"), kept]);

  assert.equal((await ctl(`lease revoke ${id}`)).code, 0);
  assert.match(
    (await kept).stdout,
    /^(.* keepalived with TTL\(9\)\n){2,}.* expired or revoked\.\n$/,
  );
});

test("environment variables set flags, and only etcdctl rejects a flag that is also set by a variable", async () => {
  const environment = { ETCDCTL_ENDPOINTS: await endpoints(), ETCDCTL_WRITE_OUT: "json" };
  const args = ["put", "b", "2"];

  assert.match((await ownCtl({ args, environment })).stdout, /^\{"header"/);

  const beside = [...args, "--write-out=simple"];
  const rejected = await ownCtl({ args: beside, environment });
  assert.equal(rejected.code, 1);
  assert.match(rejected.stderr, /conflicting environment variable "ETCDCTL_WRITE_OUT"/);
  assert.equal((await ownCtl({ tool: "quorlet", args: beside, environment })).stdout, "OK\n");

  const wrong = { ...environment, ETCDCTL_HEX: "perhaps" };
  assert.match((await ownCtl({ tool: "quorlet", args, environment: wrong })).stderr, /ETCDCTL_HEX/);
  assert.equal((await ownCtl({ args, environment: wrong })).code, 0);
});

test("lock fails if it loses the lock, even if its command then succeeds", async () => {
  const flags = ["--endpoints", await endpoints(), "--command-timeout=60s"];
  const args = [...flags, "lock", "--ttl=600", "job", "backup"];
  assert.equal((await ownCtl({ args, onExecute: async () => {} })).stderr, "");

  const { code, stderr } = await ownCtl({
    args,
    onExecute: async (_command, { ETCD_LOCK_KEY: key = "" }, stop) => {
      await Promise.all([
        once(stop ?? assert.fail(), "abort"),
        ownCtl({ args: [...flags, "del", key] }),
      ]);
    },
  });
  assert.equal(code, 1);
  assert.equal(stderr, 'Error: the lock was lost before "backup" had finished\n');
});

test("lock stops a script and its current command if it loses the lock, and waits for them", {
  skip: noProc,
}, async () => {
  const flags = ["--endpoints", await endpoints(), "--command-timeout=60s"];
  const started = join(tempDir(), "started");
  // The shell runs its trap only after its current command has ended.
  const script = `trap "echo stopped; exit 0" TERM; sh -c 'touch "$0"; exec sleep 600' "$0"`;
  const args = [...flags, "lock", "--ttl=600", "script", "--", "sh", "-c", script, started];
  const running = ownCtl({ args });

  await retryTransient(() => statSync(started), "the script runs");
  await ownCtl({ args: [...flags, "del", "--prefix", "script/"] });

  const { code, stdout } = await running;
  assert.equal(code, 1);
  assert.match(stdout, /stopped/);
});

test("misspelled flags and commands get suggestions", async () => {
  const flag = await ownCtl({ tool: "quorlet", args: ["get", "a", "--prefx"] });
  assert.match(flag.stderr, /unknown flag: --prefx; did you mean --prefix\?/);

  const subcommand = await ownCtl({ tool: "quorlet", args: ["wach", "a"] });
  assert.match(subcommand.stderr, /Did you mean this\?\n\twatch\n/);

  const inner = await ownCtl({ tool: "quorlet", args: ["lease", "grnt"] });
  assert.match(inner.stderr, /unknown command "grnt" for "quorlet lease"\n\nDid you .*\n\tgrant\n/);

  const program = await ownCtl({ tool: "quorlet", args: ["lock", "l", "sh", "-c", "true"] });
  assert.match(program.stderr, /'c' in -c; write -- before a command/);

  const help = await ownCtl({ tool: "quorlet", args: ["help", "lock"] });
  assert.match(help.stdout, /Example:\n {2}quorlet lock /);
});

test("client and server verify each other's certificates", {
  skip: !hasOpenssl() && noOpensslReason,
}, async () => {
  using certificates = new CertificateFolder();
  const server = certificates.issue("server");
  const client = certificates.issue("client");
  const secure = createSecureServer({
    cert: readFileSync(server.cert),
    key: readFileSync(server.key),
    ca: readFileSync(certificates.ca.cert),
    requestCert: true,
    rejectUnauthorized: true,
  });
  secure.on("sessionError", () => undefined);
  secure.on("stream", (stream: ServerHttp2Stream) => {
    stream.respond(
      { ":status": 200, "content-type": "application/grpc" },
      { waitForTrailers: true },
    );
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    stream.end(framed(new Uint8Array()));
  });
  secure.listen(0, "127.0.0.1");
  await once(secure, "listening");

  const endpoint = `127.0.0.1:${(secure.address() as AddressInfo).port}`;
  const args = ["put", "a", "1", "--command-timeout=60s", "--endpoints"];
  const cacert = `--cacert=${certificates.ca.cert}`;
  const own = [`--cert=${client.cert}`, `--key=${client.key}`];

  try {
    const proven = await ownCtl({ args: [...args, endpoint, cacert, ...own] });
    assert.deepEqual(proven, { code: 0, stdout: "OK\n", stderr: "" });

    const quick = ["--command-timeout=500ms", `https://${endpoint}`];
    await retryTransient(async () => {
      const unknown = await ownCtl({ tool: "quorlet", args: [...args, ...quick.toReversed()] });
      assert.match(unknown.stderr, /certificate/);
    }, "the handshake fails before the timeout");

    const half = await ownCtl({ args: [...args, endpoint, `--cert=${client.cert}`] });
    assert.equal(half.code, 128);
  } finally {
    secure.close();
  }
});

test("endpoints are discovered through DNS SRV records", async () => {
  const requested: string[] = [];
  const flags = {
    "discovery-srv": "example.org",
    "discovery-srv-name": "west",
    "insecure-discovery": true,
  };

  const found = await discoverEndpoints(flags, async (name) => {
    requested.push(name);
    if (name.includes("ssl")) throw new Error("ENOTFOUND");
    return [{ name: "m1.example.org.", port: 2379, priority: 0, weight: 0 }];
  });

  assert.deepEqual(found, [{ url: "http://m1.example.org:2379", priority: 0 }]);
  assert.deepEqual(requested, [
    "_etcd-client-ssl-west._tcp.example.org",
    "_etcd-client-west._tcp.example.org",
  ]);

  const secureOnly = { ...flags, "insecure-discovery": false };
  await assert.rejects(
    discoverEndpoints(secureOnly, async () => []),
    /no SRV records found for example\.org/,
  );
});

test("streamed ranges, downgrades and a supplied auth token work as in newer etcdctl versions", async () => {
  const where = ["--endpoints", await endpoints()];
  for (let i = 0; i < 35; i++) await ownCtl({ args: ["put", `part/${i}`, "v", ...where] });

  const range = ["get", "--prefix", "part/", "-w", "json", ...where];
  const whole = await ownCtl({ args: range });
  assert.deepEqual(await ownCtl({ args: [...range, "--stream"] }), whole);

  const validated = await ownCtl({ args: ["downgrade", "validate", "3.6", ...where] });
  assert.match(validated.stdout, /^Downgrade validate success, cluster version 3\.7/);
  assert.equal((await ownCtl({ args: ["downgrade", "enable", ...where] })).code, 128);

  const made = await ownCtl({ args: ["put", "a", "1", "--auth-jwt-token=any", ...where] });
  assert.equal(made.stdout, "OK\n");
});
