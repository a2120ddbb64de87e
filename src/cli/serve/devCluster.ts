// Starts the cluster of `quorlet dev` with its seed data and its faults.
import { isError } from "../../base/builtins.ts";
import { StartError } from "../../base/startError.ts";
import { Cluster } from "../../cluster/cluster.ts";
import type { ClusterOptions } from "../../cluster/clusterOptions.ts";
import { runChaos } from "../../cluster/faults/chaos.ts";
import { requireLinks } from "../../cluster/faults/faultOptions.ts";
import type { DevScenario } from "./dev.ts";

type Print = (line: string) => void;

/** Abort the signal before closing the cluster, to end the fault schedule. */
export async function startDevCluster(
  options: ClusterOptions & { readonly signal: AbortSignal },
  scenario: DevScenario,
  print: Print,
): Promise<Cluster> {
  const { seedFiles, chaosSeed } = scenario;
  let cluster: Cluster;
  if (seedFiles.length === 0) {
    cluster = await Cluster.start(options);
  } else {
    const { startSeeded } = await import("./devSeed.ts");
    cluster = await startSeeded(options, scenario, print);
  }

  try {
    // The dashboard can add members, whose links are then delayed.
    if (scenario.rttMs > 0 && !scenario.mayAddMembers) requireLinks("--rtt", cluster.members);
    await prepareNetwork(cluster, scenario, print);
  } catch (cause) {
    await cluster.close();
    throw isError(cause) ? new StartError(cause.message, { cause }) : cause;
  }

  if (chaosSeed !== undefined) void runChaos(cluster, chaosSeed, options.signal, print);
  return cluster;
}

async function prepareNetwork(
  cluster: Cluster,
  { rttMs, proxies }: DevScenario,
  print: Print,
): Promise<void> {
  if (rttMs > 0) {
    cluster.faults.setRegions(rttMs);
    await cluster.faults.applied();
    print(`Simulating three regions with a round-trip time of ${rttMs} ms.`);
  }

  for (const options of proxies) {
    const { name, endpoints } = await cluster.proxy(options);
    print(`Proxy ${name}: ${endpoints.join()}`);
  }
}
