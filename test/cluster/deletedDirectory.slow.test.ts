// A server needs its working directory only while it starts.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Child } from "../../bench/harness/child.ts";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { projectRoot, serverEntry } from "../support/paths.ts";
import { retryTransient } from "../support/turns.ts";

const timeoutMs = 60_000;

/** Runs Node in the new folder `release` of `folder`. */
function startInRelease(folder: string, args: readonly string[]): Child {
  const release = join(folder, "release");
  mkdirSync(release);
  const script = 'cd "$0" && exec "$@"';
  return new Child({ command: "sh", args: ["-c", script, release, process.execPath, ...args] });
}

test("a server starts threads and reopens a relative log after its directory was deleted", async (t) => {
  const folder = tempDir();
  const [clientPort, peerPort] = await freePorts(2);
  const clientUrl = `http://127.0.0.1:${clientPort}`;
  const peerUrl = `http://127.0.0.1:${peerPort}`;
  const server = startInRelease(folder, [
    serverEntry,
    "--data-dir=../data",
    "--log-outputs=../member.log",
    "--bcrypt-cost=4",
    `--listen-client-urls=${clientUrl}`,
    `--advertise-client-urls=${clientUrl}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=default=${peerUrl}`,
  ]);
  t.after(() => server.stop());
  await server.line({ pattern: /^ready /, timeoutMs });

  rmdirSync(join(folder, "release"));
  const args = ["user", "add", "ann:secret", `--endpoints=${clientUrl}`, "--command-timeout=60s"];
  const { code, stderr } = await ownCtl({ args });
  assert.equal(code, 0, stderr);

  const log = join(folder, "member.log");
  renameSync(log, `${log}.1`);
  process.kill(server.pid, "SIGUSR1");
  await retryTransient(() => assert.ok(existsSync(log)), "the log is reopened");
});

test("an embedded member restarts in a deleted directory, which stays that of the program", async () => {
  const folder = tempDir();
  const program = `
    const fs = require("node:fs");
    const { Cluster } = require(${JSON.stringify(projectRoot)});
    async function main() {
      await using cluster = await Cluster.start({ members: 1, dataDir: "../data" });
      await cluster.client().put("key", "value", { timeoutMs: ${timeoutMs} });
      fs.rmdirSync(process.cwd());

      await cluster.member(0).kill();
      await cluster.member(0).restart();
      const found = await cluster.client().get("key", { timeoutMs: ${timeoutMs} });
      console.log(found.text(), fs.readdirSync("..").join());
    }
    main();`;

  const child = startInRelease(folder, ["--eval", program]);

  assert.equal(await child.ended({ timeoutMs }), "ended with 0", child.output);
  assert.equal(child.output, "value data");
});
