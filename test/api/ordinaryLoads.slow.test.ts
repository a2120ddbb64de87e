// No limit delays or rejects an ordinary load while its account is less than half used. The tests
// count round trips, writes to the socket, responses and bytes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { scaled } from "../support/scale.ts";
import {
  type Call,
  type LockstepClient,
  LockstepNetwork,
  type Request,
  requestOf,
} from "./lockstepNetwork.ts";

const mib = 2 ** 20;

const times = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));

const keyValue = (key: string, bytes: number) => ({
  key: Buffer.from(key),
  value: Buffer.alloc(bytes),
});

const prefix = (name: string) => ({
  key: Buffer.from(`${name}/`),
  range_end: Buffer.from(`${name}0`),
});

const put = (key: string, bytes: number): Request => requestOf("KV/Put", keyValue(key, bytes));
const get = (key: string): Request => requestOf("KV/Range", { key: Buffer.from(key) });
const watch = requestOf("Watch/Watch", { create_request: prefix("quiet") });

/** A request of about this size that stores nothing. */
const upload = (bytes: number): Request =>
  requestOf("KV/Range", { key: Buffer.alloc(bytes, 1), serializable: true });

/** Transactions that put small values. */
const putAll = (keys: readonly string[]): Request[] =>
  times(Math.ceil(keys.length / 128), (i) =>
    requestOf("KV/Txn", {
      success: keys.slice(128 * i, 128 * (i + 1)).map((key) => ({ request_put: keyValue(key, 2) })),
    }),
  );

const connectOne = async (network: LockstepNetwork): Promise<LockstepClient> =>
  (await network.connect(1))[0] ?? assert.fail();

/** Each client sends all requests at once. @returns the round trips. */
const send = (
  network: LockstepNetwork,
  clients: readonly LockstepClient[],
  requests: readonly Request[],
): Promise<number> =>
  network.finish(clients.flatMap((client) => requests.map((request) => client.start(request))));

const distantWrites = [
  { count: 1, bytes: 50_000, roundTrips: 1 },
  { count: 50, bytes: 10_000, roundTrips: 1 },
  { count: 1, bytes: 1_000_000, roundTrips: 2 },
] as const;

/**
 * A new connection may need a second round trip once, in which it shows that it has much to send.
 */
async function assertDistantClients(network: LockstepNetwork): Promise<void> {
  for (const { count, bytes, roundTrips } of distantWrites) {
    const clients = await network.connect(1);
    const requests = times(count, () => put("document", bytes));

    for (const { pauseMs, countMax } of [
      { pauseMs: 0, countMax: 2 },
      { pauseMs: 0, countMax: roundTrips },
      { pauseMs: 3_000, countMax: roundTrips },
    ]) {
      await network.pass(pauseMs);
      const needed = await send(network, clients, requests);
      assert.ok(needed <= countMax, `${count} puts of ${bytes} bytes took ${needed} round trips`);
    }
  }

  const reader = await connectOne(network);
  reader.writeCount = 0;

  assert.equal(await send(network, [reader], [get("document")]), 1);
  assert.ok(reader.writeCount <= 5, `1 MB took ${reader.writeCount} writes`);
}

const objectBytes = 300_000;

const conflict = (key: Buffer, range: object): Request =>
  requestOf("KV/Txn", {
    compare: [{ key, target: "MOD", mod_revision: 1 }],
    success: [{ request_put: { key } }],
    failure: [{ request_range: range }],
  });

/** Each returns the value of its key. */
const writesWithValues: readonly ((key: Buffer) => Request)[] = [
  (key) => conflict(key, { key }),
  (key) => requestOf("KV/Put", { key, prev_kv: true }),
  (key) => requestOf("KV/DeleteRange", { key, prev_kv: true }),
  (key) => requestOf("KV/Txn", { success: [{ request_delete_range: { key, prev_kv: true } }] }),
];

type Load = (network: LockstepNetwork, connectionCount: number) => Promise<void>;

