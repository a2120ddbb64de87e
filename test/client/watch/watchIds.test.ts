// Watches behind a model of etcd's gRPC proxy, which ignores the IDs that a client requests, and
// responds in any order. `grpcProxy.slow.test.ts` uses the real one.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { emptyBytes } from "../../../src/base/bytes.ts";
import { errFutureRevision } from "../../../src/base/errors.ts";
import { Prng } from "../../../src/base/prng.ts";
import { Client } from "../../../src/client/client.ts";
import type { StreamReader } from "../../../src/client/connection/channel.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import type { WatchCreateRequest } from "../../../src/protocol/proto/watch.ts";
import { decodeWatchRequest, encodeWatchResponse } from "../../../src/protocol/proto/watchCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { scaled } from "../../support/scale.ts";

const firstSeed = Number(process.env.QUORLET_SEED ?? 1);
const plain = { created: false, canceled: false, cancelReason: "", compactRevision: 0 };

/** The revision at which the cluster confirms a watch tells the watches apart. */
const revisionOf = (key: string): number => Number(/\d+/.exec(key));

/**
 * One stream of the proxy. It numbers the watches from 0, and handles a request at once if the key
 * begins with "secret", which it rejects, or with "shared". Others wait for the cluster.
 */
class ProxyStream {
  readonly #reader: StreamReader;
  readonly #random: Prng;
  readonly #watchIds = new Set<number>();
  #nextId = 0;

  constructor(reader: StreamReader, random: Prng) {
    this.#reader = reader;
    this.#random = random;
  }

  onRequest(message: Uint8Array): void {
    const request = decodeWatchRequest(message);
    if (request instanceof Malformed) assert.fail(request.reason);

    if (request.kind === "create") {
      this.#create(request.create);
    } else if (request.kind === "cancel" && this.#watchIds.delete(Number(request.watchId))) {
      this.#respond(Number(request.watchId), 0, { canceled: true });
    }
  }

  #create(request: WatchCreateRequest): void {
    const key = Buffer.from(request.key).toString();
    if (key.startsWith("secret")) {
      this.#respond(-1, 0, { created: true, canceled: true, cancelReason: `no access to ${key}` });
      return;
    }

    const id = this.#nextId++;
    this.#watchIds.add(id);
    if (key.startsWith("shared")) {
      this.#respond(id, request.startRevision, { created: true });
      return;
    }

    void this.#confirmLater(id, revisionOf(key));
  }

  async #confirmLater(id: number, revision: number): Promise<void> {
    for (let turns = this.#random.integer(5); turns >= 0; turns--) await new Promise(setImmediate);
    if (this.#watchIds.has(id)) this.#respond(id, revision, { created: true });
  }

  #respond(watchId: number, revision: number, fields: Partial<typeof plain>): void {
    const header = { ids: emptyBytes, revision, raftTerm: 0 };
    const head = { ...plain, watchId, fragment: false, ...fields };
    const bytes = encodeWatchResponse(new Writer(), header, head);
    setImmediate(() => this.#reader.onMessage(bytes));
  }
}

function connectThroughProxy(t: TestContext, random: Prng): Client {
  const client = new Client({
    closed: false,
    // A watch reads only to check its start revision, and all of these are in the future.
    unary: () => Promise.reject(errFutureRevision),
    stream: (_path, reader) => {
      const proxy = new ProxyStream(reader, random);
      const send = (message: Uint8Array): void => proxy.onRequest(message);
      return { send, halfClose() {}, cancel() {}, pause() {}, resume() {} };
    },
    close() {},
  });
  t.after(() => client.close());
  return client;
}

async function checkWatch(client: Client, key: string): Promise<void> {
  const start = revisionOf(key) + 1;
  const from = key.startsWith("shared") ? start : 0;
  const watch = client.watch(key, { from, timeoutMs: 30_000 });

  if (key.startsWith("closed")) {
    await new Promise(setImmediate);
    watch.close();
  } else if (key.startsWith("secret")) {
    await assert.rejects(watch.ready(), { message: `no access to ${key}` });
  } else {
    assert.equal(await watch.ready(), start, key);
  }
}

test("each watch receives its own confirmation or rejection", async (t) => {
  t.diagnostic(`seeds from ${firstSeed}`);
  const kinds = ["own", "own", "shared", "secret", "closed"];

  const runs = Array.from({ length: scaled(200) }, async (_, i) => {
    const random = new Prng(firstSeed + i);
    const client = connectThroughProxy(t, random);
    const checks: Promise<void>[] = [];
    for (let number = 1; number <= 8; number++) {
      checks.push(checkWatch(client, `${kinds[random.integer(kinds.length)]}/${number}`));
      if (random.oneIn(3)) await new Promise(setImmediate);
    }
    await Promise.all(checks);
  });
  await Promise.all(runs);
});

test("the numbers of the watches begin again on a new stream", async (t) => {
  const client = connectThroughProxy(t, new Prng(firstSeed));

  for (const key of ["own/1", "own/2"]) {
    const watch = client.watch(key, { timeoutMs: 30_000 });
    assert.equal(await watch.ready(), revisionOf(key) + 1);
    // The stream ends when the last watch leaves it.
    watch.close();
  }
});
