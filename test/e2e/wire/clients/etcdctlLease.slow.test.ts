// `etcdctl lease …` prints the same output with Quorlet and with etcd, in every format.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import {
  type EtcdctlBinary,
  etcdctl,
  findEtcdctls,
  noEtcdctlReason,
} from "../../../support/clients/etcdctl.ts";
import { hideIdentity } from "../../../support/clients/etcdctlScript.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { type RunningCluster, Server } from "../../../support/servers/server.ts";

const binary = findEtcd();
const clients = findEtcdctls();

if (clients.length === 0) {
  test("etcdctl lease prints the same output as with etcd", { skip: noEtcdctlReason });
}

/** The arguments of etcdctl. LEASE stands for the hexadecimal ID of the last granted lease. */
type Step = readonly string[];

const stepsWithLiveLease: readonly Step[] = [
  ["put", "k2", "v", "--lease=LEASE"],
  ["put", "k1", "v", "--lease=LEASE"],
  ["put", "k1", "w", "--ignore-lease"],
  ["get", "k", "--prefix", "-w", "fields"],
  ["lease", "list"],
  ["lease", "timetolive", "LEASE"],
  ["lease", "timetolive", "LEASE", "--keys"],
  ["lease", "keep-alive", "--once", "LEASE"],
];

/** Unknown leases, invalid arguments, and the lease after these steps have revoked it. */
const stepsWithErrors: readonly Step[] = [
  ["lease", "keep-alive", "--once", "1234"],
  ["lease", "timetolive", "1234"],
  ["lease", "timetolive", "1234", "--keys"],
  ["lease", "revoke", "1234"],
  ["lease", "keep-alive", "--once", "nonsense"],
  ["lease", "revoke", "LEASE"],
  ["get", "k", "--prefix"],
  ["lease", "revoke", "LEASE"],
  ["lease", "timetolive", "LEASE", "--keys"],
  ["lease", "list"],
  ["lease", "grant", "9000000001"],
  ["lease", "grant", "words"],
  ["lease", "grant"],
];

const revoke: Step = ["lease", "revoke", "LEASE"];
const grantedTtls = ["500", "1", "0", "-3", "9000000000"];

/** Runs etcdctl against one member in one output format, and records the output. */
class Recorder {
  readonly transcript: string[] = [];
  readonly #target: { readonly binary: EtcdctlBinary; readonly endpoints: string[] };
  readonly #format: string;
  #lease = "none";

  constructor(options: { client: EtcdctlBinary; endpoint: string; format: string }) {
    this.#target = { binary: options.client, endpoints: [options.endpoint] };
    this.#format = options.format;
  }

  /** Grants the lease of the next steps. @returns the output, which is not recorded. */
  async grant(...args: readonly string[]): Promise<string> {
    const { stdout } = await etcdctl({ ...this.#target, args: ["lease", "grant", ...args] });
    this.#lease = /lease (\w+)/.exec(stdout)?.[1] ?? "none";
    return hide(stdout, this.#lease);
  }

  async run(...steps: readonly Step[]): Promise<void> {
    for (const step of steps) {
      const filled = step.map((arg) => arg.replace("LEASE", this.#lease));
      const args = step[0] === "lease" ? [...filled, "-w", this.#format] : filled;
      const { stdout, stderr, code } = await etcdctl({ ...this.#target, args });

      const text = `$ ${step.join(" ")} -w ${this.#format}\n${stdout}${plainError(stderr)}`;
      this.transcript.push(`${hide(text, this.#lease)}exit ${code}`);
    }
  }
}

async function recordSimpleFormat(client: EtcdctlBinary, endpoint: string): Promise<string[]> {
  const recorder = new Recorder({ client, endpoint, format: "simple" });
  for (const ttl of grantedTtls) {
    recorder.transcript.push(await recorder.grant("--", ttl));
    // The lease is revoked at once, so that it does not appear in a later `lease list`.
    await recorder.run(revoke);
  }

  await recorder.grant("500");
  await recorder.run(...stepsWithLiveLease, ...stepsWithErrors);
  return recorder.transcript;
}

/** Errors look the same in every format, so these formats omit them. */
async function recordOtherFormat(
  client: EtcdctlBinary,
  endpoint: string,
  format: "json" | "fields",
): Promise<string[]> {
  const recorder = new Recorder({ client, endpoint, format });
  await recorder.grant("500");
  await recorder.run(...stepsWithLiveLease, revoke);
  return recorder.transcript;
}

/** Each format uses another member, so that both the leader and the followers respond. */
async function run(client: EtcdctlBinary, cluster: RunningCluster): Promise<string> {
  const [first, second, third] = cluster.endpoints;
  assert.ok(first && second && third);

  return [
    ...(await recordSimpleFormat(client, first)),
    ...(await recordOtherFormat(client, second, "json")),
    ...(await recordOtherFormat(client, third, "fields")),
  ].join("\n");
}

/** Removes the JSON log lines about the client's retries. The final error message remains. */
function plainError(stderr: string): string {
  return stderr.replaceAll(/^\{"level".*\n/gm, "");
}

/** Replaces what differs between two runs. */
function hide(text: string, lease: string): string {
  const decimal = lease === "none" ? "none" : `${BigInt(`0x${lease}`)}`;
  return (
    text
      .replaceAll(lease, "LEASE")
      .replaceAll(decimal, "LEASE")
      // The time that is left of a TTL of 500 seconds, from 490 to 499, depends on the timing.
      .replaceAll(/\b49\d(?=s?\b)/g, "LEFT")
      // etcd lists keys in no order.
      .replaceAll("[k2 k1]", "[k1 k2]")
      .replaceAll('["azI=","azE="]', '["azE=","azI="]')
      .replaceAll('"Key" : "k2"\n"Key" : "k1"', '"Key" : "k1"\n"Key" : "k2"')
      .split("\n")
      .map(hideIdentity)
      .join("\n")
  );
}

const skip = binary === undefined ? noEtcdReason : false;

/** All tests share the clusters. Each leaves no keys or leases, and writes the same to both. */
const kept: { oracle?: ProcessCluster; subject?: ProcessCluster } = {};

before(async () => {
  if (binary === undefined || clients.length === 0) return;
  kept.oracle = await Etcd.start({ binary, members: 3, flags: ["--unsafe-no-fsync"] });
  kept.subject = await Server.start({ members: 3 });
});

after(async () => {
  await kept.oracle?.[Symbol.asyncDispose]();
  await kept.subject?.stop();
});

for (const client of clients) {
  test(`etcdctl ${client.version} lease prints the same output as with etcd`, {
    skip,
  }, async () => {
    const { oracle, subject } = kept;
    assert.ok(oracle && subject);

    const [want, got] = await Promise.all([run(client, oracle), run(client, subject)]);

    const wanted = want.split("\n$ ");
    for (const [i, section] of got.split("\n$ ").entries()) assert.equal(section, wanted[i]);
    assert.equal(got.length, want.length);
    assert.ok(want.includes("keepalived with TTL(500)"), want);
  });
}
