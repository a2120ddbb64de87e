// Set-up of one cluster for a whole test run. node:test (from Node 24 on) uses the named functions,
// Vitest and Jest the default export. Vitest calls the returned function at the end.
import { startTestCluster, type TestCluster } from "./testCluster.ts";

const run: { cluster?: TestCluster } = {};

export async function globalSetup(): Promise<void> {
  run.cluster = await startTestCluster();
}

export async function globalTeardown(): Promise<void> {
  await run.cluster?.close();
}

// biome-ignore lint/style/noDefaultExport: Vitest and Jest look for it.
export default async function setup(): Promise<() => Promise<void>> {
  await globalSetup();
  return globalTeardown;
}
