// After the faults, the members become distant and receive a few writes per second, for long enough
// that the probes rest and store commits are postponed. Every write must still reach every store.
import type { Prng } from "../../base/prng.ts";
import type { SimCluster } from "../cluster.ts";
import { checkConverges } from "./progress.ts";
import { check } from "./violation.ts";

const writeCount = 24;
const writeGapUs = 370_000;
const oneWayUsMin = 25_000;
/** The longest delay of a postponed store commit, with a margin for slow clocks and stores. */
const storedWithinUs = 10_000_000;

/** The present leader would remember the short distance for another minute. */
function replaceLeader({ members }: SimCluster): void {
  const leader = members.find(({ member }) => member?.service.status().role === "leader");
  const successor = members.find((member) => member !== leader);
  if (leader === undefined || successor === undefined) return;

  const completion = { onResult: () => {}, onRejected: () => {} };
  leader.request((service) => service.transferLeadership(successor.id, completion));
}

export function checkLightLoad(cluster: SimCluster, random: Prng): void {
  const { members, network, workload, queue } = cluster;
  const oneWayUs = oneWayUsMin + random.integer(oneWayUsMin);
  for (const from of members) {
    for (const to of members) network.slow(from.id, to.id, oneWayUs);
  }
  replaceLeader(cluster);

  for (let i = 0; i < writeCount; i++) {
    const member = members[random.integer(members.length)];
    if (member !== undefined) workload.probe(member, () => {});
    cluster.run(writeGapUs);
  }
  network.heal();
  checkConverges(cluster);

  const deadlineUs = queue.nowUs + storedWithinUs;
  const applied = members[0]?.applier?.applied ?? 0;
  for (const member of members) {
    while ((member.applier?.store.savedApplied.index ?? applied) < applied) {
      check(queue.nowUs < deadlineUs, "liveness", () => `m${member.id} does not store a trickle`);
      cluster.run(writeGapUs);
    }
  }
  checkConverges(cluster);
}
