// A new namespace in the cluster that the caller has named, and a pod for the clients in it.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import type { Options } from "./options.ts";
import { blockOf, eventually, Shell, untilVoters } from "./shell.ts";

export const chart = ".deploy/helm/quorlet";
export const members = "--selector app.kubernetes.io/name=quorlet";

/** The chart's values for an image. */
export const imageValues = (image: string): string =>
  image.replace(/^(.*):(.*)$/, "image.repository=$1 --set-string image.tag=$2");

/** Its commands see only this cluster, and use this namespace by default. */
export class Namespace extends Shell {
  readonly endpoint = `https://quorlet.${this.name}.svc:2379`;

  /** Runs `check` in a new namespace, and deletes that afterwards. */
  static async use(
    options: Options,
    check: (namespace: Namespace, options: Options) => Promise<void>,
  ): Promise<void> {
    const namespace = new Namespace();
    const { name } = namespace;
    const config = await namespace.run(
      `cd "$1"; kubectl config view --minify --flatten --context "$2"`,
      process.cwd(),
      options.kubeContext ?? assert.fail(),
    );
    namespace.env.KUBECONFIG = namespace.path("kubeconfig");
    writeFileSync(namespace.env.KUBECONFIG, config, { mode: 0o600 });
    await namespace.run(`kubectl config set-context --current --namespace ${name}
      kubectl create namespace ${name}`);
    try {
      await check(namespace, options);
    } catch (error) {
      console.error(await namespace.#describe().catch(String));
      throw error;
    } finally {
      await namespace.run(`kubectl delete namespace ${name} --wait=false`);
    }
  }

  async apply(object: object): Promise<void> {
    const json = JSON.stringify({ apiVersion: "v1", ...object });
    await this.run(`printf %s "$1" | kubectl apply --filename -`, json);
  }

  /** @returns the values at a JSONPath, such as `.items[*].metadata.name`. */
  get(objects: string, path: string): Promise<string> {
    return this.run(`kubectl get ${objects} --output 'jsonpath={${path}}'`);
  }

  /** Stores a client certificate in a Secret, as the guide does. */
  async storeCredentials(replacements?: Readonly<Record<string, string>>): Promise<void> {
    await this.run(blockOf("guide/containers.md", "create secret generic app", replacements));
  }

  /**
   * Starts the pod "client", in which the Secret app-quorlet appears under /credentials.
   * @param claim a volume claim, whose node the pod then determines.
   */
  async startClientPod(image: string, claim?: string): Promise<void> {
    const container = {
      name: "client",
      image,
      imagePullPolicy: "IfNotPresent",
      command: ["sleep", "infinity"],
      volumeMounts: [{ name: "credentials", mountPath: "/credentials" }],
    };
    const volumes = [
      { name: "credentials", secret: { secretName: "app-quorlet", optional: true } },
      ...(claim ? [{ name: "claim", persistentVolumeClaim: { claimName: claim } }] : []),
    ];
    const spec = { containers: [container], volumes, terminationGracePeriodSeconds: 1 };
    await this.apply({ kind: "Pod", metadata: { name: "client" }, spec });
    await this.run("kubectl wait pod/client --for condition=Ready --timeout 5m");
  }

  /** Runs a client command through the Service, with the application's certificate. */
  client(line: string): Promise<string> {
    const flags = `--endpoints ${this.endpoint} --credentials /credentials`;
    return this.run(`kubectl exec client -- quorlet ${flags} ${line}`);
  }

  /** Waits until there are exactly so many pods, and all are up to date, ready and voters. */
  async settles(count: number): Promise<void> {
    await this.run("kubectl rollout status statefulset/quorlet --timeout 8m");
    await eventually(`${count} pods are ready`, async () => {
      const { metadata, status } = JSON.parse(await this.run("kubectl get sts quorlet -o json"));
      const { observedGeneration, replicas, availableReplicas, updatedReplicas = 0 } = status;
      assert.deepEqual(
        [observedGeneration, replicas, availableReplicas, updatedReplicas],
        [metadata.generation, count, count, count],
      );
      assert.equal(await this.get(`pods ${members}`, "..deletionTimestamp"), "");
    });
    if (count > 0) await untilVoters(count, () => this.client("member list -w json"));
  }

  #describe(): Promise<string> {
    return this.run(`kubectl get pods,pvc --output wide; kubectl get events | tail -n 30
      kubectl logs ${members} --prefix --tail 20 || true`);
  }
}
