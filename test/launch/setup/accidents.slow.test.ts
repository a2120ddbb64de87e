// Moves, restores and conflicts in a cluster of `init` and `join`. The tests build on each other.
import assert from "node:assert/strict";
import { cpSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import type { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { runSetup } from "../../../src/launch/setup/run.ts";
import { listOf } from "../../../src/pki/protocol.ts";
import { verifyMember } from "../../../src/setup/enroll.ts";
import { parseToken } from "../../../src/setup/joinToken.ts";
import { LocalMember, voterUrls } from "../../../src/setup/localMember.ts";
import {
  fails,
  printedToken,
  ready,
  SetupHost,
  succeeds,
  timeoutMs,
} from "../../support/servers/setupHost.ts";

const a = new SetupHost();
const b = new SetupHost();
const c = new SetupHost();
after(() => Promise.all([a.kill(), b.kill(), c.kill()]));

const ports = await freePorts(11);
const local = new LocalMember(a.dataDir);
const at = (n: number): string =>
  `--advertise 127.0.0.1 --client-port ${ports[2 * n]} --peer-port ${ports[2 * n + 1]}`;
const peerUrl = (n: number): string => `https://127.0.0.1:${ports[2 * n + 1]}`;
const run = (host: SetupHost, line: string): Child => host.quorlet(line.split(" "));
const peerUrls = async (): Promise<readonly string[]> =>
  voterUrls(await local.request("members"), "peerUrls").toSorted();

const plainUrl = `http://127.0.0.1:${ports[10]}`;
const post = async (path: string, body: object): Promise<string> =>
  (await fetch(`${plainUrl}/v3/${path}`, { method: "POST", body: JSON.stringify(body) })).text();

const snapshot = join(tempDir(), "backup.db");
const plainFlag = `--listen-client-http-urls ${plainUrl}`;
const first = await ready(run(a, `init ${at(0)} ${plainFlag} --max-txn-ops 7`));
const token = printedToken(first);

test("init accepts a client listener without TLS, and warns about it", async () => {
  assert.match(first.output, /--listen-client-http-urls has http:.* need no certificate/);
  assert.match(await post("kv/put", { key: "aw==", value: "dg==" }), /revision/);
});

test("client commands connect with --data-dir alone, whatever the variables say", async () => {
  const variables = { ETCDCTL_ENDPOINTS: peerUrl(4), ETCDCTL_CACERT: "missing.crt" };
  assert.equal(await succeeds(a.quorlet(["get", "k", "--print-value-only"], variables)), "v");
  await fails(run(b, "doctor"), /must be a directory of quorlet init or join/);
});

test("a copy of a running member cannot move it", async () => {
  const dataDir = join(tempDir(), "copy");
  cpSync(a.dataDir, dataDir, { recursive: true });
  const args = ["--data-dir", dataDir, ...at(1).split(" ")];

  // On macOS, the copied lock file already names the running process.
  const error = process.platform === "darwin" ? /in use by another process/ : /is still running at/;
  await assert.rejects(runSetup("init", args), error);
});

test("init with another address moves the only member, and lists the flags that it drops", async () => {
  await a.kill();
  const { output } = await ready(run(a, `init ${at(1)} ${plainFlag}`));

  assert.match(output, /flags that this command omits: --max-txn-ops/);
  assert.deepEqual(await peerUrls(), [peerUrl(1)]);
  assert.match(await post("kv/range", { key: "aw==" }), /dg==/);
});

test("of two concurrent joins with one name, one fails, and the other member can move", async () => {
  const line = `join ${token} --server 127.0.0.1:${ports[3]} --name twin`;
  const joins = [run(b, `${line} ${at(2)}`), run(c, `${line} ${at(3)}`)] as const;

  const [{ status }] = await Promise.allSettled([ready(joins[0]), ready(joins[1])]);
  const [winner, loser] = status === "fulfilled" ? [b, joins[1]] : [c, joins[0]];
  await fails(loser, /with the name twin|already has this name/);
  assert.equal(listOf((await local.request("members")).members).length, 2);

  await winner.kill();
  await ready(run(winner, `join ${at(4)}`));
  await local.request("health");
  assert.deepEqual(await peerUrls(), [peerUrl(1), peerUrl(4)].toSorted());
});

test("a snapshot restored beside the keys starts as one member with the same CAs", async () => {
  await succeeds(run(a, `snapshot save ${snapshot}`));
  await Promise.all([a.kill(), b.kill(), c.kill()]);
  await fails(run(a, `snapshot restore ${snapshot}`), /not empty/);

  rmSync(join(a.dataDir, "member"), { recursive: true });
  await succeeds(run(a, `snapshot restore ${snapshot}`));
  assert.match((await ready(run(a, "serve"))).output, /need no certificate/);

  assert.deepEqual(await peerUrls(), [peerUrl(1)]);
  assert.match(await post("kv/range", { key: "aw==" }), /dg==/);
  await verifyMember(peerUrl(1), parseToken(token).fingerprint);
  await a.kill();
});

test("a member replaces a restored peer URL without TLS before it is ready", async () => {
  const restored = new SetupHost();
  await succeeds(run(restored, `snapshot restore ${snapshot}`));
  rmSync(join(a.dataDir, "member"), { recursive: true });
  cpSync(restored.dataDir, a.dataDir, { recursive: true });

  await ready(run(a, "serve"));

  assert.deepEqual(await peerUrls(), [peerUrl(1)]);
  assert.deepEqual(parseToken(await local.createToken(60_000)).urls, [peerUrl(1)]);
  await a.kill();
});

test("a waiting join handles SIGTERM, which the first process of a container must do", async () => {
  const host = new SetupHost();
  const child = run(host, `join ${token} ${at(2)}`);
  await child.line({ pattern: /retrying/, timeoutMs });

  process.kill(child.pid, "SIGTERM");
  assert.equal(await child.ended({ timeoutMs }), "ended with 143");
});

test("init on etcd's data recommends a restore instead of a flag that it rejects", async () => {
  const dataDir = tempDir();
  mkdirSync(join(dataDir, "member/snap"), { recursive: true });
  const args = ["--data-dir", dataDir, ...at(0).split(" ")];
  await assert.rejects(runSetup("init", args), /format: .* quorlet snapshot restore FILE/);
});
