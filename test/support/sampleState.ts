// A state with something of everything, and all that can be asked about it: for comparing a cluster
// with one that began with its snapshot.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { GatewayClient } from "./clients/gatewayClient.ts";
import { numberOf, parseMetrics } from "./metricsPage.ts";

export const base64 = (text: string): string => Buffer.from(text).toString("base64");
export const everything = { key: "AA==", range_end: "AA==" };
const allButLong = { key: base64("c"), range_end: "AA==" };

/** Of whatever was asked. */
export interface Response {
  readonly header: { readonly revision: string };
  readonly hash: number;
  readonly count?: string;
  readonly kvs: readonly { readonly value?: string }[];
  readonly ID: string;
  readonly grantedTTL: string;
  readonly keys?: readonly string[];
  readonly alarms?: readonly object[];
  readonly leases: readonly object[];
}

/** A JSON client that throws on any error. */
export class Gateway {
  readonly #client: GatewayClient;

  constructor(endpoint: string) {
    this.#client = new GatewayClient(endpoint);
  }

  async request(path: string, message: object): Promise<Response> {
    const { status, text } = await this.#client.post(path, message);
    assert.equal(status, 200, `${path}: ${text}`);
    return JSON.parse(text);
  }

  async put(key: string, value: string, lease = "0"): Promise<number> {
    const response = await this.request("/v3/kv/put", {
      key: base64(key),
      value: base64(value),
      lease,
    });
    return Number(response.header.revision);
  }

  async remove(key: string, rangeEnd = ""): Promise<void> {
    await this.request("/v3/kv/deleterange", { key: base64(key), range_end: base64(rangeEnd) });
  }

  async openReadTransactions(): Promise<number | undefined> {
    const { text } = await this.#client.request({ method: "GET", path: "/metrics" });
    return numberOf(parseMetrics(text), "etcd_mvcc_db_open_read_transactions");
  }

  /** Leaves a snapshot behind its first message. */
  async beginSnapshot(): Promise<void> {
    const path = "/v3/maintenance/snapshot";
    const lines = await this.#client.lines({ method: "POST", path, body: "{}" }, 1);
    assert.match(lines[0] ?? "", /^\{"result":\{"remaining_bytes":"\d+","blob":/);
  }

  close(): void {
    this.#client.close();
  }
}

export interface Filled {
  readonly leases: readonly string[];
  readonly compacted: number;
  readonly revision: number;
}

export async function fill(gateway: Gateway): Promise<Filled> {
  for (let i = 0; i < 9; i++) await gateway.put(`k${i}`, `v${i}`.padEnd(i * 700, "."));
  await gateway.remove("k1");
  const leases = ["1000", "2000"].map(async (TTL) => {
    return (await gateway.request("/v3/lease/grant", { TTL })).ID;
  });
  const [lease = "", empty = ""] = await Promise.all(leases);
  const compacted = await gateway.put("k2", "again");
  await gateway.put("k2", "and again", lease);
  await gateway.request("/v3/kv/compaction", { revision: compacted, physical: true });
  await gateway.put("k1", "a second life", lease);
  await gateway.put("k5", "with a lease for a while", lease);
  await gateway.put("k5", "without");
  await gateway.remove("k3", "k6");
  await gateway.put("k4", "a second life");
  const change = (name: string): object => ({ key: base64(name), value: base64("txn") });
  await gateway.request("/v3/kv/txn", {
    success: ["k7", "k4", "new"].map((name) => ({ request_put: change(name) })),
  });
  await gateway.remove("k4");
  for (let i = 0; i < 4; i++) await gateway.put(`big${i}`, "x".repeat(1_000_000));
  const revision = await gateway.put("last", "");
  for (const memberID of ["7", "18446744073709551615"]) {
    await gateway.request("/v3/maintenance/alarm", {
      action: "ACTIVATE",
      alarm: "NOSPACE",
      memberID,
    });
  }
  return { leases: [lease, empty], compacted, revision };
}

/** What both must agree on: every state that can still be read, and the leases with their keys. */
export async function dumpState(
  gateway: Gateway,
  { leases, compacted, revision }: Filled,
): Promise<string[]> {
  const output: string[] = [];
  for (let at = compacted; at <= revision; at++) {
    const range = at === revision ? everything : allButLong;
    const { header, kvs } = await gateway.request("/v3/kv/range", { ...range, revision: at });
    output.push(`at ${at} of ${header.revision}`);
    // For the revision of a compaction, etcd remembers the hash from before it.
    if (at > compacted) {
      output.push(
        `hash ${(await gateway.request("/v3/maintenance/hashkv", { revision: at })).hash}`,
      );
    }
    for (const { value = "", ...others } of kvs) {
      output.push(
        JSON.stringify({ ...others, value: createHash("sha1").update(value).digest("hex") }),
      );
    }
  }
  for (const ID of leases) {
    const { grantedTTL, keys } = await gateway.request("/v3/lease/timetolive", { ID, keys: true });
    output.push(`${ID} ${grantedTTL} ${keys?.toSorted()}`);
  }
  const { alarms = [] } = await gateway.request("/v3/maintenance/alarm", { action: "GET" });
  output.push(`alarms ${alarms.map((alarm) => JSON.stringify(alarm)).toSorted()}`);
  output.push(`${(await gateway.request("/v3/lease/leases", {})).leases.length} leases`);
  return output;
}
