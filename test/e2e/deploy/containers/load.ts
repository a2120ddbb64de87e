// Writes through the Service with etcd's Go client and with Quorlet's, from the client pod.
import assert from "node:assert/strict";
import { join } from "node:path";
import { Child } from "../../../../bench/harness/child.ts";
import { buildGo } from "../../../support/clients/goClient.ts";
import { projectRoot } from "../../../support/paths.ts";
import type { Namespace } from "./namespace.ts";
import { eventually } from "./shell.ts";

/** What a program in pod/ prints when the file /tmp/stop appears. */
export interface LoadReport {
  readonly client: string;
  readonly writes: number;
  readonly failures: readonly string[];
  readonly slowestMs: number;
  readonly slowestAt: string;
  /** Acknowledged writes that the watch did not deliver exactly once and in order. */
  readonly missedEvents: number;
  readonly hasLease: boolean;
}

const programs = join(projectRoot, "test/e2e/deploy/containers/pod");
const timeoutMs = 120_000;

/** Copies the programs into the client pod, as /tmp/pod. */
export async function installPrograms(namespace: Namespace): Promise<void> {
  await namespace.run(`cp -r "$1" pod`, programs);
  await buildGo(join(programs, "load.go"), namespace.path("pod/load"));
  await namespace.run(`kubectl cp pod client:/tmp/pod
    kubectl exec client -- ln -s /opt/quorlet/lib/node_modules /tmp/pod/node_modules`);
}

function spawnInPod({ env }: Namespace, words: readonly string[]): Child {
  const command = "kubectl";
  return new Child({
    command,
    args: ["--kubeconfig", `${env.KUBECONFIG}`, "exec", "client", "--", ...words],
  });
}

/**
 * Runs `work` while both clients write, watch and hold a lease. Checks that the watches miss
 * nothing.
 * @param options.repeatsWrites makes Quorlet's client retry failed puts.
 */
export async function underLoad(
  namespace: Namespace,
  work: () => Promise<unknown>,
  { repeatsWrites = false } = {},
): Promise<readonly LoadReport[]> {
  await eventually("the pod has its credentials", () => namespace.client("get /app/"));
  await namespace.run("kubectl exec client -- rm -f /tmp/stop");
  const loads = [["/tmp/pod/load"], ["node", "/tmp/pod/loadChild.mjs"]].map((words) =>
    spawnInPod(namespace, [...words, namespace.endpoint, `${repeatsWrites}`]),
  );
  try {
    await Promise.all(loads.map((load) => load.line({ pattern: /^started$/, timeoutMs })));
    await work();
    await namespace.run("kubectl exec client -- touch /tmp/stop");
    const lines = loads.map((load) => load.line({ pattern: /^report (.*)/, timeoutMs }));
    const reports = (await Promise.all(lines)).map(([, json = ""]): LoadReport => JSON.parse(json));
    for (const report of reports) console.log(JSON.stringify(report));
    for (const { client, writes, missedEvents } of reports) {
      assert.ok(writes > 0 && missedEvents === 0, `${client} has missed events`);
    }
    return reports;
  } finally {
    await Promise.all(loads.map((load) => load.kill9()));
  }
}
