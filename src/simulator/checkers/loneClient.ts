// After the faults, the disks become slow or the members distant, and a single client sends a
// burst. The cluster can finish it within a few round trips, so none of its writes may be rejected.
import type { Prng } from "../../base/prng.ts";
import type { SimCluster } from "../cluster.ts";
import { checkConverges } from "./progress.ts";
import { check } from "./violation.ts";

/** With the smallest window of the simulator, each of them takes a round trip. */
const burstPuts = 100;
const syncUsMax = 300_000;
const oneWayUsMax = 100_000;
/** The time for the members to elect a leader after the last fault. */
const settleUs = 5_000_000;

export function checkLoneClient(cluster: SimCluster, random: Prng): void {
  const { members, network, workload, sites } = cluster;
  const member = members[random.integer(members.length)];
  // The write queue of a small memory budget does not hold the burst.
  if (member === undefined || cluster.config.features.memoryBytes > 0) return;

  cluster.run(settleUs);
  const syncUs = random.oneIn(3) ? 0 : random.integer(syncUsMax);
  const oneWayUs = syncUs > 0 ? 0 : random.integer(oneWayUsMax);
  for (const from of members) {
    from.disk.delaySyncs(syncUs);
    for (const to of members) network.slow(from.id, to.id, oneWayUs);
  }

  let served = 0;
  for (let i = 0; i < burstPuts; i++) {
    workload.probe(member, (state) => {
      if (state === "done") served++;
    });
  }
  checkConverges(cluster);

  sites.count(syncUs > 0 ? "loneClient.slowDisk" : "loneClient.distant");
  check(
    served === burstPuts,
    "fairness",
    () => `m${member.id} serves only ${served} of the ${burstPuts} puts of its only client`,
  );
}
