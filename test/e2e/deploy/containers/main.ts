// npm run test:containers -- [chart|compose] [--ipv6], as root: runs the commands that the Helm chart and
// the Compose files render. It needs helm, kubectl, kube-apiserver, kube-controller-manager, docker-compose and ip.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { generateIdentity } from "age-encryption";
import type { Child } from "../../../../bench/harness/child.ts";
import { fieldsOf, listOf } from "../../../../src/server/enrollment/protocol.ts";
import { Phase } from "../../../../src/server/enrollment/trustState.ts";
import { LocalMember } from "../../../../src/setup/localMember.ts";
import { exportedVariables, succeeds } from "../../../support/servers/setupHost.ts";
import {
  addName,
  addressOf,
  createNetwork,
  hostCount,
  run,
  spawnOn,
  until,
  volume,
  withPort,
} from "./hosts.ts";
import { callJson, Kubelet, startControlPlane, startPod } from "./kubernetes.ts";

interface Credentials {
  readonly directory: string;
  /** Runs a client command with them on host 0. */
  spawn(line: string): Child;
}

const chart = ".deploy/helm/quorlet";
const ordinals = Array.from({ length: hostCount }, (_, ordinal) => ordinal);
const kubelet = new Kubelet();
const services = new Map<number, Child>();
const writesMax = 10_000;

const exec = (ordinal: number, dataDir: string, line: string): Promise<string> =>
  succeeds(spawnOn(ordinal, line.split(" "), { ETCD_DATA_DIR: dataDir }));

/** Issues credentials on member 0, and writes to it until the returned check is called. */
async function startWriter(dataDir: string, servername: string): Promise<() => Promise<void>> {
  const prefix = `${Date.now()}/`;
  const out = volume(prefix);
  await exec(0, dataDir, `credentials app --out ${out}`);
  const [ca, cert, key] = ["ca.crt", "client.crt", "client.key"].map((name) =>
    readFileSync(`${out}/${name}`),
  );
  const post = <T>(method: string, body: object): Promise<T> =>
    callJson(
      `https://${withPort(addressOf(0), 2379)}/v3/kv/${method}`,
      { method: "POST", ca, cert, key, servername, agent: false },
      body,
    );
  const acknowledged: string[] = [];
  let isStopped = false;
  const writing = (async () => {
    for (let n = 0; n < writesMax && !isStopped; n++) {
      const key = btoa(`${prefix}${n}`);
      if (await post("put", { key }).catch(() => false)) acknowledged.push(key);
      await sleep(100);
    }
  })();
  return async () => {
    isStopped = true;
    await writing;
    const { kvs } = await post<{ kvs: { key: string }[] }>("range", {
      key: btoa(prefix),
      range_end: "AA==",
    });
    const stored = new Set(kvs.map(({ key }) => key));
    assert.ok(acknowledged.length > 0 && acknowledged.every((key) => stored.has(key)));
    console.log(`ok all ${acknowledged.length} acknowledged writes are stored`);
  };
}

/** Member 0, whose loopback address is in another network namespace. */
function memberIn(dataDir: string): LocalMember {
  const local = new LocalMember(dataDir);
  local.localUrl = async () => `https://${withPort(addressOf(0), 2380)}`;
  return local;
}

async function hasVoters(dataDir: string, count: number): Promise<boolean> {
  const members = listOf((await memberIn(dataDir).currentMembers()).members).map(fieldsOf);
  return members.length === count && members.every((member) => !member.isLearner);
}

async function issueCredentials(dataDir: string, user: string): Promise<Credentials> {
  const directory = volume(randomUUID());
  const printed = await exec(0, dataDir, `credentials ${user} --out ${directory}`);
  const env = { ...exportedVariables(printed), ETCDCTL_ENDPOINTS: "https://localhost:2379" };
  return { directory, spawn: (line) => spawnOn(0, line.split(" "), env) };
}

