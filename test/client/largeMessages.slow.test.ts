// Watches, views and `follow` continue after a revision that does not reach them as one message.
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, type TestContext, test } from "node:test";
import { type EtcdError, errResponseTooLarge } from "../../src/base/errors.ts";
import { Client } from "../../src/client/client.ts";
import { openChannel } from "../../src/client/connect.ts";
import { errStreamEnded } from "../../src/client/connection/retry.ts";
import { Cluster } from "../../src/quorlet.ts";
import { withChannelMethods } from "../backup/testRunner.ts";

const keyBytes = 100_000;
const keyCount = 30;

let cluster: Cluster;
before(async () => {
  cluster = await Cluster.start({ members: 1 });
});
after(() => cluster.close());

/**
 * A client behind a proxy that ends a stream at a message above the limit, and keys for it to
 * delete.
 */
async function limitedClient(t: TestContext, bytesMax: number, error: EtcdError): Promise<Client> {
  const real = openChannel(cluster.endpoints, {}, "test");
  const channel = withChannelMethods(real, {
    stream: (path, reader, options) => {
      const onMessage = (message: Uint8Array): void => {
        if (message.length <= bytesMax) {
          reader.onMessage(message);
        } else {
          stream.cancel();
          reader.onEnd(error);
        }
      };
      const stream = real.stream(path, { ...reader, onMessage }, options);
      return stream;
    },
  });
  const client = new Client(channel);
  t.after(() => client.close());

  await client.delete({ prefix: "k/" });
  for (let i = 0; i < keyCount; i++) await client.put(`k/${i}`.padEnd(keyBytes), "");
  return client;
}

const tooLarge = errResponseTooLarge(keyCount * keyBytes, 1);

test("a watch continues with fragments, and yields the revision as one batch", async (t) => {
  const client = await limitedClient(t, 2_200_000, tooLarge);
  const { revision } = (await client.delete({ prefix: "k/" })).header;

  const { value } = await client.watch({ prefix: "k/" }, { from: revision }).batches().next();
  assert.equal(value.revision, revision);
  assert.equal(value.events.length, keyCount);
});

test("follow yields a snapshot if even the fragments are too large", async (t) => {
  const client = await limitedClient(t, keyBytes, tooLarge);
  const { revision } = (await client.delete({ prefix: "k/" })).header;

  const { value } = await client.follow({ prefix: "k/" }, { from: revision }).next();
  assert.deepEqual(
    { isSnapshot: value?.isSnapshot, revision: value?.revision, events: value?.events },
    { isSnapshot: true, revision, events: [] },
  );
});

test("a watch that is always interrupted within one message emits a warning", async (t) => {
  const client = await limitedClient(t, keyBytes, errStreamEnded);
  const { revision } = (await client.delete({ prefix: "k/" })).header;

  const watch = client.watch({ prefix: "k/" }, { from: revision });
  const [warning] = await once(process, "warning");
  watch.close();

  assert.equal(warning.code, "QUORLET_WATCH_INTERRUPTED");
});

for (const error of [tooLarge, errStreamEnded]) {
  test(`a view reloads if its watch always fails with "${error.message}"`, async (t) => {
    const client = await limitedClient(t, keyBytes, error);
    const errors: Error[] = [];
    await using view = await client.view("k/", { onError: (each) => void errors.push(each) });
    assert.equal(view.size, keyCount);

    await client.delete({ prefix: "k/" });
    await view.waitUntil(() => view.size === 0);
    assert.equal(errors.length > 0, error === errStreamEnded);

    await client.put("k/later", "");
    await view.waitUntil(() => view.has("later"));
  });
}
