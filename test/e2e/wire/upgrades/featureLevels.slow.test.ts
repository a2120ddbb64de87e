// Settings in a cluster with real members of 0.6.0, which does not support them.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Child } from "../../../../bench/harness/child.ts";
import { freePorts } from "../../../../bench/harness/ports.ts";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { quorlet } from "../../../../bench/harness/programs.ts";
import { ownCtl } from "../../../cli/testEnvironment.ts";
import { buildRelease } from "../../../support/release.ts";
import {
  fails,
  printedToken,
  ready,
  SetupHost,
  succeeds,
  timeoutMs,
} from "../../../support/servers/setupHost.ts";
import { retryTransient } from "../../../support/turns.ts";

const release = (await buildRelease("2d7025fd")) ?? "";
const skip = release === "" && "the checkout lacks release 0.6.0";
const tooOld = /members must run Quorlet 0\.7\.0 or later/;

const hashOf = (directory: string): string =>
  readdirSync(directory, { recursive: true, encoding: "utf8" })
    .sort()
    .filter((name) => statSync(join(directory, name)).isFile())
    .reduce(
      (hash, name) => hash.update(name).update(readFileSync(join(directory, name))),
      createHash("sha256"),
    )
    .digest("hex");

test("members of 0.6.0 prevent settings, and are refused once settings are in use", {
  skip,
}, async () => {
  const program = { ...quorlet, path: release };
  await using cluster = await ProcessCluster.start({ program });
  const ctl = (at: number, line: string) =>
    ownCtl({
      tool: "quorlet",
      args: [...line.split(" "), `--endpoints=${cluster.endpoints[at]}`, "--command-timeout=30s"],
    });
  const expect = (at: number, line: string, output: RegExp): Promise<void> =>
    retryTransient(async () => {
      const { stdout, stderr } = await ctl(at, line);
      assert.match(stdout + stderr, output);
    }, line);
  const switchTo = async (path: string, ...members: number[]): Promise<void> => {
    program.path = path;
    for (const at of members) {
      await cluster.stop(at);
      await cluster.run(at);
      await expect(at, `put from-${at} value`, /OK/);
    }
  };
  const spawnOld = (at: number): Child => {
    program.path = release;
    cluster.spawn(at);
    return cluster.member(at).child ?? assert.fail();
  };

  await switchTo(quorlet.path, 0);
  await expect(
    0,
    "config set retention 1h",
    /upgrade and start m2 \(before 0\.7\.0\), m3 \(before/,
  );

  await switchTo(quorlet.path, 1, 2);
  await switchTo(release, 2);
  await expect(0, "config set retention 1h", /upgrade and start m3 \(before 0\.7\.0\)$/m);

  // No feature was used, so the whole cluster can return.
  await switchTo(release, 0, 1);
  await expect(2, "get from- --prefix --keys-only", /from-0\s+from-1\s+from-2/);

  // The last member that is upgraded has received the records of the others while it ran 0.6.0.
  await switchTo(quorlet.path, 0, 1, 2);
  await expect(2, "config list", /^NAME/);
  await cluster.stop(0);
  await expect(2, "config set retention 1h", /retention is 1h/);

  // This member was down at the first use, so only its peers can refuse it.
  await spawnOld(0).line({ pattern: tooOld, timeoutMs });
  await switchTo(quorlet.path, 0);
  await expect(0, "config get retention", /^1h$/m);

  await cluster.stop(1);
  const before = hashOf(cluster.dataDir(1));
  await fails(spawnOld(1), /has data format \d+; this version reads formats up to 2/);
  assert.equal(hashOf(cluster.dataDir(1)), before);
  await switchTo(quorlet.path, 1);

  const { name, peerUrl } = await cluster.plan();
  await expect(0, `member add ${name} --learner --peer-urls ${peerUrl}`, /added/);
  await fails(spawnOld(3), tooOld);
  program.path = quorlet.path;
  await cluster.run(3);
});

test("quorlet join of 0.6.0 is refused before it becomes a member", { skip }, async (t) => {
  const first = new SetupHost();
  const second = new SetupHost();
  t.after(() => Promise.all([first.kill(), second.kill()]));
  const ports = await freePorts(4);
  const flagsOf = (at: number): string[] =>
    `--advertise 127.0.0.1 --name h${at} --client-port ${ports[2 * at]} --peer-port ${ports[2 * at + 1]}`.split(
      " ",
    );

  const token = printedToken(await ready(first.quorlet(["init", ...flagsOf(0)])));
  await succeeds(first.quorlet(["config", "set", "storage-quota", "2GiB"]));

  const join = ["join", token, ...flagsOf(1)];
  await fails(
    second.spawn([process.execPath, release, ...join, "--data-dir", second.dataDir]),
    tooOld,
  );
  assert.doesNotMatch(await succeeds(first.quorlet(["member", "list"])), new RegExp(`${ports[3]}`));

  await ready(second.quorlet(join));
  assert.match(await succeeds(second.quorlet(["config", "get", "storage-quota"])), /2GiB/);
});
