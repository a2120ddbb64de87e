// Members that begin with the data of an etcd, and the calls by which both are compared.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { WireClient } from "../support/clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "../support/messages.ts";

const readyMsMax = 600_000;
const pageKeys = 20_000;

/** @param sources of --from-etcd, one for each member. */
export const moveFrom = (sources: readonly string[]): Promise<ProcessCluster> =>
  ProcessCluster.start({
    members: sources.length,
    member: (i) => ({
      flags: [`--from-etcd=${sources[i]}`],
      waitMsMax: readyMsMax,
    }),
  });

type Fields = Readonly<Record<string, unknown>>;

/** One user at one member. */
export class UserSession implements Disposable {
  readonly #wire: WireClient;
  #headers: Readonly<Record<string, string>> = {};

  constructor(endpoint: string) {
    this.#wire = new WireClient(endpoint);
  }

  /**
   * @param method such as "KV/Put".
   * @throws if the request is rejected.
   */
  async call(method: string, fields: object = {}): Promise<Fields> {
    const type = method
      .replace(/^\w+\//, "")
      .replace(/^(User|Role)/, "Auth$1")
      .replace(/^Compact$/, "Compaction");
    const request = encodeMessage(`${type}Request`, fields);
    const response = await this.#wire.call(`/etcdserverpb.${method}`, request, this.#headers);
    if (response.kind !== "ok") throw new Error(`${method}: ${response.text}`);
    return decodeMessage(`${type}Response`, response.message);
  }

  async put(key: string, more: object = {}): Promise<void> {
    await this.call("KV/Put", { key: Buffer.from(key), value: Buffer.from(key), ...more });
  }

  async logIn(name: string, password = name): Promise<void> {
    this.#headers = {};
    const { token } = await this.call("Auth/Authenticate", { name, password });
    this.#headers = { token: `${token}` };
  }

  /** Adds root, and ann, who may use the keys that begin with "a". Continues as root. */
  async enableUsers(): Promise<void> {
    for (const name of ["root", "ann"]) {
      await this.call("Auth/UserAdd", { name, password: name });
      await this.call("Auth/RoleAdd", { name });
      await this.call("Auth/UserGrantRole", { user: name, role: name });
    }
    const perm = { permType: 2, key: Buffer.from("a"), range_end: Buffer.from("b") };
    await this.call("Auth/RoleGrantPermission", { name: "ann", perm });
    await this.call("Auth/AuthEnable");
    await this.logIn("root");
  }

  [Symbol.dispose](): void {
    this.#wire.close();
  }
}

/** All that a move has to keep, as root sees it; long lists as their length and hash. */
export async function contentOf(endpoint: string): Promise<Fields> {
  using root = new UserSession(endpoint);
  await root.logIn("root");
  const keys = await keysOf(root);
  const { header, hash, compact_revision } = await root.call("Maintenance/HashKV");
  const leases: string[] = [];
  for (const { ID } of listOf<Fields>((await root.call("Lease/LeaseLeases")).leases)) {
    const lease = await root.call("Lease/LeaseTimeToLive", { ID, keys: true });
    leases.push(`${ID} ${lease.grantedTTL} ${listOf(lease.keys).map(String).sort()}`);
  }
  const rights: string[] = [];
  for (const name of listOf((await root.call("Auth/UserList")).users)) {
    rights.push(`${name}: ${listOf((await root.call("Auth/UserGet", { name })).roles)}`);
  }
  for (const role of listOf((await root.call("Auth/RoleList")).roles)) {
    // Releases differ in what they show of the role root.
    if (role === "root") continue;
    rights.push(`${role}: ${JSON.stringify((await root.call("Auth/RoleGet", { role })).perm)}`);
  }
  return {
    keys,
    revision: `${(header as Fields).revision}`,
    compacted: `${compact_revision}`,
    hash,
    leases: `${leases.length} ${createHash("sha1").update(leases.sort().join()).digest("hex")}`,
    rights,
  };
}

async function keysOf(root: UserSession): Promise<string> {
  const sum = createHash("sha1");
  let count = 0;
  for (let key = Buffer.of(0); ;) {
    const page = await root.call("KV/Range", { key, range_end: Buffer.of(0), limit: pageKeys });
    const kvs = listOf<Fields>(page.kvs);
    for (const kv of kvs) sum.update(Object.entries(kv).join());
    count += kvs.length;
    if (!page.more) return `${count} ${sum.digest("hex")}`;
    const last = kvs.at(-1)?.key;
    assert.ok(last instanceof Uint8Array);
    key = Buffer.concat([last, Buffer.of(0)]);
  }
}

const listOf = <T>(field: unknown): readonly T[] => (Array.isArray(field) ? field : []);