/** Writes the key "saved", and stops the backup once it has stored that write. */
async function saveKey(client: Credentials, backup: Child, metricsHost: number): Promise<void> {
  const storedRevision = async (): Promise<number> => {
    assert.ok(backup.running, backup.output);
    const page = await fetch(`http://${withPort(addressOf(metricsHost), 2381)}/metrics`);
    return Number(/^quorlet_backup_revision (.+)/m.exec(await page.text())?.[1]);
  };
  await until(
    "the backup stores a snapshot and reports it",
    async () => (await storedRevision()) > 0,
  );
  const { header } = JSON.parse(await succeeds(client.spawn("put saved before-the-loss -w json")));
  await until("it stores a later write", async () => (await storedRevision()) >= header.revision);
  await backup.stop();
}

async function checkRecovered(client: Credentials): Promise<void> {
  assert.match(await succeeds(client.spawn("get saved")), /before-the-loss/);
  console.log("ok a client reads the restored key with its old certificate");
}

async function createKeyFile(): Promise<string> {
  const file = `${volume(randomUUID())}/key.txt`;
  writeFileSync(file, `${await generateIdentity()}\n`);
  return file;
}

const upgrade = (values: string): Promise<string> =>
  run(`helm upgrade quorlet ${chart} --reuse-values --force-conflicts --set ${values}`);

/** Installs the chart of release 0.4.1, with a tag that Helm stores as a number. */
async function installReleasedChart(): Promise<void> {
  const directory = volume("released");
  await run(`git archive --output ${directory}/chart.tar 6301f553 ${chart}`);
  await run(`tar --extract --directory ${directory} --file ${directory}/chart.tar`);
  await run(`helm install quorlet ${directory}/${chart} --set image.tag=20261226`);
}

/** Enables an encrypted backup to a claim, with the CAs. */
async function enableBackup(dataDir: string): Promise<void> {
  const { directory } = await issueCredentials(dataDir, "root");
  await run(`kubectl create secret generic quorlet-backup --from-file ${directory}`);
  await run(`kubectl create secret generic backup-key --from-file ${await createKeyFile()}`);
  const spec = { accessModes: ["ReadWriteMany"], resources: { requests: { storage: "1Gi" } } };
  await create({ kind: "PersistentVolumeClaim", metadata: { name: "backups" }, spec });
  const values = [
    "enabled=true",
    "to=/backup/main",
    "existingClaim=backups",
    "includeCas=true",
    "filesSecret=backup-key",
    "extraArgs={--key-file=/etc/quorlet/backup/key.txt}",
  ];
  await upgrade(values.map((value) => `backup.${value}`).join());
  addName(0, "quorlet.default.svc");
  addName(0, "quorlet-members.default.svc.cluster.local");
}

/** Runs the backup's pod on host 4, once the API server has accepted it. */
async function startBackupPod(): Promise<Child> {
  const { template } = JSON.parse(await run("kubectl get deployment quorlet-backup -o json")).spec;
  const pod = { ...template, kind: "Pod", metadata: { ...template.metadata, name: "backup" } };
  await create(pod, "--dry-run=server");
  return (await startPod(4, pod)).child;
}

async function create(object: object, ...flags: readonly string[]): Promise<void> {
  const file = `${volume("objects")}/object.json`;
  writeFileSync(file, JSON.stringify({ apiVersion: "v1", ...object }));
  await run(`kubectl create --filename ${file}`, ...flags);
}

