// A real member that is too old is refused, directly and through a relay of the last release.
// Stopping all members upgrades its cluster.

import assert from "node:assert/strict";
import { test } from "node:test";
import { PeerNetwork } from "../../../../bench/harness/peerNetwork.ts";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { quorlet } from "../../../../bench/harness/programs.ts";
import { ownCtl } from "../../../cli/testEnvironment.ts";
import { AckedLoad } from "../../../support/ackedLoad.ts";
import { buildRelease } from "../../../support/release.ts";
import { withoutHangDetection } from "../../../support/runner/hangDetector.ts";
import { retryTransient } from "../../../support/turns.ts";

const timeoutMs = 60_000;
const writesPerStep = 100;
const remedy = /upgrade the older member to Quorlet 0\.16\.0 first, or stop all members/;

/** 0.15.0 is the newest release that is refused, and 0.16.0 the newest that relays for it. */
const [tooOld = "", translator = ""] = await withoutHangDetection(
  Promise.all([buildRelease("3527f30d"), buildRelease("e8e2523d")]),
);
const skip = (tooOld === "" || translator === "") && "the checkout lacks release 0.15.0 or 0.16.0";

async function waitForLog(cluster: ProcessCluster, at: number, pattern: RegExp): Promise<void> {
  await cluster.member(at).child.line({ pattern, timeoutMs });
}

test("a member of 0.15.0 is refused, and both sides log the remedy", { skip }, async () => {
  const program = { ...quorlet, path: tooOld };
  await using network = new PeerNetwork();
  await using cluster = await ProcessCluster.start({ program, peerProxy: network.addProxy });

  await cluster.kill9(1);
  program.path = translator;
  await cluster.run(1);

  await cluster.kill9(0);
  program.path = quorlet.path;
  cluster.spawn(0);
  await waitForLog(cluster, 0, remedy);
  await waitForLog(cluster, 2, remedy);

  // Without a direct link, the new member meets the old one only through the relay.
  await cluster.kill9(0);
  network.partition(0, [2]);
  cluster.spawn(0);
  await waitForLog(cluster, 0, new RegExp(`peer is too old: ${remedy.source}`));
  assert.doesNotMatch(`${cluster.member(0).child.output}`, /relaying through another member/);
});

test("killing all members of 0.15.0 and upgrading them keeps every write", { skip }, async () => {
  const program = { ...quorlet, path: tooOld };
  await using cluster = await ProcessCluster.start({ program });
  const load = new AckedLoad();

  // The other writers still have requests in progress when the members are killed.
  let killed: Promise<void> | undefined;
  await load.write(cluster.endpoints, (count) => {
    if (count >= writesPerStep) killed ??= cluster.kill9();
    return true;
  });
  await killed;
  assert.ok(load.ackedCount >= writesPerStep);

  program.path = quorlet.path;
  await cluster.restart();
  await load.verify(cluster.endpoints);

  await retryTransient(async () => {
    const args = ["config", "set", "retention", "1h", `--endpoints=${cluster.endpoint}`];
    const { code, stderr } = await ownCtl({ tool: "quorlet", args });
    assert.equal(code, 0, stderr);
  }, "the cluster accepts a setting");
  await load.write(cluster.endpoints, (count) => count < writesPerStep);
  await load.verify(cluster.endpoints);
});
