// Which watches share a stream: neither an expired token nor a busy watch disturbs the others.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errInvalidAuthToken, errLeaderChanged } from "../../../src/base/errors.ts";
import { Client } from "../../../src/client/client.ts";
import type { Channel, StreamReader } from "../../../src/client/connection/channel.ts";
import { errReconnected } from "../../../src/client/connection/retry.ts";
import { allKeys } from "../../../src/client/kv/keyScope.ts";
import { parsed } from "../../../src/client/kv/results.ts";
import { WatchPool } from "../../../src/client/watch/watchPool.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { decodeWatchRequest } from "../../../src/protocol/proto/watchCodec.ts";
import { testCluster } from "../../../src/testing.ts";
import { turnsUntil } from "../../support/turns.ts";

interface FakeStream {
  readonly reader: StreamReader;
  readonly token: number;
  /** The keys of the accepted watches. */
  readonly keys: string[];
}

/** A member that accepts new watches only on streams with the current token. */
function createMember() {
  const member = { validToken: 0, streams: new Set<FakeStream>() };
  let token = 0;

  const create = (stream: FakeStream, message: Uint8Array): void => {
    const request = parsed(decodeWatchRequest(message));
    if (request.kind !== "create") return;

    const isValid = stream.token === member.validToken;
    if (isValid) stream.keys.push(Buffer.from(request.create.key).toString());
    const outcome = isValid
      ? { watch_id: BigInt(request.create.watchId) }
      : { watch_id: -1n, canceled: true, cancel_reason: errInvalidAuthToken.message };
    const fields = { header: { member_id: 1n, revision: 5n }, created: true, ...outcome };
    queueMicrotask(() => stream.reader.onMessage(encode("etcdserverpb.WatchResponse", fields)));
  };

  const channel: Channel = {
    closed: false,
    unary: () => assert.fail("no call is expected"),
    stream: (_path, reader) => {
      const stream = { reader, token, keys: [] };
      member.streams.add(stream);
      return {
        send: (message) => create(stream, message),
        cancel: () => void member.streams.delete(stream),
        halfClose() {},
        pause() {},
        resume() {},
      };
    },
    logInAgain: () => {
      token = member.validToken;
    },
    close() {},
  };
  const listKeys = (): string[] => [...member.streams].map(({ keys }) => keys.join());
  return { member, channel, client: new Client(channel), listKeys };
}

test("running watches stay on a stream whose token has expired, until it ends", async (t) => {
  const { member, client, listKeys } = createMember();
  t.after(() => client.close());
  await client.watch("a").ready();

  member.validToken++;
  const [b, c] = [client.watch("b"), client.watch("c")];
  await Promise.all([b.ready(), c.ready()]);
  member.validToken++;
  await client.watch("d").ready();
  assert.deepEqual(listKeys(), ["a", "b,c", "d"]);

  b.close();
  c.close();
  assert.deepEqual(listKeys(), ["a", "d"]);

  const [oldest = assert.fail()] = member.streams;
  member.streams.delete(oldest);
  oldest.reader.onEnd(errLeaderChanged);
  await turnsUntil(() => listKeys().join() === "d,a", "the watch resumes on the current stream");

  client.close();
  assert.deepEqual(listKeys(), []);
});

test("a watch that does not resume after faults resumes after a reconnection", async (t) => {
  const { member, channel, listKeys } = createMember();
  const pool = new WatchPool(channel);
  t.after(() => pool.close());
  await pool.watch("a", { options: {}, channel, scope: allKeys, resumes: false }).ready();

  const [first = assert.fail()] = member.streams;
  member.streams.delete(first);
  first.reader.onEnd(errReconnected);

  assert.equal(member.streams.size, 1, "the next stream is opened at once");
  await turnsUntil(() => listKeys().join() === "a", "the watch resumes");
});

test("the number of streams with expired tokens is limited, and no watch is lost", async (t) => {
  const { member, client, listKeys } = createMember();
  t.after(() => client.close());

  for (let i = 0; i < 300; i++) {
    await client.watch(`${i}`).ready();
    member.validToken++;
  }

  assert.equal(member.streams.size, 33);
  assert.equal(new Set(listKeys().join().split(",")).size, 300);
});

test("the loss of a lock is reported while the stream of other watches is stalled", async (t) => {
  const run = await testCluster(t, { members: 1 });
  const real = run.cluster.connect();
  let isStalled = false;
  let streamCount = 0;
  using client = new Client({
    closed: false,
    unary: (path, message, options) => real.unary(path, message, options),
    stream: (path, reader, options) => {
      streamCount++;
      if (streamCount > 1) return real.stream(path, reader, options);

      const onMessage = (message: Uint8Array): void => {
        if (!isStalled) reader.onMessage(message);
      };
      return real.stream(path, { ...reader, onMessage }, options);
    },
    close: () => real.close(),
  });
  await client.watch("busy").ready();
  isStalled = true;
  const lock = await client.lock("job", { ttl: 3_600 });

  await client.delete(lock.key);

  await turnsUntil(() => lock.lost.aborted, "the loss is reported");
});