async function checkChart(): Promise<void> {
  const controlPlane = await startControlPlane();
  const { containers, down } = kubelet;
  const first = (): string => containers.get(0)?.dataDir ?? "";
  const settles = (title: string, count: number): Promise<void> =>
    until(title, async () => {
      const ready = [...containers.values()].filter((one) => one.isReady && one.child.running);
      return containers.size === count && ready.length === count && hasVoters(first(), count);
    });
  const replacesPods = async (title: string, values: string): Promise<void> => {
    const before = [...containers.values()].map(({ podId }) => podId);
    await upgrade(values);
    await until(title, async () =>
      [0, 1, 2].every((n) => !before.includes(containers.get(n)?.podId ?? `${before[0]}`)),
    );
  };
  const scale = (count: number): Promise<string> =>
    run(`kubectl scale statefulset quorlet --replicas ${count}`);
  const loseVolume = async (): Promise<void> => {
    down.add(0);
    await until("pod 0 is down", async () => !containers.has(0));
    // kubectl can mistake the new claim for the old one, and wait for ever.
    await run("kubectl delete --wait=false pvc/data-quorlet-0 pod/quorlet-0");
    down.delete(0);
  };
  for (const n of ordinals) addName(n, `quorlet-${n}.quorlet-members.default.svc.cluster.local`);
  await installReleasedChart();
  await kubelet.mountSecrets();
  for (const ordinal of ordinals) void kubelet.keepRunning(ordinal);
  await settles("the released chart forms a cluster of 3", 3);
  await replacesPods("an upgrade from it replaces every pod", "podLabels.team=storage");
  await settles("the cluster continues", 3);
  const podJson = await run("kubectl get pod quorlet-0 -o json");
  for (const text of ['"quorlet:20261226"', '"runAsUser": 10001'])
    assert.ok(podJson.includes(text));
  const secret = await run("kubectl get secret quorlet -o jsonpath={.data}");
  const checkWrites = await startWriter(first(), "quorlet.default.svc");
  await upgrade("replicas=5");
  await settles("helm scales up to 5", 5);
  assert.equal(await run("kubectl get secret quorlet -o jsonpath={.data}"), secret);
  down.add(4);
  await until("pod 4 is down", async () => !containers.has(4));
  await scale(3);
  await settles("kubectl scales down to 3 while pod 4 is down", 3);
  down.clear();
  const reachesPhase = (title: string, phase: number): Promise<void> =>
    until(title, async () => {
      const status = await memberIn(first()).request("ca-status");
      return status.generation === 2 && status.phase === phase;
    });
  await memberIn(first()).request("ca-rotate", { overlapMs: 3_600_000 });
  await reachesPhase("the CAs are rotated", Phase.overlap);
  const replaced = JSON.stringify({ stringData: { secret: randomUUID() } });
  await run("kubectl patch secret quorlet --patch", replaced);
  await kubelet.mountSecrets();
  await loseVolume();
  await settles("with new CAs and a new secret, pod 0 replaces its lost member", 3);
  await scale(1);
  await settles("kubectl scales down to 1", 1);
  await scale(5);
  await settles("the volumes of removed members join again", 5);
  await replacesPods(
    "a rolling update replaces every pod",
    "replicas=3,extraArgs={--log-level=warn}",
  );
  await settles("the same upgrade scales down to 3", 3);
  await scale(0);
  await until("all pods stop", async () => containers.size === 0);
  await run("kubectl delete pvc/data-quorlet-0");
  await scale(1);
  await until("pod 0 alone creates no second cluster", async () =>
    /a cluster existed here/.test(containers.get(0)?.child.output ?? ""),
  );
  await scale(3);
  await settles("pod 0 joins when the others return", 3);
  await checkWrites();
  await memberIn(first()).request("ca-finish");
  await reachesPhase("the overlap ends", Phase.complete);
  await loseVolume();
  await settles("it does so again after the old CAs are retired", 3);
  await enableBackup(first());
  const client = await issueCredentials(first(), "app");
  await saveKey(client, await startBackupPod(), 4);
  await upgrade("replicas=0");
  await until("all pods stop", async () => containers.size === 0);
  await run("kubectl delete pvc --selector app.kubernetes.io/instance=quorlet");
  await upgrade(
    "replicas=3,recovery.from=/backup/main,recovery.claim=backups,recovery.keySecret=backup-key",
  );
  await settles("after the loss of all volumes, the backup becomes a cluster of 3", 3);
  await checkRecovered(client);
  await replacesPods("clearing recovery.from replaces every pod", "recovery.from=");
  await settles("the recovered cluster continues", 3);
  await saveKey(client, await startBackupPod(), 4);
  await upgrade("replicas=0");
  await until("all pods stop", async () => containers.size === 0);
  await upgrade("replicas=3,extraArgs={--log-levle=warn}");
  await until("with a misspelt flag, three pods exist and none is ready", async () => {
    const { status } = JSON.parse(await run("kubectl get statefulset quorlet -o json"));
    return status.replicas === 3 && !status.readyReplicas;
  });
  const notes = await upgrade("extraArgs={--log-level=warn}");
  await run(/kubectl .* delete pods .*/.exec(notes)?.[0] ?? assert.fail(notes));
  await settles("the command that the correcting upgrade prints starts the cluster", 3);
  assert.doesNotMatch(await upgrade("replicas=3"), /delete/);
  await run("helm uninstall quorlet");
  await until("helm uninstall stops all pods", async () => containers.size === 0);
  await Promise.all(controlPlane.map((child) => child.kill9()));
}

