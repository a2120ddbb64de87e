// Leader priority together with the rules that replace a poor leader.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { SimCluster } from "../../src/simulator/cluster.ts";
import { scenarios } from "../../src/simulator/faults/scenarios.ts";
import { withFocus } from "../../src/simulator/focus.ts";
import { drawConfig } from "../../src/simulator/seedConfig.ts";
import { memberId, started, transfer } from "../member/membership/changeSupport.ts";
import { onlyScenario } from "./mutants/failover.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const names = [
  "leaderDiskSlow",
  "leaderLinksSlow",
  "leaderLinksFlap",
  "leaderCannotSendLargeFrames",
] as const;

for (const name of names) {
  test(`${name}: the preferred member leads again only after it recovers (seed ${seed})`, () => {
    const random = new Prng(seed);
    const config = withFocus(drawConfig(random), {
      ...onlyScenario(name),
      features: { preferredLeader: 2 },
    });
    const cluster = new SimCluster({ random, config, doubles: {}, traceSink: undefined });
    const [follower, leader] = cluster.members;
    assert.ok(leader && follower);

    const writeFor = (seconds: number) => {
      for (let i = 0; i < 2 * seconds; i++) {
        cluster.run(510_000);
        cluster.workload.probe(follower, () => {}, { isLarge: name.endsWith("Frames") });
      }
      return {
        leads: leader.member?.service.status().role === "leader",
        term: follower.member?.service.term ?? 0,
      };
    };

    cluster.heal();
    const { leads, term } = writeFor(15);
    assert.ok(leads);

    scenarios[name].inject({
      leader,
      follower,
      all: cluster.members,
      faults: cluster.faults.partial,
      run: (us) => cluster.run(us),
    });
    assert.deepEqual(writeFor(90), { leads: false, term: term + 1 });

    cluster.heal();
    assert.deepEqual(writeFor(30), { leads: true, term: term + 2 });
  });
}

test("the highest priority leads, equal priorities do not compete, and repeated transfers back off", () => {
  const cluster = started(5, seed);
  for (const [at, leaderPriority] of [0, 1, 2, 2, 3].entries()) {
    cluster.crash(memberId(at + 1));
    cluster.start(memberId(at + 1), { placement: { leaderPriority } });
  }
  cluster.tick(120);
  assert.equal(cluster.leader().id, 5n);

  for (const holdTicks of [100, 200, 400]) {
    const { term } = cluster.leader().service;
    transfer(cluster.leader(), memberId(3));
    cluster.tick(holdTicks);
    assert.equal(cluster.leader().id, 3n);

    cluster.tick(100);
    assert.deepEqual(
      { leader: cluster.leader().id, term: cluster.leader().service.term },
      { leader: 5n, term: term + 2 },
    );
  }
});
