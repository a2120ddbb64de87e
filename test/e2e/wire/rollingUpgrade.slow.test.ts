// A rolling upgrade from the previous release, and a rollback to it, with its real members.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { quorlet } from "../../../bench/harness/programs.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { AckedLoad } from "../../support/ackedLoad.ts";
import { buildRelease } from "../../support/release.ts";
import { retryTransient } from "../../support/turns.ts";

const release = (await buildRelease("4eb22557")) ?? "";
const skip = release === "" && "the checkout lacks release 0.7.0 (commit 4eb22557)";
const writesPerStep = 100;

test("writes, settings and quotas survive a rolling upgrade from 0.7.0 and a rollback", {
  skip,
}, async () => {
  const program = { ...quorlet, path: release };
  await using cluster = await ProcessCluster.start({ program });
  const expect = (at: number, line: string, output: RegExp): Promise<void> =>
    retryTransient(async () => {
      const args = [...line.split(" "), `--endpoints=${cluster.endpoints[at]}`];
      const { stdout, stderr } = await ownCtl({ tool: "quorlet", args });
      assert.match(stdout + stderr, output);
    }, line);
  await expect(0, "config set retention 1h", /retention is 1h/);
  await expect(0, "quota set team/ --keys 1", /team\//);
  await expect(0, "put team/a value", /OK/);

  const load = new AckedLoad();
  for (const path of [quorlet.path, release]) {
    program.path = path;
    for (const at of cluster.all) {
      const others = cluster.endpoints.filter((_, other) => other !== at);
      const writing = load.write(others, (count) => count < 5 * writesPerStep);
      await cluster.stop(at);
      await cluster.run(at);
      await writing;

      await expect(at, "put probe value", /OK/);
      const before = load.ackedCount;
      await load.write(cluster.endpoints, (count) => count < writesPerStep);
      assert.ok(load.ackedCount > before, "the members accept writes");
      await load.verify(cluster.endpoints);
      await expect(at, "config get retention", /^1h$/m);
      await expect(at, "put team/b value", /quota exceeded for prefix/);
    }
  }
});
