// Real processes in network namespaces recover from partial faults, and their history is
// linearizable. QUORLET_HOSTS_MEMBERS and QUORLET_HOSTS_ROUNDS enlarge the run.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Settled } from "../chaos/checkers/settled.ts";
import { HostCluster } from "./hostCluster.ts";
import { Lab, noLabReason } from "./lab.ts";
import { partialFaults } from "./partialFaults.ts";
import { describePhase, underLoad } from "./phase.ts";
import { noSlowDisksReason, SlowDisks } from "./slowDisks.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const members = Number(process.env.QUORLET_HOSTS_MEMBERS ?? 3);
const rounds = Number(process.env.QUORLET_HOSTS_ROUNDS ?? 1);
const skip = noLabReason() || noSlowDisksReason();

test(`histories are linearizable under partial faults (seed ${seed})`, { skip }, async (t) => {
  const hosts = Array.from({ length: members }, (_, i) => i + 1);
  const disks = new SlowDisks();
  const settled = new Settled();
  const timing = { tickMs: 100, electionMs: 1_000 };
  await using lab = await Lab.start(members);
  await using cluster = new HostCluster(lab, timing, (host) => disks.environment(host));
  await cluster.begin(hosts);

  const phases = Array.from({ length: rounds }, () => Object.entries(partialFaults)).flat();
  for (const [i, [name, inject]] of phases.entries()) {
    await t.test(name, async (phase) => {
      const note = (text: string): void => phase.diagnostic(text);
      const result = await underLoad(
        { cluster, settled, seed: seed * 1_000 + i, note },
        async () => {
          const leader = await cluster.leader();
          const [first, ...rest] = hosts.filter((host) => host !== leader);
          assert.ok(leader !== 0 && first !== undefined, "there is a leader and a follower");

          const startMs = performance.now();
          try {
            await inject({ lab, disks, cluster, leader, followers: [first, ...rest] });
            note(`the fault lasted ${Math.round(performance.now() - startMs)} ms`);
          } finally {
            for (const host of hosts) disks.setDelay(host, 0);
            await lab.heal();
          }
        },
      );
      note(describePhase(result));
    });
  }
});
