// `autojoin` with a shared directory. Each container is a process on its own loopback address.

import assert from "node:assert/strict";
import { renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import type { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { reporter } from "../../../src/launch/output/reporter.ts";
import { readGroup } from "../../../src/launch/setup/groupFlags.ts";
import { runSetup } from "../../../src/launch/setup/run.ts";
import { parseSetupLine } from "../../../src/launch/setup/setupLine.ts";
import { fieldsOf, listOf } from "../../../src/pki/protocol.ts";
import { Coordination } from "../../../src/setup/autojoin/coordination.ts";
import { Resizer } from "../../../src/setup/autojoin/resizer.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { noLoopbackReason, skipFileFor } from "../../support/needs.ts";
import { ready, SetupHost, succeeds, timeoutMs } from "../../support/servers/setupHost.ts";

await skipFileFor(await noLoopbackReason());

const shared = tempDir();
const hosts = [new SetupHost(), new SetupHost(), new SetupHost()] as const;
after(() => Promise.all(hosts.map((host) => host.kill())));
const [client, peer, coordination = 0, unusedPort = 0] = await freePorts(4);

function start(ordinal: 0 | 1 | 2, size = 3): Child {
  const line = `autojoin --hosts 127.0.0.1{} --advertise 127.0.0.1${ordinal} --name m${ordinal} --client-port ${client} --peer-port ${peer} --coordination-port ${coordination}`;
  const more = ordinal === 0 ? [`--size=${size}`] : [];
  return hosts[ordinal].quorlet([...line.split(" "), "--shared-dir", shared, ...more]);
}

const prints = (child: Child, pattern: RegExp): Promise<unknown> =>
  child.line({ pattern, timeoutMs });

async function membership(): Promise<{ clusterId: unknown; names: unknown[] }> {
  const { clusterId, members } = await new LocalMember(hosts[0].dataDir).currentMembers();
  const voters = listOf(members).map(fieldsOf);
  return { clusterId, names: voters.map((one) => !one.isLearner && one.name).sort() };
}

test("containers form one cluster, replace a lost volume and follow the size", async () => {
  await Promise.all([start(0), start(1), start(2)].map(ready));
  const formed = await membership();
  assert.deepEqual(formed.names, ["m0", "m1", "m2"]);

  // Member 0 loses its volume while the others are down, even with a size that excludes them.
  await Promise.all(hosts.map((host) => host.kill()));
  rmSync(hosts[0].dataDir, { recursive: true });
  await prints(start(0, 1), /waiting: a cluster existed here/);
  await hosts[0].kill();

  renameSync(join(shared, "created"), join(shared, "lost"));
  const first = start(0);
  await prints(first, /waiting: all members must respond/);

  const second = start(1);
  await ready(start(2));
  await Promise.all([first, second].map(ready));
  assert.match(first.output, /Replacing the lost member/);
  assert.deepEqual(await membership(), formed);

  // Member 1 is stopped by a scale-down, but can leave only after member 0 has removed member 2.
  await hosts[2].kill();
  writeFileSync(join(shared, "size"), "1");
  process.kill(second.pid, "SIGTERM");
  await succeeds(second);
  assert.deepEqual(await membership(), { ...formed, names: ["m0"] });

  writeFileSync(join(shared, "size"), "2");
  assert.match((await ready(start(1))).output, /Deleting the data of the member that was removed/);
  assert.deepEqual(await membership(), { ...formed, names: ["m0", "m1"] });
});

test("--production configures a new cluster, and an existing one after a warning", async (t) => {
  const host = new SetupHost();
  t.after(() => host.kill());
  const [clientPort, peerPort, ownPort] = await freePorts(3);
  const line = `autojoin --hosts 127.0.0.1{} --advertise 127.0.0.10 --size 1 --production --client-port ${clientPort} --peer-port ${peerPort} --coordination-port ${ownPort} --shared-dir ${tempDir()}`;

  const created = host.quorlet(line.split(" "));
  await prints(created, /Set retention to/);
  assert.match(created.output, /Enabled authentication/);

  await succeeds(host.quorlet(["auth", "disable"]));
  await succeeds(host.quorlet(["credentials", "webshop", "--out", tempDir()]));
  await created.stop();

  const restarted = host.quorlet(line.split(" "));
  await prints(restarted, /Enabled authentication/);
  await prints(restarted, /webshop/);
});

test("a surplus member that is running does not delay the removal of one that is down", async () => {
  const line = ["--hosts=m{}", "--advertise=m0", "--size=1", `--shared-dir=${tempDir()}`];
  const group = readGroup(parseSetupLine("autojoin", line, {}).settings);
  group.platform.size = async () => 1;
  const members = [0, 1, 2].map((n) => ({ id: `${n}`, peerUrls: [`https://m${n}:2380`] }));
  const removed: unknown[] = [];
  const local = new LocalMember(tempDir());
  local.request = async (operation, body) => {
    if (body?.id === "1") throw new Error("it is still running");
    if (operation === "remove-stopped") removed.push(body?.id);
    return { members };
  };

  await assert.rejects(
    new Resizer({ local, group, recovery: undefined, reporter }).check(),
    AggregateError,
  );

  assert.deepEqual(removed, ["2"]);
});

test("the coordination port responds only to a caller with the same secret", async () => {
  const withSecret = (secret: string): Coordination => {
    const file = join(tempDir(), "secret");
    writeFileSync(file, secret);
    return new Coordination(file, unusedPort);
  };
  const secret = "a".repeat(32);
  await withSecret(secret).listen("127.0.0.1", async (question) => ({ question }));
  const ask = (text: string): Promise<unknown> => withSecret(text).ask("127.0.0.1", "token");

  assert.deepEqual(await ask(`\ufeff${secret}\r\n`), { question: "token" });
  await assert.rejects(ask("b".repeat(32)), /it has a different secret/);
  await assert.rejects(ask("short"), /at least 32 random characters/);
});

test("autojoin rejects flags that do not describe one numbered member", async () => {
  for (const [line, message] of [
    ["--hosts m --advertise m", /contains \{\}/],
    ["--hosts m{} --advertise n0", /m\{\} with a number/],
    ["--hosts m{} --advertise m0", /either --statefulset or --shared-dir/],
    ["--hosts m{} --advertise m0 --shared-dir d", /--size is required/],
    ["--hosts m{} --advertise m0 --statefulset s", /--secret-file is required/],
    ["--hosts m{} --advertise m1 --shared-dir d --force-new-cluster", /cannot be used/],
  ] as const) {
    await assert.rejects(runSetup("autojoin", ["--data-dir", shared, ...line.split(" ")]), message);
  }
});
