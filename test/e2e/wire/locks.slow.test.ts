// Locks and elections over gRPC: the same asked of Quorlet and of a real etcd.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, credentials } from "@grpc/grpc-js";
import { WireClient } from "../../support/clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";
import { type RunningCluster, Server } from "../../support/servers/server.ts";

const binary = findEtcd();
const skip = binary ? false : noEtcdReason;

const lock = (verb: string): readonly [string, string, string] => [
  `/v3lockpb.Lock/${verb}`,
  `v3lockpb.${verb}Request`,
  `v3lockpb.${verb}Response`,
];

const election = (verb: string): readonly [string, string, string] => [
  `/v3electionpb.Election/${verb}`,
  `v3electionpb.${verb}Request`,
  `v3electionpb.${verb}Response`,
];

const grant = [
  "/etcdserverpb.Lease/LeaseGrant",
  "LeaseGrantRequest",
  "LeaseGrantResponse",
] as const;
const revoke = [
  "/etcdserverpb.Lease/LeaseRevoke",
  "LeaseRevokeRequest",
  "LeaseRevokeResponse",
] as const;
const range = ["/etcdserverpb.KV/Range", "RangeRequest", "RangeResponse"] as const;

const name = Buffer.from("line");
const all = { key: name, range_end: Buffer.from("linf") };

type Method = readonly [path: string, request: string, response: string];

async function send(
  client: WireClient,
  [path, request, response]: Method,
  fields: object,
): Promise<string> {
  const reply = await client.call(path, encodeMessage(request, fields));
  if (reply.kind === "error") return `${reply.code} ${reply.text}`;
  const { header, ...rest } = decodeMessage(response, reply.message);
  const { revision } = header as { readonly revision?: string };
  return `@${revision} ${JSON.stringify(rest, bytesAsText)}`;
}

function bytesAsText(_key: string, value: unknown): unknown {
  const isBuffer = typeof value === "object" && value !== null && "data" in value;
  return isBuffer ? Buffer.from(value.data as number[]).toString() : value;
}

/** Waits until the lock's queue has this many keys. */
async function awaitWaiters(client: WireClient, count: number): Promise<void> {
  for (;;) {
    const reply = await send(client, range, { ...all, count_only: true });
    if (reply.includes(`"count":"${count}"`)) return;
  }
}

/** The responses to a script of lock and election requests. */
async function play(cluster: RunningCluster): Promise<readonly string[]> {
  const clients = cluster.endpoints.map((endpoint) => new WireClient(endpoint));
  const [first] = clients;
  const last = clients.at(-1);
  assert.ok(first !== undefined && last !== undefined);
  const printed: string[] = [];
  const record = async (reply: Promise<string>): Promise<void> => void printed.push(await reply);

  for (const ID of [16, 32, 48, -5]) await record(send(first, grant, { ID, TTL: 500 }));
  const missing = { name, lease: 999, value: Buffer.from("v") };
  await record(send(first, lock("Lock"), missing));
  await record(send(first, election("Campaign"), missing));
  await record(send(first, lock("Unlock"), {}));
  await record(send(first, lock("Unlock"), { key: Buffer.from("none") }));
  await record(
    send(first, ["/v3electionpb.Election/Leader", "v3electionpb.LeaderRequest", ""], all),
  );
  for (const verb of ["Proclaim", "Resign"]) await record(send(first, election(verb), {}));

  await record(send(first, lock("Lock"), { name, lease: 16 }));
  const second = send(last, lock("Lock"), { name, lease: 32 });
  await awaitWaiters(first, 2);
  const third = send(first, lock("Lock"), { name, lease: -5 });
  await awaitWaiters(first, 3);
  await record(send(first, lock("Unlock"), { key: Buffer.from("line/10") }));
  await record(second);
  // trap: the lease of a waiter expires; its response is checked below.
  await record(send(first, revoke, { ID: -5 }));
  await record(send(first, lock("Unlock"), { key: Buffer.from("line/20") }));
  await record(third);

  const value = Buffer.from("one");
  await record(send(first, election("Campaign"), { name, lease: 16, value }));
  await record(send(last, election("Campaign"), { name, lease: 16, value: Buffer.from("other") }));
  const leader = election("Leader");
  await record(send(last, [leader[0], leader[1], leader[2]], { name }));
  const next = send(last, election("Campaign"), { name, lease: 32, value });
  await awaitWaiters(first, 2);
  const key = { name, key: Buffer.from("line/10"), lease: 16, rev: 1 };
  await record(send(first, election("Proclaim"), { leader: key, value }));
  await record(send(first, election("Resign"), { leader: key }));
  await record(send(first, lock("Unlock"), { key: Buffer.from("line/10") }));
  await record(next);
  await record(send(first, range, all));

  // Unlike in etcd, a repeated call adds a revision, so that no earlier call can delete the key.
  const repeated = await send(first, lock("Lock"), { name, lease: 32 });
  printed.push(repeated.replace(/^@\d+/, ""));

  for (const client of clients) client.close();
  return printed;
}

