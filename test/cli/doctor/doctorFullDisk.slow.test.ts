// A cluster with TLS and users fills its disk, and the commands that doctor prints free it.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts } from "../../../bench/harness/ports.ts";
import { ready, SetupHost } from "../../support/servers/setupHost.ts";
import { ownCtl, runPrinted } from "../testEnvironment.ts";

const value = "x".repeat(1_000_000);

test("a disk that history has filled is reported, and doctor's remedy frees it", async (t) => {
  const host = new SetupHost();
  mkdirSync(host.dataDir, { recursive: true });
  const mount = spawnSync("mount", [
    "-t",
    "tmpfs",
    "-o",
    "size=160m,mode=700",
    "none",
    host.dataDir,
  ]);
  if (mount.status !== 0) return t.skip("may not mount a tmpfs");
  t.after(async () => {
    await host.kill();
    execFileSync("umount", ["--lazy", host.dataDir]);
  });

  const [port, peerPort, metricsPort] = await freePorts(3);
  const metricsUrl = `http://127.0.0.1:${metricsPort}`;
  const flags = `--client-port ${port} --peer-port ${peerPort} --listen-metrics-urls ${metricsUrl}`;
  await ready(host.quorlet(`init --production --advertise 127.0.0.1 ${flags}`.split(" ")));
  const quorlet = (line: string, input = "") => {
    const args = [...line.split(" "), "--data-dir", host.dataDir, "--command-timeout=60s"];
    return ownCtl({ tool: "quorlet", args, input });
  };
  const readPage = async (path: string): Promise<string> => (await fetch(metricsUrl + path)).text();

  // Writes resume while the log gives up its segments, so only the size of the store ends this.
  for (let puts = 0; ; puts++) {
    assert.ok(puts < 1_000, "the disk does not fill");
    if ((await quorlet("put key", value)).code === 0) continue;
    await sleep(2_000);
    if (/^quorlet_disk_short 1$/m.test(await readPage("/metrics"))) break;
  }

  assert.match((await quorlet("put key", value)).stderr, /database space exceeded/);
  assert.match((await quorlet("endpoint status")).stdout, /disk space is short.*reserve/);
  assert.match(await readPage("/metrics"), /^quorlet_early_compaction_expected 0$/m);
  assert.match(await readPage("/health"), /NOSPACE/);
  assert.match(await readPage("/health?exclude=NOSPACE"), /"health":"true"/);
  assert.equal(await readPage("/readyz"), "ok\n");

  const { stdout } = await quorlet("doctor");
  assert.match(stdout, /^Problem: The cluster rejects writes/m);
  assert.doesNotMatch(stdout, /^(?!.*"quorlet ).{81}/m);

  const printed = stdout.match(/(?<=")quorlet .*?(?=")/g) ?? [];
  assert.match(printed.join(), /compaction.*defrag/);
  for (const line of printed) await runPrinted(line);

  for (let tries = 0; (await quorlet("put key", value)).code !== 0; tries++) {
    assert.ok(tries < 300, "writes do not resume");
    await sleep(100);
  }
  assert.doesNotMatch((await quorlet("doctor")).stdout, /reserve|disk space|full disk/);
});
