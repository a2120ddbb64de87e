// Two sites 20 ms apart, and an arbiter that is 80 ms from both and has a slow disk.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { SimCluster } from "../../src/simulator/cluster.ts";
import { withFocus } from "../../src/simulator/focus.ts";
import { drawConfig } from "../../src/simulator/seedConfig.ts";
import type { SimMember } from "../../src/simulator/simMember.ts";
import { scaled } from "../support/scale.ts";
import { onlyScenario } from "./mutants/failover.ts";

const firstSeed = Number(process.env.QUORLET_SEED ?? 1);
const electionMs = 1_000;
const arbiterSyncMs = 50;
const writeGapMs = 50;

class TwoSites {
  readonly cluster: SimCluster;
  readonly arbiter: SimMember;
  /** The first one has the leader. */
  readonly sites: readonly [readonly SimMember[], readonly SimMember[]];

  constructor(members: number, seed: number) {
    const random = new Prng(seed);
    const arbiterId = 1 + (seed % members);
    const config = withFocus(drawConfig(random), {
      ...onlyScenario("leaderExits"),
      members,
      relay: 1,
      driftMax: 0,
      features: { arbiter: arbiterId, timers: 5 },
    });
    this.cluster = new SimCluster({ random, config, doubles: {}, traceSink: undefined });
    this.cluster.heal();

    const all = this.cluster.members;
    this.arbiter = all[arbiterId - 1] ?? assert.fail();
    const others = all.filter((member) => member !== this.arbiter);
    const halves = [others.slice(0, others.length / 2), others.slice(others.length / 2)] as const;
    const { partial } = this.cluster.faults;
    for (const member of halves[0]) partial.delay(member, 10_000, [...halves[1]]);
    partial.delay(this.arbiter, 40_000);
    this.arbiter.disk.delaySyncs(1_000 * arbiterSyncMs);

    this.cluster.run(5_000_000 + random.integer(100_000));
    this.sites = halves[0].some(leads) ? halves : [halves[1], halves[0]];
    assert.ok(this.sites[0].some(leads), "a site has the leader");
  }

  get term(): number {
    return this.arbiter.member?.service.term ?? 0;
  }

  /**
   * Writes through a member at a steady rate.
   * @returns when each successful write began and ended.
   */
  write(at: readonly SimMember[], forMs: number, eachGap = (): void => {}): [number, number][] {
    const { queue, workload } = this.cluster;
    const startUs = queue.nowUs;
    const elapsedMs = (): number => (queue.nowUs - startUs) / 1_000;
    const writes: [number, number][] = [];

    for (let i = 0; elapsedMs() < forMs; i++) {
      const beganMs = elapsedMs();
      workload.probe(at[i % at.length] ?? assert.fail(), (state) => {
        if (state === "done") writes.push([beganMs, elapsedMs()]);
      });
      this.cluster.run(1_000 * writeGapMs);
      eachGap();
    }
    return writes;
  }

  /**
   * @returns the time until writes succeed at the other site, and until that site has the leader.
   */
  lose(site: 0 | 1): { writesMs: number; leaderMs: number; hasArbiterLed: boolean } {
    const survivors = this.sites[site === 0 ? 1 : 0];
    for (const member of this.sites[site]) this.cluster.faults.partial.partition(member);

    let leaderMs = 0;
    let hasArbiterLed = false;
    let elapsedMs = 0;
    const writes = this.write(survivors, 6 * electionMs, () => {
      elapsedMs += writeGapMs;
      if (!survivors.some(leads)) leaderMs = elapsedMs + writeGapMs;
      hasArbiterLed ||= leads(this.arbiter);
    });
    return { writesMs: writes[0]?.[1] ?? Number.POSITIVE_INFINITY, leaderMs, hasArbiterLed };
  }
}

const leads = ({ member }: SimMember): boolean => member?.service.status().role === "leader";

for (const [layout, members] of [
  ["1 + 1 + 1", 3],
  ["2 + 2 + 1", 5],
] as const) {
  const check = (title: string, run: (sites: TwoSites, label: string) => void): void =>
    void test(`${layout}: ${title} (seeds from ${firstSeed})`, () => {
      for (let seed = firstSeed; seed < firstSeed + scaled(2); seed++) {
        run(new TwoSites(members, seed), `seed ${seed}`);
      }
    });

  check("writes do not wait for the arbiter", (sites, label) => {
    const writes = sites.write(sites.sites[0], 1_000);
    const slowestMs = Math.max(...writes.map(([beganMs, endedMs]) => endedMs - beganMs));
    assert.ok(writes.length > 15 && slowestMs < 80, `${label}: ${slowestMs} ms`);
  });

  for (const site of [0, 1] as const) {
    const name = site === 0 ? "the leader's site" : "the other site";
    check(`the arbiter does not lead after the loss of ${name}`, (sites, label) => {
      sites.write(sites.sites[0], 300);
      const { writesMs, hasArbiterLed } = sites.lose(site);
      assert.ok(writesMs <= 2 * electionMs, `${label}: writes resume after ${writesMs} ms`);
      assert.equal(hasArbiterLed, false, label);
    });
  }

  check(
    "an arbiter with the only complete log leads until another voter has caught up",
    (sites, label) => {
      const [lost, survivors] = sites.sites;
      // A member's first write takes one further commit, which is not part of a failover.
      sites.write(survivors, 300);
      for (const member of lost) {
        sites.cluster.faults.partial.delay(member, 10_000_000, [...survivors]);
      }
      assert.ok(sites.write(lost, 300).length > 0, label);

      const { writesMs, leaderMs, hasArbiterLed } = sites.lose(0);
      assert.ok(hasArbiterLed, label);
      assert.ok(writesMs <= 2 * electionMs, `${label}: writes resume after ${writesMs} ms`);
      assert.ok(leaderMs <= 5 * electionMs, `${label}: the site leads after ${leaderMs} ms`);
    },
  );

  check("both sites keep writing when only the link between them fails", (sites, label) => {
    const [near, far] = sites.sites;
    const { term } = sites;

    for (const member of near) sites.cluster.faults.partial.partition(member, [...far]);
    const writes = sites.write([...near, ...far], 8 * electionMs);

    const sentCount = (7 * electionMs) / writeGapMs;
    assert.equal(writes.filter(([beganMs]) => beganMs < 7 * electionMs).length, sentCount, label);
    assert.equal(sites.term, term, label);
  });
}
