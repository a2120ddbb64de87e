// Fault scenarios under load for any cluster on several hosts. Every history is verified.
import assert from "node:assert/strict";
import { Settled } from "../chaos/checkers/settled.ts";
import { drawFaults, everyKind, type HostFault, injectFault } from "./faults.ts";
import { HostCluster } from "./hostCluster.ts";
import { describePhase, underLoad } from "./phase.ts";
import type { Site } from "./site.ts";

const timing = { tickMs: 50, electionMs: 500 };

export interface ScenarioParts {
  readonly site: Site;
  readonly seed: number;
  /** Receives progress messages. */
  readonly note: (what: string) => void;
}

/**
 * On five hosts, the cluster grows, suffers faults, restarts host by host, loses a disk and
 * shrinks.
 * @param parts.faultCount every eight faults include each kind once; one takes about two seconds.
 */
export async function runFullLifecycle(
  parts: ScenarioParts & { readonly faultCount: number },
): Promise<void> {
  await using cluster = new HostCluster(parts.site, timing);
  const play = phaseRunner(parts, cluster);
  await cluster.begin([1]);
  await play("from one host to three", async () => {
    for (const host of [2, 3]) await cluster.add(host);
  });
  await play("harm", injectFaults(parts, cluster, { count: parts.faultCount, kinds: everyKind }));
  await play("a rolling restart", async () => {
    for (const host of cluster.occupiedHosts) await cluster.restartGracefully(host);
  });
  await play("another disk for one host", async (note) => {
    const host = await cluster.leader();
    note(`h${host} is lost with its disk`);
    await cluster.host(host).kill();
    await cluster.remove(host);
    await cluster.add(host);
  });
  await play("from three hosts to five", async () => {
    for (const host of [4, 5]) await cluster.add(host);
  });
  for (const host of [4, 5]) {
    assert.match(
      cluster.host(host).output,
      /applied snapshot/,
      "it joined by snapshot, under load",
    );
  }
  await play("from five hosts to one", async (note) => {
    while (cluster.occupiedHosts.length > 1) {
      const leader = await cluster.leader();
      const host =
        cluster.occupiedHosts.length % 2 === 0 ? leader : (cluster.occupiedHosts[0] ?? leader);
      note(`h${host} is removed`);
      await cluster.remove(host);
    }
  });
  assert.deepEqual(
    (await cluster.members()).map(({ host }) => host),
    cluster.occupiedHosts,
  );
}

/** A cluster of three on ways that fail. */
export async function runNetworkFaults(parts: ScenarioParts): Promise<void> {
  await using cluster = new HostCluster(parts.site, timing);
  await cluster.begin([1, 2, 3]);
  const kinds = ["isolate", "deafen"] as const;
  const act = injectFaults(parts, cluster, { count: kinds.length, kinds });
  await phaseRunner(parts, cluster)("hard times", act);
}

type PhaseAction = (note: (what: string) => void) => Promise<void>;
type RunPhase = (name: string, act: PhaseAction) => Promise<void>;

function phaseRunner({ seed, note }: ScenarioParts, cluster: HostCluster): RunPhase {
  const settled = new Settled();
  let phase = 0;
  return async (name, act) => {
    phase++;
    const inner = (what: string): void => note(`  ${what}`);
    const result = await underLoad(
      { cluster, settled, seed: seed * 100 + phase, note: inner },
      act,
    );
    note(`${name}: ${describePhase(result)}`);
  };
}

function injectFaults(
  { site, seed }: ScenarioParts,
  cluster: HostCluster,
  drawn: { readonly count: number; readonly kinds: readonly HostFault["kind"][] },
): PhaseAction {
  return async (note) => {
    for (const fault of drawFaults(seed, { ...drawn, hosts: cluster.occupiedHosts })) {
      await injectFault(fault, { site, cluster, note });
    }
  };
}
