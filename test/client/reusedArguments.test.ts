// Every write uses its arguments as they were at the call, even if the caller reuses its buffers.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { errNoLeader } from "../../src/base/errors.ts";
import { type Client, Cluster, compare, op } from "../../src/quorlet.ts";
import { interceptClient } from "./interceptedClient.ts";

const ttl = 3_600;
let cluster: Cluster;

before(async () => {
  cluster = await Cluster.start({ members: 1 });
});
after(() => cluster.close());

/** Calls `use` with the bytes of "key" and "value", and overwrites them as soon as it returns. */
function withBuffers<T>(use: (key: Uint8Array, value: Uint8Array) => T): T {
  const key = Buffer.from("key");
  const value = Buffer.from("value");
  const result = use(key, value);
  key.fill("x");
  value.fill("x");
  return result;
}

async function readAll(client: Client): Promise<string> {
  const { pairs } = await client.getAll({ all: true });
  return pairs.map((pair) => `${pair.keyText()}=${pair.text()}`).join();
}

type Write = (client: Client, key: Uint8Array, value: Uint8Array) => Promise<unknown>;

const writes: Readonly<Record<string, Write>> = {
  put: (client, key, value) => client.put(key, value),
  "put with a TTL": (client, key, value) => client.put(key, value, { ttl }),
  create: (client, key, value) => client.create(key, value),
  "create with a TTL": (client, key, value) => client.create(key, value, { ttl }),
  "update with a TTL": (client, key, value) => {
    const options = { revision: 0, ttl };
    const updated = client.update(key, value, options);
    options.revision = 1;
    return updated;
  },
  modify: (client, key) => client.modify(key, () => "value"),
  transaction: (client) => client.transaction((tx) => withBuffers((...pair) => tx.put(...pair))),
  register: (client, key, value) => client.register(key, value),
  namespace: async (client, key) => {
    const namespace = await Promise.resolve(client.namespace(key.subarray(0, 1)));
    await namespace.put("ey", "value");
  },
};

for (const [name, write] of Object.entries(writes)) {
  test(`${name} stores its arguments as they were at the call`, async () => {
    using client = cluster.client().namespace(`${name}/`);

    await withBuffers((key, value) => write(client, key, value));

    assert.equal(await readAll(client), "key=value");
  });
}

test("conditions and operations keep their arguments until the commit", async () => {
  using client = cluster.client().namespace("txn/");
  const put = withBuffers((key, value) => op.put(key, value));
  const isWritten = withBuffers((key, value) => compare(key).value("=", value));
  const get = withBuffers((key) => op.get(key));
  const deletion = withBuffers((key) => op.delete({ prefix: key }));

  await client.txn().then(put).commit();
  const result = await client.txn().if(isWritten).then(get, deletion).commit();

  assert.ok(result.succeeded);
  assert.equal(result.results[0].pairs[0]?.text(), "value");
  assert.equal(result.results[1].deleted, 1);
});

test("a revert restores the range that it was given", async () => {
  using client = cluster.client().namespace("revert/");
  const { revision } = (await client.put("key", "value")).header;
  await client.put("key", "changed");

  await withBuffers((key) => client.revert({ prefix: key }, { revision }));

  assert.equal(await readAll(client), "key=value");
});

test("a lock keeps its name", async () => {
  using client = cluster.client().namespace("lock/");

  await using _lock = await withBuffers((key) => client.lock(key));

  assert.match(await readAll(client), /^key\/\w+=$/);
  assert.equal(await withBuffers((key) => client.tryLock(key)), undefined);
});

test("a campaign and a repeated proclamation publish the value that they were given", async () => {
  const intercepted = interceptClient(cluster);
  using client = intercepted.client.namespace("election/");

  const leadership = await withBuffers((key, value) => client.election(key).campaign(value));
  assert.match(await readAll(client), /^key\/\w+=value$/);

  const failures = [errNoLeader];
  intercepted.failureOf = () => failures.pop();
  await withBuffers((key) => leadership.proclaim(key));
  assert.match(await readAll(client), /^key\/\w+=key$/);
});

test("the error of a write names the key that it was given", async () => {
  const intercepted = interceptClient(cluster);
  using client = intercepted.client;
  intercepted.failureOf = () => errNoLeader;

  const put = withBuffers((key, value) => client.put(key, value));
  await assert.rejects(put, { operation: 'put "key"' });
  const deletion = withBuffers((key) => client.delete(key));
  await assert.rejects(deletion, { operation: 'delete "key"' });
});
