// Set-up of one cluster for a whole test run. node:test (from Node 24 on) uses the named functions,
// Vitest and Jest the default export. Vitest calls it once for each project, and at the end calls
// each function that it has returned.
import { startTestCluster, type TestCluster } from "./testCluster.ts";

const openClusters = new Set<TestCluster>();

export async function globalSetup(): Promise<void> {
  await setup();
}

export async function globalTeardown(): Promise<void> {
  for (const cluster of [...openClusters].reverse()) await close(cluster);
}

// biome-ignore lint/style/noDefaultExport: Vitest and Jest look for it.
export default async function setup(): Promise<() => Promise<void>> {
  const cluster = await startTestCluster();
  openClusters.add(cluster);
  return () => close(cluster);
}

async function close(cluster: TestCluster): Promise<void> {
  if (openClusters.delete(cluster)) await cluster.close();
}
