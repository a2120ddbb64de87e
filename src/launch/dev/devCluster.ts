// Starts the cluster of `quorlet dev` with its seed data and its faults.
import { isError } from "../../base/builtins.ts";
import { StartError } from "../../base/startError.ts";
import { Cluster } from "../../cluster/cluster.ts";
import type { ClusterOptions } from "../../cluster/clusterOptions.ts";
import { runChaos } from "../../cluster/faults/chaos.ts";
import { requireLinks } from "../../cluster/faults/faultOptions.ts";
import type { DevScenario } from "./dev.ts";

type Print = (line: string) => void;

type DevOptions = ClusterOptions & { readonly signal: AbortSignal };

export interface DevCluster {
  readonly cluster: Cluster;
  /** HOST:PORT of the gateway, if there is one. */
  readonly gateway: string | undefined;
}

/** Abort the signal before closing the cluster, to end the fault schedule and the gateway. */
export async function startDev(
  options: DevOptions,
  scenario: DevScenario,
  print: Print,
): Promise<DevCluster> {
  const { host = "127.0.0.1", signal } = options;
  if (scenario.gatewayPort === undefined) {
    return { cluster: await startDevCluster(options, scenario, print), gateway: undefined };
  }

  const { bindDevGateway } = await import("./devGateway.ts");
  const gateway = await bindDevGateway({ host, port: scenario.gatewayPort }, print);
  signal.addEventListener("abort", gateway.close);
  try {
    const gatewayUrl = `http://${gateway.endpoint}`;
    const cluster = await startDevCluster({ ...options, gatewayUrl }, scenario, print);
    if (!signal.aborted) await gateway.follow(cluster.endpoints);
    return { cluster, gateway: gateway.endpoint };
  } catch (error) {
    gateway.close();
    throw error;
  }
}

/** Starts only the members. */
export async function startDevCluster(
  options: DevOptions,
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
