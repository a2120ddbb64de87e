// --force-new-cluster on a member of `init` and `join`. The tests build on each other.

import assert from "node:assert/strict";
import { cpSync, existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import type { Child } from "../../../bench/harness/child.ts";
import { formCluster } from "../../../bench/harness/formCluster.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { noLoopbackReason, skipFileFor } from "../../support/needs.ts";
import { fails, ready, SetupHost } from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";

await skipFileFor(await noLoopbackReason());

const a = new SetupHost();
const b = new SetupHost();
const stale = new SetupHost();
const clone = new SetupHost();
after(() => Promise.all([a, b, stale, clone].map((host) => host.kill())));

const [client, peer] = await freePorts(2);
const at = (n: number): readonly string[] => [
  `--advertise=127.0.0.8${n}`,
  `--name=m${n}`,
  `--client-port=${client}`,
  `--peer-port=${peer}`,
];

const force = "--force-new-cluster";
const start = (host: SetupHost, ...flags: readonly string[]): Child =>
  host.quorlet(["serve", ...flags]);

const expect = ({ dataDir }: SetupHost, line: string, output: RegExp): Promise<void> =>
  retryTransient(async () => {
    const args = [...line.split(" "), `--data-dir=${dataDir}`];
    const { stdout, stderr } = await ownCtl({ tool: "quorlet", args });
    assert.match(stdout + stderr, output);
  }, line);

test("a member refuses beside a quorum, names its members, and changes nothing", async () => {
  await formCluster([a, b, stale], (host, command, n) => host.quorlet([...command, ...at(n + 1)]));
  await stale.kill();
  cpSync(stale.dataDir, clone.dataDir, {
    recursive: true,
    filter: (name) => !name.includes(".lock"),
  });
  await expect(a, "put order paid", /OK/);

  await fails(start(stale, force), /quorum, and m1, m2 may have newer data.*stop those members/);

  await ready(start(stale));
  await expect(stale, "get order", /paid/);
  await stale.kill();
});

test("a copy is refused if it would keep advertising the address of the original", async () => {
  const listen = `--listen-peer-urls=https://127.0.0.89:${peer}`;
  await fails(
    start(clone, force, listen),
    /would still advertise https:\/\/127.0.0.83.*test system/,
  );
});

test("a refused setting does not take effect when the other members are down later", async () => {
  const variable = { ETCD_FORCE_NEW_CLUSTER: "true" };
  await fails(stale.quorlet(["serve"], variable), /still has a quorum.*add the setting again/);

  await Promise.all([a.kill(), b.kill()]);
  await fails(stale.quorlet(["serve"], variable), /the previous start had this flag too/);

  await start(stale).line({ pattern: /waiting for a leader/i, timeoutMs: 60_000 });
  await stale.kill();
});

test("the members that a force has left behind fail, keep their keys, and resume only deliberately", async () => {
  const listeners = `https://127.0.0.83:${peer},https://127.0.0.88:${peer}`;
  await ready(start(stale, force, `--listen-peer-urls=${listeners}`));

  for (const host of [a, b]) {
    await fails(start(host), /m3 continues without this member.*keeps its data.*snapshot save/);
    assert.ok(existsSync(join(host.dataDir, "quorlet-pki", "peer-ca.pem")));
  }

  await stale.kill();
  for (const host of [a, b]) {
    const again = start(host);
    await fails(again, /stop m3, delete the file/);
    assert.equal(again.ending, "ended with 78");
    await expect(host, "doctor", /refuses to start/);
    const [, file = ""] = /delete the file (.+?), start/.exec(again.output) ?? [];
    rmSync(file);
  }

  await Promise.all([a, b].map((host) => ready(start(host))));
  await expect(a, "put order shipped", /OK/);
});
