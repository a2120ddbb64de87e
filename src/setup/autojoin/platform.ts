// What `autojoin` reads from and records in the system that runs the containers.
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { readFile, rename, rm } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import path from "node:path";
import { fieldsOf, type Json, readBody } from "../../pki/protocol.ts";
import { readTextFile, writeFileDurably } from "../../storage/jsonFile.ts";
import { syncDirectoryAsync } from "../../storage/syncDirectory.ts";

export const sizeMax = 64;

/** `created` names the cluster that has served here, and `recovered` the used recovery flags. */
type RecordName = "created" | "recovered";

export interface Platform {
  /** The number of members that the operator wants. */
  size(): Promise<number>;
  /** Records outlive the members' volumes. */
  read(name: RecordName): Promise<string | undefined>;
  /** @param text undefined deletes the record. */
  write(name: RecordName, text: string | undefined): Promise<void>;
  /** Tells the operator how to delete a record. */
  deleteHint(name: RecordName): string;
}

function checkSize(value: unknown, source: string): number {
  if (/^\d+$/.test(`${value}`) && Number(value) <= sizeMax) return Number(value);
  throw new Error(`${source} must be a number from 0 to ${sizeMax}; received "${value}"`);
}

/** A directory that all members mount, such as a Compose volume. */
export class SharedDirectory implements Platform {
  readonly secretFile: string;
  readonly #directory: string;
  readonly #sizeFile: string;

  constructor(directory: string) {
    this.secretFile = path.join(directory, "secret");
    this.#directory = directory;
    this.#sizeFile = path.join(directory, "size");
  }

  /** Only member 0 calls this. */
  async publish(size: number): Promise<void> {
    if (!existsSync(this.secretFile)) {
      await writeFileDurably(this.secretFile, randomBytes(32).toString("hex"));
    }
    await writeFileDurably(this.#sizeFile, `${size}\n`);
  }

  async size(): Promise<number> {
    return checkSize(readTextFile(this.#sizeFile).trim(), this.#sizeFile);
  }

  async read(name: RecordName): Promise<string | undefined> {
    const file = path.join(this.#directory, name);
    return existsSync(file) ? readTextFile(file).trim() : undefined;
  }

  async write(name: RecordName, text: string | undefined): Promise<void> {
    const file = path.join(this.#directory, name);
    if (text === undefined) {
      await rm(file, { force: true });
    } else {
      // Several containers may write at once, so each needs its own temporary file.
      const own = `${file}.${randomBytes(4).toString("hex")}`;
      await writeFileDurably(own, `${text}\n`);
      await rename(own, file);
    }
    await syncDirectoryAsync(this.#directory);
  }

  deleteHint(name: RecordName): string {
    return `delete ${path.join(this.#directory, name)}`;
  }
}

const accountDirectory = "/var/run/secrets/kubernetes.io/serviceaccount";
const apiMsMax = 3_000;
const responseLengthMax = 1 << 21;

/** A StatefulSet in this pod's namespace, and the ConfigMap of the same name. */
export class StatefulSet implements Platform {
  readonly #name: string;

  constructor(name: string) {
    this.#name = name;
  }

  async size(): Promise<number> {
    const { spec } = await callApi("apis/apps/v1", `statefulsets/${this.#name}/scale`);
    // The API omits a zero.
    return checkSize(fieldsOf(spec).replicas ?? 0, "the replica count");
  }

  async read(name: RecordName): Promise<string | undefined> {
    const { data } = await callApi("api/v1", `configmaps/${this.#name}`);
    return fieldsOf(data)[name]?.toString();
  }

  async write(name: RecordName, text: string | undefined): Promise<void> {
    await callApi("api/v1", `configmaps/${this.#name}`, { data: { [name]: text ?? null } });
  }

  deleteHint(name: RecordName): string {
    return `delete the key "${name}" of the ConfigMap ${this.#name}`;
  }
}

async function callApi(group: string, resource: string, patch?: Json): Promise<Json> {
  // The files are read for each request, because the kubelet replaces the token.
  const read = (name: string): Promise<string> => readFile(`${accountDirectory}/${name}`, "utf8");
  const [ca, token, namespace] = await Promise.all(["ca.crt", "token", "namespace"].map(read));

  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({
      host: process.env.KUBERNETES_SERVICE_HOST ?? "kubernetes.default.svc",
      port: process.env.KUBERNETES_SERVICE_PORT,
      path: `/${group}/namespaces/${namespace?.trim()}/${resource}`,
      method: patch ? "PATCH" : "GET",
      headers: {
        authorization: `Bearer ${token?.trim()}`,
        ...(patch && { "content-type": "application/merge-patch+json" }),
      },
      ca,
      signal: AbortSignal.timeout(apiMsMax),
    })
      .on("response", resolve)
      .on("error", (cause) => reject(new Error(`Kubernetes API: ${cause.message}`, { cause })))
      .end(patch && JSON.stringify(patch));
  });

  const json = await readBody(response, responseLengthMax);
  if (response.statusCode === 200) return json;
  const reason = json.message ?? `HTTP status ${response.statusCode}`;
  throw new Error(`Kubernetes API: ${reason}`);
}
