// Watches behind etcd's gRPC proxy, which ignores the IDs that a client requests.
import assert from "node:assert/strict";
import { test } from "node:test";
import { emptyBytes } from "../../../src/base/bytes.ts";
import { Client } from "../../../src/client/client.ts";
import type { Channel, StreamReader } from "../../../src/client/connection/channel.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import { decodeWatchRequest, encodeWatchResponse } from "../../../src/protocol/proto/watchCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";

const header = { ids: emptyBytes, revision: 1, raftTerm: 1 };

/**
 * Numbers the watches of a stream from 0, and cancels each with its key as the reason. It rejects
 * the key "secret", which takes no number.
 */
function createProxy(reader: StreamReader): (message: Uint8Array) => void {
  let nextId = 0;

  return (message) => {
    const request = decodeWatchRequest(message);
    if (request instanceof Malformed || request.kind !== "create") return;

    const key = Buffer.from(request.create.key).toString();
    const isRejected = key === "secret";
    const head = { watchId: isRejected ? -1 : nextId++, compactRevision: 0, fragment: false };
    const end = { ...head, created: isRejected, canceled: true, cancelReason: `the end of ${key}` };
    const start = { ...head, created: true, canceled: false, cancelReason: "" };
    const responses = isRejected ? [end] : [start, end];
    for (const response of responses) {
      const bytes = encodeWatchResponse(new Writer(), header, response);
      setImmediate(() => reader.onMessage(bytes));
    }
  };
}

const channel: Channel = {
  closed: false,
  unary: () => assert.fail("a watch needs no other call"),
  stream: (_path, reader) => ({
    send: createProxy(reader),
    halfClose() {},
    cancel() {},
    pause() {},
    resume() {},
  }),
  close() {},
};

test("each watch receives its own responses if a proxy numbers the watches", async (t) => {
  const client = new Client(channel);
  t.after(() => client.close());

  for (const stream of ["first", "second"]) {
    const keys = [`${stream}/a`, `${stream}/b`];
    const watches = keys.map((key) => client.watch(key));
    const ends = watches.map(async (watch, i) => {
      const next = watch[Symbol.asyncIterator]().next();
      await assert.rejects(next, new RegExp(`the end of ${keys[i]}`));
    });
    await Promise.all(ends);

    // The stream ends when the last watch leaves it.
    client.watch("last").close();
  }
});

test("a watch that such a proxy rejects does not shift the responses of later ones", async (t) => {
  const client = new Client(channel);
  t.after(() => client.close());

  const ends = ["a", "secret", "b", "secret", "c"].map(async (key) => {
    const next = client.watch(key, { timeoutMs: 5_000 })[Symbol.asyncIterator]().next();
    await assert.rejects(next, new RegExp(`the end of ${key}`));
  });
  await Promise.all(ends);
});