const loads: Readonly<Record<string, Load>> = {
  "distant clients alone": assertDistantClients,

  "clients that have each sent a large request, and then all send several at once": async (
    network,
  ) => {
    const clients = await network.connect(16);
    for (const client of clients) {
      assert.equal(await send(network, [client], [upload(500_000)]), 2);
      await network.pass(3_000);
    }

    await send(
      network,
      clients,
      times(8, () => upload(500_000)),
    );
  },

  "distant clients beside idle connections, quiet watchers and former writers": async (
    network,
    connectionCount,
  ) => {
    const others = await network.connect(connectionCount);
    const watchers: Call[] = [];
    for (const group of times(50, (i) => others.slice(-500).slice(10 * i, 10 * (i + 1)))) {
      watchers.push(...group.flatMap((client) => times(10, () => client.start(watch))));
      await network.roundTrip();
    }
    const poolCount = await network.pools.countKept();
    assert.ok(poolCount < 10, `${poolCount} pools of buffers are kept, which no account counts`);

    for (let i = 0; i < 200; i += 20) {
      await send(network, others.slice(i, i + 20), [upload(100_000)]);
    }
    await network.pass(2_000);

    await assertDistantClients(network);
    assert.ok(
      watchers.every(({ status, receivedBytes }) => status === undefined && receivedBytes > 0),
    );
  },

  "lists, watches, gets and writes on one connection, as from Kubernetes": async (network) => {
    const client = await connectOne(network);
    await send(network, [client], putAll(times(4_000, (i) => `pods/${i}`)));

    const requests = times(3, () => writesWithValues)
      .flat()
      .map((write, i) => write(Buffer.from(`object/${i}`)));
    for (const i of requests.keys()) {
      await send(network, [client], [put(`object/${i}`, objectBytes)]);
    }

    times(100, () => client.start(watch));
    const lists = times(12, () =>
      client.start(requestOf("KV/Range", { ...prefix("pods"), serializable: true })),
    );
    const writes = requests.map((request) => client.start(request));
    const longWrite = client.start(conflict(Buffer.from("pods/0"), prefix("pods")));
    const small = [get("pods/1"), put("lease", 100)].map((request) => client.start(request));

    assert.equal(await network.finish([...lists, ...writes, longWrite, ...small]), 1);
    for (const call of [...writes, ...small, longWrite]) {
      const { length } = client.answered
        .slice(0, client.answered.indexOf(call))
        .filter((earlier) => lists.includes(earlier));
      assert.ok(length <= (call === longWrite ? 1 : 0), `a response came after ${length} lists`);
    }
    assert.ok(writes.every(({ receivedBytes }) => receivedBytes > objectBytes));
  },

  "keys that are rewritten for a long time, while some writers stop": async (network) => {
    const clients = await network.connect(1);
    const keys = times(2_048, (i) => `status/${i}`);
    const steady = times(256, (i) => putAll(keys.slice(8 * i, 8 * i + 8))).flat();

    let revisionCount = 0;
    for (let round = 0; round < 32; round++) {
      const requests = steady.filter((_, i) => i % 32 >= Math.log2(round));
      await send(network, clients, requests);
      revisionCount += 8 * requests.length;
    }

    const liveBytes = 80 * keys.length + 16 * revisionCount;
    const { indexBytes } = network.server.cluster.leader().internals.numbers().memory;
    assert.ok(
      indexBytes > liveBytes / 2 && indexBytes <= 1.1 * liveBytes,
      `${indexBytes} bytes are counted for ${liveBytes}`,
    );
  },
};

// A member with 256 MiB accepts 1,152 connections.
for (const { budgetMib, connectionCount } of [
  { budgetMib: 256, connectionCount: 1_000 },
  { budgetMib: 8_192, connectionCount: 3_000 },
]) {
  for (const [name, load] of Object.entries(loads)) {
    test(`no limit acts with ${budgetMib} MiB: ${name}`, async () => {
      const network = new LockstepNetwork(budgetMib * mib);

      await load(network, connectionCount);

      assert.ok(network.peakShare < 0.5, `the load used ${network.peakShare} of an account`);
    });
  }
}