test("lock and election requests get the same responses as from etcd", { skip }, async () => {
  assert.ok(binary);
  await using oracle = await Etcd.start({ binary, flags: ["--unsafe-no-fsync"] });
  await using subject = await Server.start({ members: 3 });

  const wanted = await play(oracle);
  const got = await play(subject);

  assert.deepEqual(got, wanted);
});

test("trap: a lock is not granted to a waiter whose lease has expired (#11456)", async () => {
  await using subject = await Server.start({ members: 1 });
  const client = new WireClient(subject.endpoints[0] ?? "");
  for (const ID of [1, 2]) await send(client, grant, { ID, TTL: 500 });
  await send(client, lock("Lock"), { name, lease: 1 });
  const waiting = send(client, lock("Lock"), { name, lease: 2 });
  await awaitWaiters(client, 2);

  await send(client, revoke, { ID: 2 });
  await send(client, revoke, { ID: 1 });

  assert.equal(await waiting, "2 mutex: session is expired");
  client.close();
});

test("a thousand cancelled lock requests leave the queue, and the lock stays usable", async () => {
  await using subject = await Server.start({ members: 1 });
  const endpoint = subject.endpoints[0] ?? "";
  const client = new WireClient(endpoint);
  await send(client, grant, { ID: 1, TTL: 500 });
  await send(client, lock("Lock"), { name, lease: 1 });

  const channel = new Client(endpoint, credentials.createInsecure());
  const [path, request] = lock("Lock");
  const same = (bytes: Buffer): Buffer => bytes;
  const calls = Array.from({ length: 1000 }, () => {
    const body = Buffer.from(encodeMessage(request, { name }));
    return channel.makeUnaryRequest(path, same, same, body, () => {});
  });
  await awaitWaiters(client, 1001);

  for (const call of calls) call.cancel();
  await awaitWaiters(client, 1);
  channel.close();
  client.close();
});

/** Observe as text, until closed. */
class Observer {
  readonly leaders: string[] = [];
  readonly #client: Client;
  readonly #stream: ReturnType<Client["makeServerStreamRequest"]>;
  #wake: () => void = () => {};

  constructor(endpoint: string) {
    this.#client = new Client(endpoint, credentials.createInsecure());
    const same = (bytes: Buffer): Buffer => bytes;
    const body = Buffer.from(encodeMessage("v3electionpb.LeaderRequest", { name }));
    this.#stream = this.#client.makeServerStreamRequest(
      "/v3electionpb.Election/Observe",
      same,
      same,
      body,
    );
    this.#stream.on("error", () => {});
    this.#stream.on("data", (bytes: Buffer) => {
      const { kv } = decodeMessage("v3electionpb.LeaderResponse", bytes);
      this.leaders.push(JSON.stringify(kv, bytesAsText));
      this.#wake();
    });
  }

  async count(wanted: number): Promise<void> {
    while (this.leaders.length < wanted) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  close(): void {
    this.#stream.cancel();
    this.#client.close();
  }
}

async function observe(cluster: RunningCluster): Promise<readonly string[]> {
  const client = new WireClient(cluster.endpoints[0] ?? "");
  const observer = new Observer(cluster.endpoints.at(-1) ?? "");
  const value = Buffer.from("a");
  for (const ID of [1, 2]) await send(client, grant, { ID, TTL: 500 });

  const won = await client.call(
    "/v3electionpb.Election/Campaign",
    encodeMessage("v3electionpb.CampaignRequest", { name, lease: 1, value }),
  );
  assert.ok(won.kind === "ok");
  const { leader } = decodeMessage("v3electionpb.CampaignResponse", won.message);
  assert.ok(typeof leader === "object" && leader !== null);
  await observer.count(1);

  await send(client, election("Proclaim"), { leader, value: Buffer.from("b") });
  await observer.count(2);

  const next = send(client, election("Campaign"), { name, lease: 2, value: Buffer.from("c") });
  await awaitWaiters(client, 2);
  await send(client, election("Resign"), { leader });
  await next;
  await observer.count(3);

  await send(client, revoke, { ID: 2 });
  await send(client, election("Campaign"), { name, lease: 1, value: Buffer.from("d") });
  await observer.count(4);

  observer.close();
  client.close();
  return observer.leaders;
}

test("an election observer sees the same leaders as with etcd", { skip }, async () => {
  assert.ok(binary);
  await using oracle = await Etcd.start({ binary, flags: ["--unsafe-no-fsync"] });
  await using subject = await Server.start({ members: 3 });

  const wanted = await observe(oracle);
  const got = await observe(subject);

  assert.equal(wanted.length, 4);
  assert.deepEqual(got, wanted);
});
