// The command `dev`: starts a cluster, prints its state and stops it in order.
import { ownName } from "../../cli/output/printedCommand.ts";
import type { Cluster } from "../../cluster/cluster.ts";
import type { ClusterOptions } from "../../cluster/clusterOptions.ts";
import { servingStatus } from "../../cluster/serviceManager.ts";
import { admittingCheck, forwardHealthSocket } from "../image/healthSocket.ts";
import { printError, printInfo, printReady, printWarning, table } from "../output/print.ts";
import { manageFreedMemory } from "../serve/freedMemory.ts";
import { printNotice, setUpServerProcess } from "../serve/serverProcess.ts";
import type { DevConfig } from "./dev.ts";

export async function runDev({ warnings, scenario, ...config }: DevConfig): Promise<void> {
  for (const warning of warnings) printError(warning);
  if (scenario.command.length > 0) {
    const { runWithCluster } = await import("./devCommand.ts");
    process.exitCode = await runWithCluster(config, scenario, printError);
    return;
  }

  const { startDev } = await import("./devCluster.ts");
  const { manager, shutdown } = setUpServerProcess();
  const exitIfAllFailed = async (): Promise<void> => {
    // The process also exits if the other members were killed.
    process.exitCode = 1;
    const { cluster } = (await starting.catch(() => undefined)) ?? {};
    if (cluster?.members.every(({ state }) => state === "failed")) {
      await cluster.close().finally(() => shutdown.exit());
    }
  };

  const starting = startDev(
    {
      ...admittingCheck(config),
      onMember: (notice) => {
        printNotice(notice);
        if (notice.kind === "failed") void exitIfAllFailed();
      },
      onWaiting: (awaited) => manager?.starting(awaited),
      signal: shutdown.signal,
    },
    scenario,
    printInfo,
  );

  shutdown.closes(async () => {
    const { cluster } = (await starting.catch(() => undefined)) ?? {};
    await cluster?.drain();
    await cluster?.close();
  });

  try {
    const { cluster, gateway } = await starting;
    manageFreedMemory(config.memoryBudgetBytes, printWarning);
    forwardHealthSocket(gateway ?? cluster.endpoints[0] ?? "");
    printCluster(cluster, gateway, config);
    manager?.ready(`${servingStatus} at ${cluster.endpoints.join()}`);
  } catch (error) {
    if (!shutdown.signal.aborted) throw error;
  }
}

function printCluster(
  cluster: Cluster,
  gateway: string | undefined,
  { dataDir, ui, transport }: ClusterOptions,
): void {
  const rows = cluster.members.map(({ name, id, peerUrl, endpoint, role }) => {
    const row = [name, id.toString(16)];
    if (transport === "ws") row.push(peerUrl ?? "");
    row.push(`http://${endpoint}`, role);
    return row;
  });
  const peerColumn = transport === "ws" ? ["PEER URL"] : [];
  printInfo(table([["NAME", "ID", ...peerColumn, "CLIENT URL", "ROLE"], ...rows]));
  printInfo("");

  printInfo(
    dataDir === undefined ? "Data: in memory (lost when this process exits)." : `Data: ${dataDir}`,
  );
  printInfo("All members run in this process. In production, run one member per host.");
  const endpoints = cluster.endpoints.join();
  if (gateway !== undefined) printInfo(`Gateway: ${gateway} (one address for all members)`);
  if (ui !== "off") printInfo(`Dashboard: http://${gateway ?? cluster.endpoints[0]}/ui/`);
  printInfo(`Try: ${ownName(process.env)} put greeting hello --endpoints ${gateway ?? endpoints}`);
  printInfo("");
  printReady(endpoints);
}