// The larger limits of active connections must not let the others exceed an account.
for (const { name, pauseMs } of [
  { name: "idle connections", pauseMs: undefined },
  { name: "recent writers", pauseMs: 50 },
  { name: "former writers", pauseMs: 2_000 },
]) {
  test(`${name} that all send at once are slowed, not rejected`, async () => {
    const network = new LockstepNetwork(64 * mib);
    await network.connect(100);
    const clients = await network.connect(60);
    for (const client of clients) {
      if (pauseMs === undefined) break;
      await send(network, [client], [upload(100_000)]);
      await network.pass(pauseMs);
    }

    await send(network, clients, Array(6).fill(upload(80_000)));
  });
}

test("former senders together can send at once only their equal shares and one pool", async () => {
  const network = new LockstepNetwork(64 * mib);
  await network.connect(50);
  const clients = await network.connect(60);
  for (const client of clients) {
    await send(network, [client], Array(12).fill(upload(30_000)));
    await network.pass(1_000);
  }

  const { connectionWindowBytes, unfinishedRequests } = network.memory;
  const bytesMax =
    clients.length * Math.max(2 ** 16, connectionWindowBytes) + unfinishedRequests.usedMax / 4;
  const request = upload(30_000);
  const calls = clients.flatMap((client) => times(12, () => client.start(request)));

  for (const client of clients) client.takeOutput();
  const bytes = calls.reduce((sum, { sentBytes }) => sum + sentBytes, 0);
  assert.ok(bytes <= bytesMax, `they can send ${bytes} bytes, not at most ${bytesMax}`);
});

const seed = Number(process.env.QUORLET_SEED ?? 1);

for (const { budgetMib, idleCount } of [
  { budgetMib: 64, idleCount: 150 },
  { budgetMib: 256, idleCount: 400 },
  { budgetMib: 1_024, idleCount: 150 },
]) {
  test(`on an idle member with ${budgetMib} MiB, a connection with any history is served like a new one`, async (t) => {
    t.diagnostic(`QUORLET_SEED=${seed}`);
    const random = new Prng(seed + budgetMib);
    const below = (end: number): number => random.integer(end);
    /** From 100 bytes to 800 kB, with small sizes as likely as large ones. */
    const anySize = (): number => Math.floor((100 + below(100)) * 2 ** below(13));

    const network = new LockstepNetwork(budgetMib * mib);
    const idle = await network.connect(below(idleCount));
    const clients = await network.connect(30);

    for (let round = 0; round < scaled(2); round++) {
      for (let step = 0; step < 40; step++) {
        if (below(8) === 0) idle.push(...(await network.connect(below(idleCount >> 1))));
        if (below(16) === 0) {
          for (const { socket } of idle.splice(0, below(idle.length + 1))) socket.destroy();
        }

        const first = below(clients.length);
        const requests = Array(1 + below(2) * below(6)).fill(upload(anySize()));
        await send(network, clients.slice(first, first + 1 + below(3)), requests);
        await network.pass(below(3) * below(600));
      }

      for (const [index, client] of clients.entries()) {
        const bytes = below(2) === 0 ? anySize() : below(60_000);
        const measure = async (sender: LockstepClient): Promise<number> => {
          for (let i = 0; i < 3; i++) await network.pass(1_000);
          return await send(network, [sender], [upload(bytes + 1)]);
        };

        const newcomer = await connectOne(network);
        const old = await measure(client);
        const fresh = await measure(newcomer);
        newcomer.socket.destroy();

        assert.ok(
          old <= fresh,
          `client ${index} took ${old} round trips for ${bytes} bytes, not ${fresh}`,
        );
      }
    }
  });
}

test("connections that stop reading one after another share the memory for output", async () => {
  const network = new LockstepNetwork(256 * mib);
  const clients = (await network.connect(800)).slice(0, 80);
  await send(network, await network.connect(1), [put("document", 250_000)]);

  for (const client of clients) {
    client.isStalled = true;
    client.start(get("document"));
    await network.roundTrip();
  }

  const bytes = clients.reduce((sum, { socket }) => sum + socket.writableLength, 0);
  assert.ok(bytes > 0 && bytes < network.memory.unfinishedRequests.usedMax / 4, `${bytes} bytes`);

  for (const { socket } of clients) socket.destroy();
  await network.roundTrip();
  await assertDistantClients(network);
});
