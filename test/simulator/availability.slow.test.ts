// Every availability scenario, with three and with five members.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { encodeMessage } from "../../src/member/peer/messageFrame.ts";
import { SimCluster } from "../../src/simulator/cluster.ts";
import type { Doubles } from "../../src/simulator/doubles.ts";
import { withFocus } from "../../src/simulator/focus.ts";
import { runSeed } from "../../src/simulator/runSeed.ts";
import { drawConfig, scenarioNames } from "../../src/simulator/seedConfig.ts";
import type { SimMember } from "../../src/simulator/simMember.ts";
import { onlyPair, onlyScenario } from "./mutants/failover.ts";

const seedFirst = Number(process.env.QUORLET_SEED ?? 1);
const seedCount = Number(process.env.QUORLET_SEEDS ?? 2);

for (const scenario of scenarioNames) {
  test(`${scenario}: the cluster recovers in time, without needless elections`, () => {
    for (let seed = seedFirst; seed < seedFirst + seedCount; seed++) {
      const focus = { ...onlyScenario(scenario), members: seed % 2 === 0 ? 5 : 3 };
      const { violation, faults } = runSeed(seed, { config: (drawn) => withFocus(drawn, focus) });
      assert.ok(violation === undefined, `seed ${seed}: ${violation?.message}`);
      assert.equal(faults.get(`scenario.${scenario}`), 1);
    }
  });
}

// In each of these pairs, probes reach a quorum that cannot commit quickly.
for (const pair of [
  ["twoLinksLoseLargeFrames", "followerDiskHangs"],
  ["twoLinksDown", "leaderDiskHangs"],
  ["twoLinksSlow", "followerDiskSlow"],
  ["twoLinksSlow", "followerLosesLargeFrames"],
] as const) {
  test(`${pair.join(" and ")}: the healthy majority regains normal latency`, () => {
    const focus = { ...onlyPair(...pair), relay: 0, compactEntries: 2 };
    const { violation, faults } = runSeed(seedFirst, {
      config: (drawn) => withFocus(drawn, focus),
    });
    assert.ok(violation === undefined, `seed ${seedFirst}: ${violation?.message}`);
    assert.equal(faults.get("faultPair"), 1);
  });
}

test("transfers become rare if the links of every new leader turn slow", () => {
  const random = new Prng(seedFirst);
  const config = withFocus(drawConfig(random), onlyScenario("leaderLinksSlow"));
  const cluster = new SimCluster({ random, config, doubles: {}, traceSink: undefined });
  cluster.heal();

  const terms = Array.from({ length: 300 }, () => {
    const leader = cluster.members.find(({ member }) => member?.service.status().role === "leader");
    cluster.network.heal();
    if (leader !== undefined) {
      cluster.faults.partial.delay(leader, 100_000);
      cluster.workload.probe(leader, () => {});
    }
    cluster.run(1_000_000);
    return cluster.members[0]?.member?.service.term;
  });

  const early = new Set(terms.slice(0, 100)).size;
  const late = new Set(terms.slice(200)).size;
  assert.ok(early > 4 && late <= 4, `seed ${seedFirst}: ${early} terms at first, ${late} later`);
});

test("a leader whose entries are queued on a slow link keeps its leadership", () => {
  const random = new Prng(seedFirst);
  const config = withFocus(drawConfig(random), onlyScenario("leaderLinksSlow"));
  let slowId: bigint | undefined;
  const doubles: Doubles = {
    link: (link, id) => ({
      send: (to, frame, isLong) => {
        if (!isLong) return link.send(to, frame);
        cluster.queue.after(id === slowId ? 5_000_000 : 0, () => link.send(to, frame));
        return true;
      },
      separatesLongFrames: true,
      sendBulk: (to, frame) => link.sendBulk(to, frame),
      connected: (peer) => link.connected(peer),
      onFrame: undefined,
      close: () => {},
    }),
  };

  const cluster: SimCluster = new SimCluster({ random, config, doubles, traceSink: undefined });
  cluster.heal();
  cluster.run(8_000_000);

  const leader = cluster.members.find(({ member }) => member?.service.status().role === "leader");
  assert.ok(leader?.member);
  const { term } = leader.member.service;

  // A member's first write takes two commits, which on the slow link would exceed its timeout.
  cluster.workload.probe(leader, () => {});
  cluster.run(1_000_000);

  const outcomes: string[] = [];
  slowId = leader.id;
  cluster.workload.probe(leader, (state) => outcomes.push(state));
  cluster.run(6_000_000);

  assert.deepEqual(outcomes, ["done"]);
  assert.equal(leader.member.service.term, term);
});

test("a probe result from before all links dropped large frames causes no transfer", () => {
  for (let phase = 0; phase < 12; phase++) {
    const random = new Prng(seedFirst);
    const focus = { ...onlyScenario("allLinksDropLargeFrames"), members: 3 };
    const config = withFocus(drawConfig(random), focus);
    const cluster = new SimCluster({ random, config, doubles: {}, traceSink: undefined });
    cluster.heal();
    cluster.run(8_000_000);

    const leader = cluster.members.find(({ member }) => member?.service.status().role === "leader");
    const follower = cluster.members.find((member) => member !== leader);
    assert.ok(leader?.member && follower);
    const { term } = leader.member.service;

    // This starts the large probes while the links still work.
    leader.receive(follower.id, encodeMessage({ kind: "writesStalled" }));
    cluster.run(600_000 + phase * 25_000);
    leader.receive(follower.id, encodeMessage({ kind: "writesStalled" }));

    for (const member of cluster.members) {
      cluster.faults.partial.dropLargeFrames(member, "outbound");
    }
    cluster.workload.probe(leader, () => {}, { isLarge: true });
    cluster.run(4_000_000);

    assert.equal(leader.member.service.term, term, `seed ${seedFirst}, phase ${phase}`);
  }
});

test("a past fault of the leader's links causes no transfer when all links turn slow", () => {
  for (const healthyWrites of [7, 13]) {
    const random = new Prng(seedFirst);
    const config = withFocus(drawConfig(random), { ...onlyScenario("allLinksSlow"), relay: 0 });
    const cluster = new SimCluster({ random, config, doubles: {}, traceSink: undefined });
    cluster.heal();
    cluster.run(8_000_000);

    const leader = cluster.members.find(({ member }) => member?.service.status().role === "leader");
    assert.ok(leader?.member);
    const { term } = leader.member.service;

    const slowDown = (members: readonly SimMember[], writes: number): void => {
      cluster.network.heal();
      for (const member of members) cluster.faults.partial.delay(member, 300_000);
      for (let i = 0; i < writes; i++) {
        cluster.workload.probe(leader, () => {});
        cluster.run(200_000);
      }
    };

    // Just too short for a transfer.
    slowDown([leader], 14);
    slowDown([], healthyWrites);
    slowDown(cluster.members, 20);

    assert.equal(leader.member.service.term, term, `seed ${seedFirst}, ${healthyWrites} writes`);
  }
});
