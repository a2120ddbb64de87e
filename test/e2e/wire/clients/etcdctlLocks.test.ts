// `etcdctl lock` and `etcdctl elect` stand in one line with callers of the Lock and Election
// services, in both orders: beside Quorlet as beside a real etcd.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Child } from "../../../../bench/harness/child.ts";
import {
  type EtcdctlBinary,
  findEtcdctls,
  noEtcdctlReason,
} from "../../../support/clients/etcdctl.ts";
import { WireClient } from "../../../support/clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "../../../support/messages.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { type RunningCluster, Server } from "../../../support/servers/server.ts";

const binary = findEtcd();
const clients = findEtcdctls();
const lineMsMax = 30_000;

if (clients.length === 0) {
  test("etcdctl lock and elect work with Quorlet", { skip: noEtcdctlReason });
}

const packages = { Lock: "v3lockpb", Unlock: "v3lockpb", Campaign: "v3electionpb" } as const;
const services = { ...packages, Lock: "Lock", Unlock: "Lock", Campaign: "Election" } as const;
type Service = keyof typeof packages;

class WaitQueue {
  readonly #wire: WireClient;
  readonly #etcdctl: EtcdctlBinary;
  readonly #cluster: RunningCluster;
  readonly #name: string;
  readonly transcript: string[] = [];

  constructor(parts: { etcdctl: EtcdctlBinary; cluster: RunningCluster; name: string }) {
    this.#etcdctl = parts.etcdctl;
    this.#cluster = parts.cluster;
    this.#name = parts.name;
    // The service and etcdctl are asked of different members, where there are some.
    this.#wire = new WireClient(parts.cluster.endpoints.at(-1) ?? "");
  }

  record(what: string): void {
    this.transcript.push(what.replaceAll(new RegExp(`${this.#name}/[0-9a-f]+`, "g"), "PLACE"));
  }

  spawn(...args: readonly string[]): Child {
    const [service = "", ...rest] = args;
    return new Child({
      command: this.#etcdctl.path,
      args: ["--endpoints", this.#cluster.endpoints[0] ?? "", service, this.#name, ...rest],
      env: { ETCDCTL_API: "3" },
    });
  }

  /** Resolves once it is printed by `child`. */
  async awaitOutput(child: Child, pattern: RegExp): Promise<void> {
    const [line] = await child.line({ pattern, timeoutMs: lineMsMax });
    this.record(`etcdctl says ${line}`);
  }

  async send(service: Service, fields: object): Promise<string> {
    const type = (kind: string): string => `${packages[service]}.${service}${kind}`;
    const path = `/${packages[service]}.${services[service]}/${service}`;
    const response = await this.#wire.call(path, encodeMessage(type("Request"), fields));
    if (response.kind === "error") return `${service}: ${response.code} ${response.text}`;
    const { key, leader } = decodeMessage(type("Response"), response.message);
    return `${service} gives ${key ?? JSON.stringify(leader === undefined)}`;
  }

  /** Until so many stand in line. */
  async awaitWaiters(count: number): Promise<void> {
    const range = { key: Buffer.from(`${this.#name}/`), range_end: Buffer.from(`${this.#name}0`) };
    const message = encodeMessage("RangeRequest", { ...range, count_only: true });
    for (const endMs = performance.now() + lineMsMax; ;) {
      const response = await this.#wire.call("/etcdserverpb.KV/Range", message);
      assert.ok(response.kind === "ok", JSON.stringify(response));
      const found = Number(decodeMessage("RangeResponse", response.message).count ?? 0);
      if (found === count) return;
      assert.ok(
        performance.now() < endMs,
        `${found} stand in line, not ${count}: ${this.transcript}`,
      );
    }
  }

  async grant(ID: number): Promise<void> {
    const message = encodeMessage("LeaseGrantRequest", { ID, TTL: 500 });
    const response = await this.#wire.call("/etcdserverpb.Lease/LeaseGrant", message);
    assert.equal(response.kind, "ok");
  }

  close(): void {
    this.#wire.close();
  }
}

async function locks(line: WaitQueue, name: string, lease: number): Promise<void> {
  const key = Buffer.from(`${name}/${lease.toString(16)}`);
  const fields = { name: Buffer.from(name), lease };
  await line.grant(lease);

  const holder = line.spawn("lock");
  await line.awaitOutput(holder, new RegExp(`^${name}/[0-9a-f]+$`));
  const waiting = line.send("Lock", fields);
  await line.awaitWaiters(2);
  await holder.stop();
  line.record(await waiting);

  // Now the other way round: etcdctl waits, and runs a command once it has the lock.
  const runner = line.spawn("lock", "echo", "inside");
  await line.awaitWaiters(2);
  assert.ok(!runner.output.includes("inside"), runner.output);
  line.record(await line.send("Unlock", { key }));
  await line.awaitOutput(runner, /^inside$/);
  line.record(await runner.ended({ timeoutMs: lineMsMax }));
  await line.awaitWaiters(0);
}

async function elections(line: WaitQueue, name: string, lease: number): Promise<void> {
  const key = Buffer.from(`${name}/${lease.toString(16)}`);
  const fields = { name: Buffer.from(name), lease, value: Buffer.from("service") };
  await line.grant(lease);

  const leader = line.spawn("elect", "tool");
  await line.awaitOutput(leader, /^tool$/);
  const waiting = line.send("Campaign", fields);
  await line.awaitWaiters(2);
  await leader.stop();
  line.record(await waiting);

  const candidate = line.spawn("elect", "again");
  await line.awaitWaiters(2);
  assert.ok(!candidate.output.includes("again"), candidate.output);
  line.record(await line.send("Unlock", { key }));
  await line.awaitOutput(candidate, /^again$/);
  await candidate.stop();
  await line.awaitWaiters(0);
}

async function play(etcdctl: EtcdctlBinary, cluster: RunningCluster): Promise<readonly string[]> {
  const transcript: string[] = [];
  const plays = [
    { prefix: "lock", script: locks },
    { prefix: "boss", script: elections },
  ];

  for (const [i, { prefix, script }] of plays.entries()) {
    const name = `${prefix}${etcdctl.version}`;
    const lease = 100 + 16 * i + Number(etcdctl.version.at(-1));
    const line = new WaitQueue({ etcdctl, cluster, name });
    await script(line, name, lease);
    transcript.push(...line.transcript);
    line.close();
  }
  return transcript;
}

test("etcdctl and callers of the lock and election services share one wait queue", {
  skip: clients.length === 0 && noEtcdctlReason,
}, async (t) => {
  await using subject = await Server.start({ members: 3 });
  const got: (readonly string[])[] = [];
  for (const client of clients) got.push(await play(client, subject));
  for (const transcript of got) assert.equal(transcript.length, 9, transcript.join("\n"));

  if (binary === undefined) {
    t.diagnostic(noEtcdReason);
    return;
  }

  await using oracle = await Etcd.start({ binary, flags: ["--unsafe-no-fsync"] });
  for (const [i, client] of clients.entries()) assert.deepEqual(got[i], await play(client, oracle));
});
