// A real kube-apiserver and kube-controller-manager, and a stand-in for the kubelet.
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Child } from "../../../../bench/harness/child.ts";
import { issueCertificate } from "../../../../src/server/tls/issue.ts";
import { serverEntry } from "../../../support/paths.ts";
import {
  addressOf,
  bridgeAddress,
  isIpv6,
  root,
  run,
  spawnOn,
  until,
  volume,
  withPort,
} from "./hosts.ts";

const validMs = 86_400_000;
const pair = issueCertificate({ hosts: [bridgeAddress], isCa: true, validMs });
const apiUrl = `https://${withPort(bridgeAddress, 6443)}`;
const adminToken = "administrator";

export function callJson<T>(url: string, options: object, body?: object): Promise<T> {
  return new Promise((resolve, reject) => {
    request(url, { signal: AbortSignal.timeout(5_000), ...options }, (response) => {
      const { statusCode } = response;
      json(response).then((value) => {
        if (statusCode === 200) resolve(value as T);
        else reject(new Error(`${url}: ${JSON.stringify(value)}`));
      }, reject);
    })
      .on("error", reject)
      .end(body && JSON.stringify(body));
  });
}

function api<T>(resource: string, patch?: object): Promise<T> {
  const headers = {
    authorization: `Bearer ${adminToken}`,
    "content-type": "application/merge-patch+json",
  };
  const url = `${apiUrl}/api/v1/namespaces/default/${resource}`;
  return callJson(url, { ca: pair.cert, headers, method: patch ? "PATCH" : "GET" }, patch);
}

function file(name: string, text: string): string {
  writeFileSync(join(root, name), text);
  return join(root, name);
}

/** Quorlet is the API server's store. */
export async function startControlPlane(): Promise<readonly Child[]> {
  const start = (command: string, line: string): Child =>
    new Child({ command, args: line.split(/\s+/) });
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const key = file("account.key", `${privateKey.export({ type: "pkcs1", format: "pem" })}`);
  const cert = file("api.crt", pair.cert);
  const cluster = { server: apiUrl, "certificate-authority": cert };
  const config = {
    clusters: [{ name: "test", cluster }],
    users: [{ name: "test", user: { token: adminToken } }],
    contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    "current-context": "test",
  };
  process.env.KUBECONFIG = file("kubeconfig", JSON.stringify(config));
  const store = start(process.execPath, `${serverEntry} --data-dir ${root}/store`);
  const server = start(
    "kube-apiserver",
    `--etcd-servers=http://127.0.0.1:2379 --advertise-address=${bridgeAddress}
    --tls-cert-file=${cert} --tls-private-key-file=${file("api.key", pair.key)}
    --token-auth-file=${file("tokens", `${adminToken},admin,1,system:masters`)}
    --authorization-mode=RBAC --service-cluster-ip-range=${isIpv6 ? "fd78::/112" : "10.78.0.0/24"}
    --service-account-issuer=https://test --service-account-key-file=${key}
    --service-account-signing-key-file=${key}`,
  );
  await until("kube-apiserver is ready", async () => {
    if (!server.running) throw new Error(server.output);
    return (await run("kubectl get --raw /readyz")) === "ok";
  });
  await run("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted");
  const controllers = start(
    "kube-controller-manager",
    `--kubeconfig=${process.env.KUBECONFIG} --leader-elect=false --secure-port=0
    --controllers=statefulset,garbagecollector,pvc-protection,disruption`,
  );
  return [store, server, controllers];
}

interface Metadata {
  readonly name: string;
  readonly uid: string;
  readonly deletionTimestamp?: string;
}

interface Pod {
  readonly metadata: Metadata;
  readonly spec: {
    readonly containers: readonly {
      readonly command: readonly string[];
      readonly args: readonly string[];
      readonly env?: readonly { readonly name: string; readonly value?: string }[];
      readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
      readonly readinessProbe: { readonly httpGet: { readonly path: string } };
    }[];
    readonly volumes: readonly {
      readonly name: string;
      readonly secret?: { readonly secretName: string };
      readonly persistentVolumeClaim?: { readonly claimName: string };
    }[];
  };
}

