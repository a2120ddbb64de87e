// A join token and the data of another cluster with the same CAs. The tests build on each other.
import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { formCluster } from "../../bench/harness/formCluster.ts";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { runSetup } from "../../src/launch/setup/run.ts";
import { verifyMember } from "../../src/setup/enroll.ts";
import { formatToken, newSecret, parseToken } from "../../src/setup/joinToken.ts";
import { LocalMember } from "../../src/setup/localMember.ts";
import { checkJoin } from "../../src/setup/prepare.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { ready, SetupHost, succeeds, timeoutMs } from "../support/servers/setupHost.ts";
import { contentsOf, stoppedReport } from "./support.ts";

const a = new SetupHost();
const b = new SetupHost();
after(() => Promise.all([a.kill(), b.kill()]));

const first = new LocalMember(a.dataDir);
const second = new LocalMember(b.dataDir);
const ports = await freePorts(5);

const at = (n: number): readonly string[] => [
  "--advertise=127.0.0.1",
  `--name=m${n}`,
  `--client-port=${ports[2 * n]}`,
  `--peer-port=${ports[2 * n + 1]}`,
];

const quorlet = async (...words: readonly string[]): Promise<void> => {
  const args = [...words, `--data-dir=${a.dataDir}`, "--command-timeout=60s"];
  assert.equal((await ownCtl({ tool: "quorlet", args })).code, 0);
};

/** As releases before 0.7.0 create it. */
const withoutIds = (token: string): string =>
  formatToken({ ...parseToken(token), cluster: undefined });

const accepts = async (local: LocalMember, token: string): Promise<void> =>
  assert.equal(await checkJoin(local, parseToken(token)), "restart");

async function rejects({ dataDir }: LocalMember, token: string): Promise<void> {
  const contents = contentsOf(dataDir);
  const joined = runSetup("join", [token, `--data-dir=${dataDir}`, ...at(1)]);
  await assert.rejects(joined, /different cluster than the token: it has a member .* empty the/);
  assert.deepEqual(contentsOf(dataDir), contents);
}

const snapshot = join(tempDir(), "state.db");
const metrics = `--listen-metrics-urls=http://127.0.0.1:${ports[4]}`;
const { token: original } = await formCluster(
  [a, b],
  (host, command, n) => host.launch([...command, ...at(n), `--data-dir=${host.dataDir}`]),
  [metrics],
);
await quorlet("snapshot", "save", snapshot);

test("a metrics URL without TLS causes no warning", () => {
  assert.doesNotMatch(a.output, /scheme of client URL/);
});

test("earlier releases can read a token, and reach the member at its URL", async () => {
  const [, list = "", fingerprint = ""] =
    /^qjt1\.([\w-]+)\.([\w-]{43})\.[\w-]{32}$/.exec(original) ?? [];
  await verifyMember(Buffer.from(list, "base64url").toString(), fingerprint);
});

test("credentials warns about a name that is not one of the users", async () => {
  await quorlet("user", "add", "alice", "--no-password");
  const output = await succeeds(a.quorlet(["credentials", "alcie", `--out=${tempDir()}`]));
  assert.match(output, /no user is named "alcie".* once authentication is enabled/);
});

test("a member restarts with its cluster's token while all others are down", async () => {
  await Promise.all([a.kill(), b.kill()]);
  const forgotten = formatToken({ ...parseToken(original), secret: newSecret() });
  for (const token of [original, forgotten]) {
    await accepts(second, token);
    await accepts(second, withoutIds(token));
  }
});

test("after --force-new-cluster, only the survivor accepts a new token", async () => {
  await ready(a.quorlet(["init", ...at(0), "--force-new-cluster", "--name=renamed"]));
  const token = await first.createToken(timeoutMs);

  await rejects(second, withoutIds(token));

  await a.kill();
  await rejects(second, token);
  await accepts(first, token);
  await accepts(first, original);
  assert.equal((await stoppedReport(a.dataDir)).members[0]?.name, "renamed");
});

test("after a restore, the data of the previous cluster is rejected", async () => {
  rmSync(join(a.dataDir, "member"), { recursive: true });
  await quorlet("snapshot", "restore", snapshot);
  await ready(a.quorlet(["serve"]));
  const token = await first.createToken(timeoutMs);

  await rejects(second, withoutIds(token));
  const empty = [original, `--data-dir=${tempDir()}`, ...at(1)];
  await assert.rejects(runSetup("join", empty), /different cluster than the token.*token create/);

  await a.kill();
  await rejects(second, token);
  await rejects(first, original);
  await accepts(first, token);
});

test("a directory of an earlier release, without history IDs, is compared by its cluster ID", async () => {
  const local = new LocalMember(tempDir());
  cpSync(b.dataDir, local.dataDir, { recursive: true });
  await local.update({ historyIds: [] });
  await accepts(local, original);
  await rejects(local, formatToken({ ...parseToken(original), cluster: { clusterId: "1" } }));
});
