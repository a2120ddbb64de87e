// Rolling restarts, a drained node and an upgrade, while clients write through the Service.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { installPrograms, type LoadReport, underLoad } from "./load.ts";
import { chart, imageValues, type Namespace } from "./namespace.ts";
import type { Options } from "./options.ts";
import { blockOf, eventually, step } from "./shell.ts";

/** These clusters run without authentication, so the guide's command must omit --prefix. */
const withFullAccess = { "app --prefix /app/": "app" };

const restarts = 5;
/**
 * Two pauses of gRPC's backoff, if the Service sends a client to a pod that has closed its port.
 */
const reconnectMsMax = 3_000;
/**
 * How long the outdated DNS responses last after the last pod is deleted. It includes the preStop
 * hook.
 */
const outdatedMs = 15_000;

function checkReports(reports: readonly LoadReport[], slowestMsMax: number): void {
  for (const { client, failures, slowestMs, hasLease } of reports) {
    assert.deepEqual(failures, [], `requests of ${client} have failed`);
    assert.ok(hasLease, `${client} has lost its lease`);
    assert.ok(slowestMs <= slowestMsMax, `a request of ${client} took ${slowestMs} ms`);
  }
}

/** Makes the members use the DNS server in the client pod, since not every cluster has a cache. */
async function useOwnDns(namespace: Namespace): Promise<void> {
  await namespace.run(
    "kubectl exec client -- sh -c 'setsid --fork node /tmp/pod/dnsChild.mjs >/tmp/dns.log 2>&1'",
  );
  const search = await namespace.run("kubectl exec client -- grep ^search /etc/resolv.conf");
  const dnsConfig = {
    nameservers: [await namespace.get("pod/client", ".status.podIP")],
    searches: search.split(" ").slice(1),
  };
  const patch = { spec: { template: { spec: { dnsPolicy: "None", dnsConfig } } } };
  await namespace.run(`kubectl patch statefulset quorlet --patch "$1"`, JSON.stringify(patch));
}

/**
 * Restarts the pods while the names keep their old addresses, so that pod 0 is the others' relay.
 */
async function restartWithOutdatedNames(namespace: Namespace): Promise<void> {
  for (const pod of ["quorlet-0", "quorlet-1", "quorlet-2"]) {
    const name = `${pod}.quorlet-members.${namespace.name}.svc.cluster.local`;
    const address = await namespace.get(`pod/${pod}`, ".status.podIP");
    await eventually(`${name} is known`, () =>
      namespace.run(`kubectl exec quorlet-0 -- getent ahosts ${name} | grep -w ${address}`),
    );
  }
  await namespace.run("kubectl exec client -- touch /tmp/frozen");
  await namespace.run(`kubectl rollout restart statefulset/quorlet
    kubectl wait pod/quorlet-0 --for 'jsonpath={.metadata.deletionTimestamp}' --timeout 5m`);
  const thawed = sleep(outdatedMs).then(() =>
    namespace.run("kubectl exec client -- rm /tmp/frozen"),
  );
  const otherLog = await namespace.run("kubectl logs quorlet-1");
  await thawed;
  assert.match(otherLog, /relaying through another member/, "the responses were not outdated");
  await namespace.settles(3);
}

async function drainNode(namespace: Namespace): Promise<void> {
  const node = await namespace.get("pod/quorlet-0", ".spec.nodeName");
  try {
    // The selector leaves the pods of other namespaces alone.
    await namespace.run(`kubectl label pod quorlet-0 drain=${namespace.name}
      kubectl drain ${node} --delete-emptydir-data --pod-selector drain=${namespace.name}`);
  } finally {
    await namespace.run(`kubectl uncordon ${node}`);
  }
  await namespace.settles(3);
}

export async function checkRestarts(namespace: Namespace, options: Options): Promise<void> {
  await namespace.startClientPod(options.image);
  await installPrograms(namespace);
  await step("three members start on three nodes", async () => {
    const values = `replicas=0,${imageValues(options.image)}`;
    await namespace.run(`helm install quorlet ${chart} --set ${values}`);
    await useOwnDns(namespace);
    await namespace.run(`kubectl scale statefulset quorlet --replicas 3
      kubectl rollout status statefulset/quorlet`);
    await namespace.storeCredentials(withFullAccess);
    await namespace.settles(3);
  });
  const reports = await underLoad(namespace, async () => {
    await step("rolling restart 1, with outdated names", () => restartWithOutdatedNames(namespace));
    for (let n = 2; n <= restarts; n++) {
      await step(`rolling restart ${n}`, async () => {
        await namespace.run("kubectl rollout restart statefulset/quorlet");
        await namespace.settles(3);
      });
    }
    await step("a node is drained", () => drainNode(namespace));
  });
  checkReports(reports, options.slowestMs);
}

/**
 * The upgrade notes' steps for a release whose members do not wait for those that they relay for.
 */
async function withLastPodDelayed(
  namespace: Namespace,
  upgrade: () => Promise<unknown>,
): Promise<void> {
  const setPartition = (partition: number): Promise<string> =>
    namespace.run(
      `kubectl patch statefulset quorlet --patch "$1"`,
      JSON.stringify({ spec: { updateStrategy: { rollingUpdate: { partition } } } }),
    );
  await setPartition(1);
  await upgrade();
  await namespace.run("kubectl rollout status statefulset/quorlet; sleep 30");
  await setPartition(0);
}

export async function checkUpgrade(namespace: Namespace, options: Options): Promise<void> {
  const previous = options.previous ?? assert.fail();
  await step("the previous release starts", async () => {
    const install = `helm install quorlet "$1" --set ${imageValues(previous.image)}`;
    await namespace.run(`${install}; kubectl rollout status statefulset/quorlet`, previous.chart);
    await namespace.storeCredentials(withFullAccess);
    await namespace.startClientPod(options.image);
    await installPrograms(namespace);
    await namespace.settles(3);
  });
  // The pods of releases up to 0.9.1 have no such hook.
  const isGraceful = (await namespace.get("pod/quorlet-0", "..preStop")) !== "";
  const values = { "image.tag=VERSION": imageValues(options.image) };
  const upgrade = () => namespace.run(blockOf("guide/containers.md", "image.tag=VERSION", values));
  const work = () =>
    step("the guide's command upgrades it", async () => {
      await (isGraceful ? upgrade() : withLastPodDelayed(namespace, upgrade));
      await namespace.settles(3);
    });
  const reports = await underLoad(namespace, work, { repeatsWrites: !isGraceful });
  const images = await namespace.get("pods", ".items[*].spec.containers[*].image");
  assert.deepEqual([...new Set(images.split(" "))], [options.image]);
  checkReports(reports, options.slowestMs + (isGraceful ? 0 : reconnectMsMax));
}