/** @returns the directory with the current files of a Secret. */
async function mountSecret(name: string): Promise<string> {
  const { data } = await api<{ data: Record<string, string> }>(`secrets/${name}`);
  const directory = volume(`secret-${name}`);
  for (const [key, value] of Object.entries(data)) {
    writeFileSync(join(directory, `.${key}`), Buffer.from(value, "base64"));
    renameSync(join(directory, `.${key}`), join(directory, key));
  }
  return directory;
}

async function mountClaim(name: string): Promise<string> {
  const { metadata } = await api<{ metadata: Metadata }>(`persistentvolumeclaims/${name}`);
  if (metadata.deletionTimestamp !== undefined) throw new Error(`${name} is being deleted`);
  return volume(metadata.uid);
}

/** Runs a pod's container. Paths of its volumes are replaced in its arguments and variables. */
export async function startPod(
  ordinal: number,
  { metadata, spec }: Pod,
): Promise<Pick<Container, "child" | "dataDir">> {
  const [container] = spec.containers;
  assert.ok(container !== undefined);
  const directories = new Map<string, string>();
  for (const { name, mountPath } of container.volumeMounts) {
    const { secret, persistentVolumeClaim: claim } =
      spec.volumes.find((one) => one.name === name) ?? {};
    if (secret) directories.set(mountPath, await mountSecret(secret.secretName));
    if (claim) directories.set(mountPath, await mountClaim(claim.claimName));
  }
  const mountPaths = new RegExp(`(?<=^|=)(${[...directories.keys()].join("|")})(?=/|$)`);
  const expand = (text: string): string =>
    text
      .replace("$(POD_NAME)", metadata.name)
      .replace(mountPaths, (path) => directories.get(path) ?? path);
  const { command, args, env: variables = [] } = container;
  const env = Object.fromEntries(
    variables.map(({ name, value = metadata.name }) => [name, expand(value)]),
  );
  const child = spawnOn(ordinal, [...command.slice(1), ...args].map(expand), {
    ...env,
    KUBERNETES_SERVICE_HOST: bridgeAddress,
    KUBERNETES_SERVICE_PORT: "6443",
  });
  return { child, dataDir: env.ETCD_DATA_DIR ?? "" };
}

export interface Container {
  readonly podId: string;
  readonly dataDir: string;
  readonly child: Child;
  isReady: boolean;
}

/** Runs the pods of the StatefulSet `quorlet`, restarts them, and reports their readiness. */
export class Kubelet {
  readonly containers = new Map<number, Container>();
  /** The ordinals whose node is down. */
  readonly down = new Set<number>();

  async mountSecrets(): Promise<void> {
    const account = "/var/run/secrets/kubernetes.io/serviceaccount";
    mkdirSync(account, { recursive: true });
    writeFileSync(`${account}/ca.crt`, pair.cert);
    writeFileSync(`${account}/namespace`, "default");
    writeFileSync(`${account}/token`, await run("kubectl create token quorlet"));
    await mountSecret("quorlet");
  }

  async keepRunning(ordinal: number): Promise<void> {
    for (; ; await sleep(500)) await this.#sync(ordinal).catch(() => undefined);
  }

  async #sync(ordinal: number): Promise<void> {
    const name = `quorlet-${ordinal}`;
    const { items } = await api<{ items: Pod[] }>(`pods?fieldSelector=metadata.name=${name}`);
    const [pod, current] = [items[0], this.containers.get(ordinal)];
    const [spec] = pod?.spec.containers ?? [];
    if (current?.child.running && this.down.has(ordinal)) await current.child.kill9();
    if (current?.child.running && current.podId !== pod?.metadata.uid) {
      process.kill(current.child.pid, "SIGTERM");
      await current.child.ended({ timeoutMs: 60_000 });
    }
    if (current && !current.child.running) this.containers.delete(ordinal);
    if (pod === undefined || spec === undefined || this.down.has(ordinal)) return;
    if (current?.child.running) {
      const url = `http://${withPort(addressOf(ordinal), 2381)}${spec.readinessProbe.httpGet.path}`;
      const isReady = (await fetch(url).catch(() => undefined))?.ok === true;
      if (isReady === current.isReady) return;
      const status = isReady ? "True" : "False";
      const conditions = [{ type: "Ready", status, lastTransitionTime: new Date() }];
      await api(`pods/${name}/status`, { status: { phase: "Running", conditions } });
      current.isReady = isReady;
      return;
    }
    const started = await startPod(ordinal, pod);
    this.containers.set(ordinal, { ...started, podId: pod.metadata.uid, isReady: false });
  }
}
