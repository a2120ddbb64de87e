// npm run test:containers, as root: runs the commands that the Helm chart and compose.tls.yml render.
// It needs helm, kubectl, kube-apiserver, kube-controller-manager, docker-compose and ip.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Child } from "../../../../bench/harness/child.ts";
import { currentMembers } from "../../../../src/cli/setup/autojoin/resizer.ts";
import { LocalMember } from "../../../../src/cli/setup/localMember.ts";
import { fieldsOf, listOf } from "../../../../src/server/enrollment/protocol.ts";
import { Phase } from "../../../../src/server/enrollment/trustState.ts";
import { exportedVariables, succeeds } from "../../../support/setupHost.ts";
import {
  addName,
  addressOf,
  createNetwork,
  hostCount,
  run,
  spawnOn,
  until,
  volume,
} from "./hosts.ts";
import { callJson, Kubelet, startControlPlane } from "./kubernetes.ts";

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
      `https://${addressOf(0)}:2379/v3/kv/${method}`,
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
  local.localUrl = async () => `https://${addressOf(0)}:2380`;
  return local;
}

async function hasVoters(dataDir: string, count: number): Promise<boolean> {
  const members = listOf((await currentMembers(memberIn(dataDir))).members).map(fieldsOf);
  return members.length === count && members.every((member) => !member.isLearner);
}

async function asClient(dataDir: string, line: string): Promise<string> {
  const printed = await exec(0, dataDir, `credentials app --out ${volume(`${Date.now()}`)}`);
  const env = { ...exportedVariables(printed), ETCDCTL_ENDPOINTS: "https://localhost:2379" };
  return succeeds(spawnOn(0, line.split(" "), env));
}

/** Follows the manual, except that the claim of pod 0 is emptied instead of replaced. */
async function restoreBackup(dataDir: string): Promise<void> {
  const backup = `${volume("backup")}/backup.db`;
  await asClient(dataDir, "put saved before-the-backup");
  await asClient(dataDir, `snapshot save ${backup}`);
  await run("kubectl scale statefulset quorlet --replicas 0");
  await until("all pods stop", async () => kubelet.containers.size === 0);
  await run("kubectl delete pvc data-quorlet-1 data-quorlet-2");
  rmSync(dataDir, { recursive: true });
  const url = "https://quorlet-0.quorlet-members.default.svc.cluster.local:2380";
  const flags = `--name quorlet-0 --initial-cluster quorlet-0=${url} --initial-advertise-peer-urls ${url}`;
  await exec(0, dataDir, `snapshot restore ${backup} --data-dir ${dataDir} ${flags}`);
  await run("kubectl scale statefulset quorlet --replicas 3");
}

/** Runs the command of the backup's pod on host 4, once the API server has accepted the pod. */
async function checkBackup(dataDir: string): Promise<void> {
  const values = "backup.enabled=true,backup.to=/backup/main,backup.existingClaim=backups";
  await run(`helm upgrade quorlet .deploy/helm/quorlet --reuse-values --set ${values}`);
  const { template } = JSON.parse(await run("kubectl get deployment quorlet-backup -o json")).spec;
  const [podFile, metadata] = [`${volume("pod")}/pod.json`, { ...template.metadata, name: "b" }];
  writeFileSync(podFile, JSON.stringify({ ...template, apiVersion: "v1", kind: "Pod", metadata }));
  await run("kubectl create serviceaccount default");
  await run(`kubectl create --dry-run=server --filename ${podFile}`);
  await exec(0, dataDir, `credentials root --out ${volume("credentials")}`);
  addName(0, "quorlet.default.svc");
  const [{ command, args }] = template.spec.containers;
  const words = [...command.slice(1), ...args].map((word: string) =>
    word
      .replace("/backup", volume("claim"))
      .replace("/etc/quorlet/credentials", volume("credentials")),
  );
  const backup = spawnOn(4, words, {});
  await until("the backup's pod stores a snapshot and reports it", async () => {
    const page = await (await fetch(`http://${addressOf(4)}:2381/metrics`)).text();
    return /^quorlet_backup_revision [1-9]/m.test(page);
  });
  await backup.stop();
  await exec(4, dataDir, `backup verify --from ${volume("claim")}/main`);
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
  const helm = (more = ""): Promise<string> =>
    run(`helm upgrade --install quorlet .deploy/helm/quorlet ${more}`.trim());
  const scale = (count: number): Promise<string> =>
    run(`kubectl scale statefulset quorlet --replicas ${count}`);
  const loseVolume = async (): Promise<void> => {
    down.add(0);
    await until("pod 0 is down", async () => !containers.has(0));
    await run("kubectl delete pvc/data-quorlet-0 pod/quorlet-0");
    down.delete(0);
  };
  for (const n of ordinals) addName(n, `quorlet-${n}.quorlet-members.default.svc.cluster.local`);
  await helm();
  await kubelet.mountSecrets();
  for (const ordinal of ordinals) void kubelet.keepRunning(ordinal);
  await settles("the chart forms a cluster of 3", 3);
  await checkBackup(first());
  const secret = await run("kubectl get secret quorlet -o jsonpath={.data}");
  const checkWrites = await startWriter(first(), "quorlet.default.svc");
  await helm("--set replicas=5");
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
  const before = [...containers.values()].map(({ podId }) => podId);
  await helm("--force-conflicts --set replicas=3 --set extraArgs={--log-level=warn}");
  await until("a rolling update replaces every pod", async () =>
    [0, 1, 2].every((n) => !before.includes(containers.get(n)?.podId ?? `${before[0]}`)),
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
  await restoreBackup(first());
  await settles("a restored backup becomes a cluster of 3", 3);
  assert.match(await asClient(first(), "get saved"), /before-the-backup/);
  await run("helm uninstall quorlet");
  await until("helm uninstall stops all pods", async () => containers.size === 0);
  await Promise.all(controlPlane.map((child) => child.kill9()));
}

async function checkCompose(): Promise<void> {
  await run("docker-compose --file .deploy/compose.yml config --quiet");
  const up = async (size: number, started: readonly number[]): Promise<void> => {
    process.env.QUORLET_SIZE = `${size}`;
    const line =
      "docker-compose --file .deploy/compose.tls.yml --profile five config --format json";
    const config = JSON.parse(await run(line));
    for (const n of started) {
      const { entrypoint, command } = config.services[`m${n}`];
      const args = [...entrypoint.slice(1), ...command].map((arg: string) =>
        arg.replace("/var/lib/quorlet-shared", volume("shared")),
      );
      await services.get(n)?.stop();
      services.set(n, spawnOn(n, args, { ETCD_DATA_DIR: volume(`m${n}`) }));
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
}

createNetwork();
try {
  const [only] = process.argv.slice(2);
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