async function checkCompose(): Promise<void> {
  await run("docker-compose --file .deploy/compose.yml config --quiet");
  const up = async (size: number, started: readonly number[], more = ""): Promise<void> => {
    process.env.QUORLET_SIZE = `${size}`;
    const line = `docker-compose --file .deploy/compose.tls.yml ${more}--profile five config --format json`;
    const config = JSON.parse(await run(line));
    for (const n of started) {
      const { entrypoint, command, environment = {}, volumes } = config.services[`m${n}`];
      const env: Record<string, string> = { ETCD_DATA_DIR: volume(`m${n}`) };
      for (const [name, value] of Object.entries<string | null>(environment)) {
        const mount = volumes.find(({ target }: { target: string }) => target === value);
        if (value !== null) env[name] = mount?.source ?? value;
      }
      const args = [...entrypoint.slice(1), ...command].map((arg: string) =>
        arg.replace("/var/lib/quorlet-shared", volume("shared")),
      );
      await services.get(n)?.stop();
      services.set(n, spawnOn(n, args, env));
    }
  };
  const settles = (title: string, count: number): Promise<void> =>
    until(title, () => hasVoters(volume("m0"), count));
  for (const n of ordinals) addName(n, `m${n}`);
  await up(3, [2, 1, 0]);
  await settles("the Compose file forms a cluster of 3", 3);
  const checkWrites = await startWriter(volume("m0"), "localhost");
  await up(5, [0, 3, 4]);
  await settles("it scales up to 5", 5);
  await up(3, [0]);
  await settles("it scales down to 3", 3);
  await services.get(0)?.kill9();
  rmSync(volume("m0"), { recursive: true });
  await up(3, [0]);
  await settles("m0 replaces its member after losing its volume", 3);
  await exec(0, volume("m0"), "probe");
  await checkWrites();
  const [destination, keyFile] = [volume("compose-backup"), await createKeyFile()];
  const client = await issueCredentials(volume("m0"), "app");
  const flags = `--data-dir ${volume("m0")} --key-file ${keyFile} --include-cas --listen-metrics-urls http://0.0.0.0:2381`;
  await saveKey(client, spawnOn(0, `backup run --to ${destination} ${flags}`.split(" "), {}), 0);
  await Promise.all([...services.values()].map((service) => service.kill9()));
  for (const name of ["shared", ...ordinals.map((n) => `m${n}`)])
    rmSync(volume(name), { recursive: true });
  Object.assign(process.env, {
    QUORLET_FROM_BACKUP: "/backup",
    QUORLET_BACKUP_DIR: destination,
    QUORLET_BACKUP_KEY_FILE: keyFile,
  });
  await up(3, [0, 1, 2], "--file .deploy/compose.recover.yml ");
  await settles("after the loss of all volumes, the backup becomes a cluster of 3", 3);
  await checkRecovered(client);
}

createNetwork();
try {
  const only = process.argv.slice(2).find((word) => !word.startsWith("-"));
  if (only !== "compose") await checkChart();
  if (only !== "chart") await checkCompose();
} catch (error) {
  const pods = [...kubelet.containers.values()].map(({ child }) => child);
  for (const { output } of [...pods, ...services.values()])
    console.error(output.slice(-3_000), "\n");
  console.error(error);
  process.exitCode = 1;
}
process.exit();
