// Starts the cluster of `quorlet dev` with its seed data and its faults.
import { isError } from "../../base/builtins.ts";
import { StartError } from "../../base/startError.ts";
import { Client } from "../../client/client.ts";
import { runChaos } from "../../cluster/chaos.ts";
import { Cluster } from "../../cluster/cluster.ts";
import type { ClusterOptions } from "../../cluster/clusterOptions.ts";
import { requireLinks } from "../../cluster/faultOptions.ts";
import { Failure } from "../failure.ts";
import type { KeyFile } from "../import/keyFile.ts";
import type { DevScenario } from "./dev.ts";

type Print = (line: string) => void;

/** Abort the signal before closing the cluster, to end the fault schedule. */
export async function startDevCluster(
  options: ClusterOptions & { readonly signal: AbortSignal },
  scenario: DevScenario,
  print: Print,
): Promise<Cluster> {
  const { seedFile, seedFormat, chaosSeed } = scenario;
  const cluster = await (seedFile === undefined
    ? Cluster.start(options)
    : startSeeded(options, { path: seedFile, format: seedFormat }, print));
  try {
    // The dashboard can add members, whose links are then delayed.
    if (scenario.rttMs > 0 && options.ui !== "write") requireLinks("--rtt", cluster.members);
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

async function startSeeded(
  options: ClusterOptions,
  { path, format }: { readonly path: string; readonly format: DevScenario["seedFormat"] },
  print: Print,
): Promise<Cluster> {
  const { importKeyFile, keyFileOf, readKeyFile } = await import("../import/keyFile.ts");
  const { withSnapshot } = await import("../import/snapshot.ts");
  const { isSnapshot } = await import("../../cluster/restore/snapshotKeys.ts");
  let cluster: Cluster | undefined;
  async function startWith(file: KeyFile): Promise<Cluster> {
    for (const warning of file.warnings) print(`Warning: ${path}: ${warning}`);
    cluster = await Cluster.start(options);
    const { written, kept } = await cluster.asOwner((channel) =>
      importKeyFile(new Client(channel), file, { overwrites: false }),
    );
    print(`Seeded from ${path}: ${written} written, ${kept} skipped.`);
    return cluster;
  }
  try {
    return await (format === undefined && isSnapshot(path)
      ? withSnapshot(path, print, (snapshot) => startWith(keyFileOf(snapshot.current())))
      : startWith(await readKeyFile(path, { format })));
  } catch (cause) {
    await cluster?.close();
    throw cause instanceof Failure ? new StartError(cause.message, { cause }) : cause;
  }
}
