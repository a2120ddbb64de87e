// The chart on a Kubernetes cluster: the guides' commands for installation, scaling, lost nodes and
// recovery.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { installPrograms, underLoad } from "./load.ts";
import { chart, imageValues, members, type Namespace } from "./namespace.ts";
import type { Options } from "./options.ts";
import { blockOf, eventually, step } from "./shell.ts";

const guide = "guide/containers.md";
const pods = ["quorlet-0", "quorlet-1", "quorlet-2"];

const upgrade = (namespace: Namespace, values: string): Promise<string> =>
  namespace.run(`helm upgrade quorlet ${chart} --reuse-values --force-conflicts --set '${values}'`);

async function scale(namespace: Namespace, count: number): Promise<void> {
  await namespace.run(`kubectl scale statefulset quorlet --replicas ${count}`);
  await namespace.settles(count);
}

async function hasKey(namespace: Namespace, key: string): Promise<void> {
  await namespace.settles(3);
  assert.match(await eventually("a read", () => namespace.client(`get ${key}`)), /stored/);
}

/** Runs `remove`, and waits until the pod has a new volume and is a voter again. */
async function replacesMember(namespace: Namespace, pod: string, remove: string): Promise<void> {
  const claim = (): Promise<string> => namespace.get(`pvc/data-${pod}`, ".metadata.uid");
  const before = await claim();
  await namespace.run(remove);
  await eventually("the claim is new", async () => assert.notEqual(await claim(), before));
  await namespace.run(`kubectl wait pod/${pod} --for condition=Ready --timeout 5m`);
  await hasKey(namespace, "/app/first");
}

const loseVolume = (namespace: Namespace, pod: string): Promise<void> =>
  replacesMember(namespace, pod, blockOf(guide, "pvc/data-quorlet-0", { "quorlet-0": pod }));

async function install(namespace: Namespace, { image }: Options): Promise<void> {
  await step("the guide installs a cluster with authentication", async () => {
    // Five members must fit on three nodes.
    const values = `${imageValues(image)} --set antiAffinity=preferred`;
    const replacements = { "image.repository=REGISTRY/quorlet": values };
    await namespace.run(blockOf(guide, "helm install", replacements));
    await namespace.storeCredentials();
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    await namespace.apply({ kind: "PersistentVolumeClaim", metadata: { name: "backups" }, spec });
    await namespace.startClientPod(image, "backups");
    await namespace.settles(3);
    await namespace.client("put /app/first stored");
    await assert.rejects(namespace.client("put /other value"), /permission denied/);
  });
  await step("the CronJob renews the certificate in the Secret", async () => {
    const before = await namespace.get("secret/app-quorlet", ".data");
    await namespace.run(`${blockOf(guide, "renew-secret.yml")}
      kubectl create job renew --from cronjob/app-quorlet-renew
      kubectl wait job/renew --for condition=Complete --timeout 5m`);
    assert.notEqual(await namespace.get("secret/app-quorlet", ".data"), before);
  });
}

async function checkScaling(namespace: Namespace): Promise<void> {
  await installPrograms(namespace);
  await underLoad(namespace, async () => {
    await step("helm scales up to 5, and keeps the secret", async () => {
      const secret = await namespace.get("secret/quorlet", ".data");
      await namespace.run(blockOf(guide, "replicas=5"));
      await namespace.settles(5);
      assert.equal(await namespace.get("secret/quorlet", ".data"), secret);
    });
    await step("kubectl scales down to 1", () => scale(namespace, 1));
    await step("the volumes of removed members join again", () => scale(namespace, 5));
    await step("one upgrade replaces the pods and scales down to 3", async () => {
      await upgrade(namespace, "replicas=3,podLabels.team=storage");
      await namespace.settles(3);
    });
  });
  await step("pod 0 without its volume creates no second cluster, and joins later", async () => {
    await scale(namespace, 0);
    await namespace.run(`kubectl delete pvc/data-quorlet-0
      kubectl scale statefulset quorlet --replicas 1`);
    await eventually("pod 0 waits", async () =>
      assert.match(await namespace.run("kubectl logs quorlet-0"), /a cluster existed here/),
    );
    await scale(namespace, 3);
    await hasKey(namespace, "/app/first");
  });
  await step("after a misspelt flag, the printed command starts the cluster", async () => {
    await scale(namespace, 0);
    await upgrade(namespace, "replicas=3,extraArgs={--log-levle=warn}");
    await namespace.run("kubectl wait sts/quorlet --for 'jsonpath={.status.replicas}=3'");
    const notes = await upgrade(namespace, "extraArgs={--log-level=info}");
    await namespace.run(/kubectl .* delete pods .*/.exec(notes)?.[0] ?? assert.fail(notes));
    await namespace.settles(3);
    assert.doesNotMatch(await upgrade(namespace, "replicas=3"), /delete pods/);
  });
}

