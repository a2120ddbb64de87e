// Set-up of one cluster for a whole test run.
import { startTestCluster, type TestCluster } from "./testCluster.ts";

const openClusters = new Set<TestCluster>();

/** Starts the shared cluster for node:test. `quorlet/testing/setup` exports it. */
export async function globalSetup(): Promise<void> {
  await setup();
}

/** Closes the clusters that the set-up has started. `quorlet/testing/setup` exports it. */
export async function globalTeardown(): Promise<void> {
  for (const cluster of [...openClusters].reverse()) await close(cluster);
}

/** Starts the shared cluster for Jest, or for each project of Vitest, which calls the result. */
// biome-ignore lint/style/noDefaultExport: Vitest and Jest look for it.
export default async function setup(): Promise<() => Promise<void>> {
  const cluster = await startTestCluster();
  openClusters.add(cluster);
  return () => close(cluster);
}

async function close(cluster: TestCluster): Promise<void> {
  if (openClusters.delete(cluster)) await cluster.close();
}
