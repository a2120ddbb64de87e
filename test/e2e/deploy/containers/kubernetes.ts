// A real kube-apiserver and kube-controller-manager, and a stand-in for the kubelet.
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Child } from "../../../../bench/harness/child.ts";
import { issueCertificate } from "../../../../src/server/tls/issue.ts";
import { serverEntry } from "../../../support/paths.ts";
import { addressOf, bridgeAddress, root, run, spawnOn, until, volume } from "./hosts.ts";

const validMs = 86_400_000;
const pair = issueCertificate({ hosts: [bridgeAddress], isCa: true, validMs });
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
  const url = `https://${bridgeAddress}:6443/api/v1/namespaces/default/${resource}`;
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
  const cluster = { server: `https://${bridgeAddress}:6443`, "certificate-authority": cert };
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
    --authorization-mode=RBAC --service-cluster-ip-range=10.78.0.0/24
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
}

interface Pod {
  readonly metadata: Metadata;
  readonly spec: {
    readonly containers: readonly {
      readonly command: readonly string[];
      readonly args: readonly string[];
      readonly env: readonly { readonly name: string; readonly value?: string }[];
      readonly readinessProbe: { readonly httpGet: { readonly path: string } };
    }[];
  };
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
    const { data } = await api<{ data: { secret: string } }>("secrets/quorlet");
    writeFileSync(join(volume("secret"), "secret"), Buffer.from(data.secret, "base64"));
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
      const url = `http://${addressOf(ordinal)}:2381${spec.readinessProbe.httpGet.path}`;
      const isReady = (await fetch(url).catch(() => undefined))?.ok === true;
      if (isReady === current.isReady) return;
      const status = isReady ? "True" : "False";
      const conditions = [{ type: "Ready", status, lastTransitionTime: new Date() }];
      await api(`pods/${name}/status`, { status: { phase: "Running", conditions } });
      current.isReady = isReady;
      return;
    }
    const claim = await api<{ metadata: Metadata }>(`persistentvolumeclaims/data-${name}`);
    const expand = (text: string): string =>
      text
        .replace("$(POD_NAME)", name)
        .replace("/var/lib/quorlet", volume(claim.metadata.uid))
        .replace("/etc/quorlet", volume("secret"));
    const env = Object.fromEntries(spec.env.map((one) => [one.name, expand(one.value ?? name)]));
    const child = spawnOn(ordinal, [...spec.command.slice(1), ...spec.args].map(expand), {
      ...env,
      KUBERNETES_SERVICE_HOST: bridgeAddress,
      KUBERNETES_SERVICE_PORT: "6443",
    });
    const dataDir = env.ETCD_DATA_DIR ?? "";
    this.containers.set(ordinal, { podId: pod.metadata.uid, dataDir, child, isReady: false });
  }
}
