// A small `Buffer` keeps Node's whole pool alive, so nothing that a program keeps may contain one.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { Client } from "../../src/client/client.ts";
import { dialGrpc } from "../../src/client/connection/grpcTransport.ts";
import { dialNode } from "../../src/client/connection/nodeSocket.ts";
import { SocketChannel } from "../../src/client/connection/socketChannel.ts";
import type { Dial } from "../../src/client/connection/transport.ts";
import { Cluster } from "../../src/quorlet.ts";
import { BufferPools } from "../support/bufferPools.ts";

const connectWith = (cluster: Cluster, dial: Dial): Client =>
  new Client(new SocketChannel([`http://${cluster.endpoints[0]}`], dial));

const transports: Readonly<Record<string, (cluster: Cluster) => Client>> = {
  "a WebSocket": (cluster) => connectWith(cluster, dialNode(undefined)),
  gRPC: (cluster) => connectWith(cluster, (url, listener) => dialGrpc(url, listener, {})),
  "a thread's port": (cluster) => cluster.client(),
};
const countPerKind = 8;
/** A connection may refer to its last message. */
const keptPoolsMax = 2;

async function start<T>(items: AsyncIterable<T>): Promise<AsyncIterator<T>> {
  const iterator = items[Symbol.asyncIterator]();
  await iterator.next();
  return iterator;
}

/** The keys `data/1` and `data/2` exist. */
const kinds: Readonly<Record<string, (client: Client, name: string) => unknown>> = {
  namespace: (client, name) => client.namespace(name),
  lease: (client) => client.lease({ ttl: 300 }),
  lock: (client, name) => client.lock(name),
  tryLock: (client, name) => client.tryLock(name),
  leadership: (client, name) => client.election(name).campaign("value"),
  registration: (client, name) => client.register(name, "value"),
  view: (client) => client.view("data/", { codec: { decode: (bytes) => bytes } }),
  pair: (client) => client.get("data/1"),
  pages: (client) => start(client.pages({ prefix: "data/" }, { size: 1 })),
  scan: (client) => start(client.scan({ from: "data/", to: "data0" })),
  follow: (client) => start(client.follow("data/1")),

  async watch(client, name) {
    const watch = client.watch(name);
    await watch.ready();
    return watch;
  },
  async observer(client, name) {
    const election = client.election(name);
    await election.campaign("value");
    return await start(election.observe());
  },
  leaderLoop(client, name) {
    return new Promise<void>((resolve) => {
      client.election(name).lead("value", ({ signal }) => {
        resolve();
        return once(signal, "abort");
      });
    });
  },
};

async function countKeptPools(create: (index: number) => unknown): Promise<number> {
  // The present pool has buffers of earlier work, so it must not be counted.
  new BufferPools().fill();

  const pools = new BufferPools();
  const kept: unknown[] = [];
  for (let index = 0; index < countPerKind; index++) {
    kept.push(await create(index));
    pools.fill();
  }

  const keptCount = await pools.countKept();
  assert.equal(kept.length, countPerKind);
  return keptCount;
}

for (const [transport, connect] of Object.entries(transports)) {
  test(`what a program keeps holds no pool of buffers, over ${transport}`, async () => {
    await using cluster = await Cluster.start({ members: 1 });
    using clients = new DisposableStack();
    const client = clients.use(connect(cluster));
    await client.put("data/1", "one");
    await client.put("data/2", "two");

    const offenders: string[] = [];
    for (const [kind, create] of Object.entries(kinds)) {
      const count = await countKeptPools((index) => create(client, `${kind}-${index}`));
      if (count > keptPoolsMax) offenders.push(kind);
    }
    const addClient = (): Promise<number> => clients.use(connect(cluster)).watch("key").ready();
    if ((await countKeptPools(addClient)) > keptPoolsMax) offenders.push("client");

    assert.deepEqual(offenders, []);
  });
}
