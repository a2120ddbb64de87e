// New clusters of init, autojoin and dev may discard history when space is short. No others may.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { MemberProcess } from "../../../bench/harness/memberProcess.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { runPrinted } from "../../cli/testEnvironment.ts";
import { noLoopbackReason } from "../../support/needs.ts";
import { ready, SetupHost, succeeds } from "../../support/servers/setupHost.ts";

const noCompaction = "--auto-compaction-retention=0";

async function readMinimum(target: string): Promise<string> {
  const output = await runPrinted(`quorlet config get retention-min ${target}`);
  return output.trim();
}

const readMinimumOf = ({ dataDir }: SetupHost): Promise<string> =>
  readMinimum(`--data-dir=${dataDir}`);

async function buildInitLine(): Promise<string[]> {
  const [client, peer] = await freePorts(2);
  return ["init", "--advertise=127.0.0.1", `--client-port=${client}`, `--peer-port=${peer}`];
}

test("init records retention-min once, and a restore does not record it", async () => {
  await using host = new SetupHost();
  const init = await buildInitLine();
  const first = await ready(host.quorlet(init));
  assert.equal(await readMinimumOf(host), "5m");

  const file = join(tempDir(), "state.db");
  await succeeds(host.quorlet(["config", "unset", "retention-min"]));
  await succeeds(host.quorlet(["snapshot", "save", file]));
  await first.stop();

  const second = await ready(host.quorlet(init));
  assert.equal(await readMinimumOf(host), "off");
  await second.stop();

  rmSync(join(host.dataDir, "member"), { recursive: true });
  await succeeds(host.quorlet(["snapshot", "restore", file]));
  await ready(host.quorlet(init));
  assert.equal(await readMinimumOf(host), "off");
});

test("init records no retention-min if automatic compaction is turned off", async () => {
  await using host = new SetupHost();
  await ready(host.quorlet([...(await buildInitLine()), noCompaction]));
  assert.equal(await readMinimumOf(host), "off");
});

test("autojoin records retention-min", { skip: await noLoopbackReason() }, async () => {
  await using host = new SetupHost();
  const [client, peer, coordination] = await freePorts(3);
  const ports = `--client-port ${client} --peer-port ${peer} --coordination-port ${coordination}`;
  const line = `autojoin --hosts 127.0.0.1{} --advertise 127.0.0.10 --size 1 ${ports}`;
  await ready(host.quorlet([...line.split(" "), "--shared-dir", tempDir()]));
  assert.equal(await readMinimumOf(host), "5m");
});

test("dev records retention-min, unless automatic compaction is turned off", async () => {
  for (const [flags, expected] of [
    [[], "5m"],
    [[noCompaction], "off"],
  ] as const) {
    await using host = new SetupHost();
    const [port] = await freePorts(1);
    await ready(host.quorlet(["dev", "--members=1", `--client-ports=${port}`, ...flags]));
    assert.equal(await readMinimum(`--endpoints=127.0.0.1:${port}`), expected);
  }
});

test("a member with etcd's flags records no retention-min", async () => {
  const [port] = await freePorts(1);
  await using member = new MemberProcess({ peerUrl: `http://127.0.0.1:${port}` });
  await member.run();
  assert.equal(await readMinimum(`--endpoints=${member.endpoint}`), "off");
});

test("Cluster.start records no retention-min", async () => {
  await using cluster = await Cluster.start({ members: 1 });
  assert.equal(await readMinimum(`--endpoints=${cluster.endpoints}`), "off");
});