async function checkRotation(namespace: Namespace): Promise<void> {
  const ca = (line: string): Promise<string> =>
    namespace.run(`kubectl exec quorlet-1 -- quorlet ca ${line}`);
  await step("with new CAs and a new secret, pod 0 replaces its lost member", async () => {
    await ca("rotate --overlap 48h");
    const patch = JSON.stringify({ stringData: { secret: randomUUID() } });
    await namespace.run(`kubectl patch secret quorlet --patch "$1"`, patch);
    await loseVolume(namespace, "quorlet-0");
  });
  await step("it does so again after the old CAs are retired", async () => {
    await namespace.storeCredentials();
    await ca("finish");
    await loseVolume(namespace, "quorlet-0");
  });
}

/** Powers off the nodes of these pods during `work`, and taints them as the guide says. */
async function withoutNodes(
  namespace: Namespace,
  { stop, start }: NonNullable<Options["nodeCommands"]>,
  lost: readonly string[],
  work: () => Promise<unknown>,
): Promise<void> {
  const names = await Promise.all(lost.map((pod) => namespace.get(`pod/${pod}`, ".spec.nodeName")));
  const nodes = [...new Set(names)];
  try {
    for (const node of nodes) await namespace.run(stop, node);
    for (const NODE of nodes) await namespace.run(blockOf(guide, "out-of-service", { NODE }));
    await work();
  } finally {
    for (const node of nodes) {
      await namespace.run(start, node);
      await namespace.run(`kubectl taint node ${node} node.kubernetes.io/out-of-service- || true
        kubectl wait node/${node} --for condition=Ready --timeout 5m`);
    }
  }
}

/** The pods that do not share the node of the client and the backup's volume. */
async function distantPods(namespace: Namespace): Promise<readonly string[]> {
  const [own, ...nodes] = await Promise.all(
    ["client", ...pods].map((pod) => namespace.get(`pod/${pod}`, ".spec.nodeName")),
  );
  const distant = pods.filter((_, i) => nodes[i] !== own);
  assert.ok(distant.length >= 2, `the members must be on different nodes, but are on ${nodes}`);
  return distant;
}

async function enableBackup(namespace: Namespace): Promise<void> {
  await namespace.storeCredentials({
    "app --prefix /app/": "root",
    "app-quorlet": "quorlet-backup",
  });
  await namespace.createKeyFile();
  const toClaim = {
    "s3://backups/main": "/backup/main",
    "backup.envSecret=backup-s3": "backup.existingClaim=backups",
  };
  await namespace.run(blockOf("guide/backup.md", "backup.enabled=true", toClaim));
}

async function backUp(namespace: Namespace, key: string): Promise<void> {
  const { header } = JSON.parse(await namespace.client(`put ${key} stored -w json`));
  const print = "fetch('http://localhost:2381/metrics').then((r) => r.text()).then(console.log)";
  await eventually("the backup has stored the write", async () => {
    const page = await namespace.run(`kubectl exec deploy/quorlet-backup -- node -e "${print}"`);
    assert.ok(Number(/^quorlet_backup_revision (.+)/m.exec(page)?.[1]) >= header.revision);
  });
}

async function recover(namespace: Namespace): Promise<void> {
  const toClaim = {
    "s3://backups/main": "/backup/main",
    "recovery.envSecret=backup-s3": "recovery.claim=backups",
  };
  await namespace.run(blockOf("guide/recovery.md", "recovery.from=", toClaim));
  await hasKey(namespace, "/app/saved");
}

export async function checkChart(namespace: Namespace, options: Options): Promise<void> {
  const { nodeCommands } = options;
  await install(namespace, options);
  await checkScaling(namespace);
  await checkRotation(namespace);
  await step("the backup stores a write", async () => {
    await enableBackup(namespace);
    await backUp(namespace, "/app/saved");
  });
  if (nodeCommands === undefined) {
    console.log("skipped: the loss of nodes needs --stop-node and --start-node");
    await step("the runbook recovers from the backup", () => recover(namespace));
  } else {
    await step("the guide replaces the member of a lost node", async () => {
      const [pod = ""] = await distantPods(namespace);
      await withoutNodes(namespace, nodeCommands, [pod], () => loseVolume(namespace, pod));
      // This moves it to the node that has no member now.
      await loseVolume(namespace, pod);
    });
    await step("the runbook recovers from the loss of a majority of the nodes", async () =>
      withoutNodes(namespace, nodeCommands, await distantPods(namespace), () => recover(namespace)),
    );
  }
  await step("without recovery.from, the cluster and its backup continue", async () => {
    await upgrade(namespace, "recovery.from=");
    await namespace.settles(3);
    await backUp(namespace, "/app/later");
  });
  await step("helm uninstall stops all pods", async () => {
    await namespace.run("helm uninstall quorlet");
    await eventually("no pod is left", async () =>
      assert.equal(await namespace.get(`pods ${members}`, ".items[*].metadata.name"), ""),
    );
  });
}
