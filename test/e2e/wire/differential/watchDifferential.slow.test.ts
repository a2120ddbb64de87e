// Quorlet and etcd must deliver the same watch events for the same writes and compactions.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../../src/base/prng.ts";
import {
  WatchClient,
  type WireEvent,
  type WireWatchResponse,
} from "../../../support/clients/watchClient.ts";
import { WireClient } from "../../../support/clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "../../../support/messages.ts";
import { scaled } from "../../../support/scale.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { type RunningCluster, Server } from "../../../support/servers/server.ts";

const binary = findEtcd();
const skip = binary ? false : noEtcdReason;
const seed = Number(process.env.QUORLET_SEED ?? Date.now() % 1_000_000);
const actCount = Number(process.env.QUORLET_DIFF_WATCH ?? scaled(200));
const flags = ["--unsafe-no-fsync"];

const keys = ["a", "b", "c", "ca", "cb", "d", "zz"].map((key) => Buffer.from(key));
const ends = ["", "c", "d", "\0", "cb\0", "z"].map((end) => Buffer.from(end));

/**
 * One server with its writes and two streams. Both sides get the same requests in the same order.
 */
class Side {
  readonly cluster: RunningCluster;
  readonly kv: WireClient;
  readonly streams: readonly WatchClient[];
  revision = 1;
  /** IDs of watchers that were cancelled by a compaction. */
  readonly #compactedIds = new Set<string>();

  constructor(cluster: RunningCluster) {
    this.cluster = cluster;
    const endpoint = cluster.endpoints[0] ?? "";
    this.kv = new WireClient(endpoint);
    this.streams = [new WatchClient(endpoint), new WatchClient(endpoint)];
  }

  async call(method: string, fields: object): Promise<string> {
    const request = encodeMessage(`${method}Request`, fields);
    const rpc = method === "Compaction" ? "Compact" : method;
    const response = await this.kv.call(`/etcdserverpb.KV/${rpc}`, request);
    if (response.kind === "error") return `${response.code} ${response.text}`;
    const fieldsOf = decodeMessage(`${method}Response`, response.message);
    const { revision } = fieldsOf.header as { revision?: string };
    this.revision = Number(revision ?? 0);
    return `revision ${revision}`;
  }

  /** Everything up to now has been sent: a progress message says so. */
  async barrier(): Promise<void> {
    for (const stream of this.streams) {
      // etcd also sends no progress while it keeps the ID of a watcher whose history is compacted.
      const letGo = (): void => {
        for (const { watch_id = "0", compact_revision } of stream.responses) {
          if (compact_revision === undefined || this.#compactedIds.has(watch_id)) continue;
          this.#compactedIds.add(watch_id);
          stream.send({ cancel_request: { watch_id } });
        }
      };

      let seen = 0;
      const heard = (): boolean => {
        while (seen < stream.responses.length) {
          const response = stream.responses[seen++];
          const isProgress = response?.watch_id === "-1" && response.created !== true;
          if (isProgress && Number(response.header?.revision) >= this.revision) return true;
        }
        return false;
      };

      // etcd drops the request while a watcher of the stream is behind.
      const askOnce = (): void => {
        letGo();
        stream.send({ progress_request: {} });
      };
      const send = setInterval(askOnce, 20);
      askOnce();
      try {
        await stream.until(`progress to ${this.revision} of ${this.cluster.name}`, heard);
      } finally {
        clearInterval(send);
      }
    }
  }

  close(): void {
    for (const stream of this.streams) stream.close();
    this.kv.close();
  }
}

test("random writes, compactions and watches produce the same streams as in etcd", {
  skip,
}, async (t) => {
  assert.ok(binary);
  await using oracle = await Etcd.start({ binary, flags });
  await using subject = await Server.start({ members: 3 });
  t.diagnostic(`seed ${seed}`);
  const sides = [new Side(oracle), new Side(subject)] as const;

  try {
    await play(sides, new Prng(seed));

    const [want, got] = sides.map((side) => side.streams.map(eventsByWatcher));
    let events = 0;
    for (const [s, watchers] of (want ?? []).entries()) {
      for (const [id, lines] of watchers) {
        events += lines.length;
        assertSame(got?.[s]?.get(id) ?? [], lines, `seed ${seed}: stream ${s}, watcher ${id}`);
      }
      assert.deepEqual([...(got?.[s]?.keys() ?? [])].sort(), [...watchers.keys()].sort());
    }

    for (const side of sides) {
      for (const stream of side.streams) checkMessages(stream.responses);
    }
    t.diagnostic(`${actCount} acts, revision ${sides[0].revision}, ${events} lines compared`);
  } finally {
    for (const side of sides) side.close();
  }
});

/** @param sides receive the same requests. */
async function play(sides: readonly [Side, Side], random: Prng): Promise<void> {
  const both = async (method: string, fields: object): Promise<void> => {
    const [one, two] = await Promise.all(sides.map((side) => side.call(method, fields)));
    assert.equal(two, one, `seed ${seed}: ${method} ${JSON.stringify(fields)}`);
  };
  // No progress is sent while a watcher of the stream waits for a later revision.
  const settle = async (): Promise<void> => {
    do await both("Put", putOf(0, Buffer.from("zz")));
    while (sides[0].revision < latestStart);
    await Promise.all(sides.map((side) => side.barrier()));
  };

  let latestStart = 0;
  let watchId = 100;
  let floor = 0;
  const creations = [1, 1];
  const live: { stream: number; id: number }[] = [];

  // A permanent watcher, so that progress is always sent.
  for (const stream of sides.flatMap((side) => side.streams)) {
    stream.create({ key: Buffer.from("~") });
    await created(stream, 1);
  }

  for (let act = 0; act < actCount; act++) {
    const kind = random.integer(100);
    if (kind < 55) {
      await both("Put", putOf(act, keyOf(random.integer(1000))));
    } else if (kind < 65) {
      const pick = random.integer(1000);
      await both("DeleteRange", { key: keyOf(pick), range_end: endOf(pick) });
    } else if (kind < 75) {
      const pick = random.integer(1000);
      await both("Txn", txnOf(act, pick));
    } else if (kind < 90) {
      const stream = random.integer(2);
      const fields = createOf(random, { id: ++watchId, floor, revision: sides[0].revision });
      live.push({ stream, id: watchId });
      creations[stream] = (creations[stream] ?? 0) + 1;
      latestStart = Math.max(latestStart, fields.start_revision);
      for (const side of sides) {
        side.streams[stream]?.create(fields);
        await created(side.streams[stream], creations[stream] ?? 0);
      }
    } else if (kind < 96 && live.length > 0) {
      const [watcher] = live.splice(random.integer(live.length), 1);
      // What is on its way when it is cancelled may or may not arrive.
      await settle();
      for (const side of sides) {
        await cancelled(side.streams[watcher?.stream ?? 0], watcher?.id ?? 0);
      }
    } else if (kind >= 96) {
      await settle();
      floor = Math.max(floor, sides[0].revision - random.integer(30));
      await both("Compaction", { revision: floor });
    }
  }

  await settle();
}

function createOf(
  random: Prng,
  { id, floor, revision }: { id: number; floor: number; revision: number },
): { readonly start_revision: number; readonly [field: string]: unknown } {
  const pick = random.integer(1000);
  const kinds = [0, 0, revision - random.integer(40), revision + random.integer(6)];
  const start = kinds[random.integer(4)] ?? 0;
  // Previous pairs at the floor depend on when it is read: those are left to the unit tests.
  const prevKv = random.integer(2) === 0 && (start === 0 || start > floor + 1);
  return {
    key: keyOf(pick),
    range_end: endOf(random.integer(1000)),
    start_revision: Math.max(0, start),
    prev_kv: prevKv && floor === 0,
    filters: [[], [], [0], [1], [0, 1]][random.integer(5)],
    watch_id: id,
  };
}

const keyOf = (pick: number): Buffer => keys[pick % keys.length] ?? Buffer.from("a");
const endOf = (pick: number): Buffer => ends[pick % ends.length] ?? Buffer.alloc(0);
const putOf = (act: number, key: Buffer): object => ({ key, value: Buffer.from(`v${act}`) });

function txnOf(act: number, pick: number): object {
  return {
    success: [
      { request_put: putOf(act, keyOf(pick)) },
      { request_delete_range: { key: keyOf(pick + 1) } },
      { request_put: putOf(act + 1, keyOf(pick + 2)) },
    ],
  };
}

/** Every create request has its response. The first belongs to the idle watcher. */
async function created(stream: WatchClient | undefined, count: number): Promise<void> {
  const done = (): boolean =>
    (stream?.responses.filter((response) => response.created === true).length ?? 0) >= count;
  await stream?.until(`${count} creations`, done);
}

/** Cancels a watcher and waits for the word that it is gone, unless it never was. */
async function cancelled(stream: WatchClient | undefined, id: number): Promise<void> {
  const own = (response: WireWatchResponse): boolean => response.watch_id === String(id);
  if (stream === undefined || !stream.responses.some(own)) return;
  stream.send({ cancel_request: { watch_id: id } });
  const done = (response: WireWatchResponse): boolean =>
    own(response) && response.canceled === true;
  await stream.until(`the end of watcher ${id}`, () => stream.responses.some(done));
}

/** Names the first line that differs; whole streams are long. */
function assertSame(got: readonly string[], want: readonly string[], what: string): void {
  const length = Math.max(got.length, want.length);
  for (let i = 0; i < length; i++) assert.equal(got[i], want[i], `${what}, line ${i}`);
}

/** One line per event for each watcher, ignoring how live events are batched. */
function eventsByWatcher(stream: WatchClient): ReadonlyMap<string, string[]> {
  const byId = new Map<string, string[]>();
  for (const response of stream.responses) {
    const { watch_id = "0", created, canceled, header, compact_revision, cancel_reason } = response;
    const isProgress = !created && !canceled && (response.events ?? []).length === 0;
    // The response to a cancel may be reordered with events.
    const isResponse = canceled === true && !created && compact_revision === undefined;
    if (isProgress || isResponse) continue;
    const lines = byId.get(watch_id) ?? [];
    byId.set(watch_id, lines);
    if (created) lines.push(`created at ${header?.revision}`);
    if (canceled) lines.push(`canceled ${compact_revision ?? ""} ${cancel_reason ?? ""}`);
    for (const event of response.events ?? []) lines.push(lineOf(event));
  }
  return byId;
}

const lineOf = ({ type, kv, prev_kv }: WireEvent): string =>
  JSON.stringify([type ?? 0, kv, prev_kv], (_, value: unknown) =>
    value instanceof Uint8Array ? Buffer.from(value).toString("latin1") : value,
  );

/** No watcher gets a revision in two messages, and none out of order. */
function checkMessages(responses: readonly WireWatchResponse[]): void {
  const lasts = new Map<string, number>();
  for (const { watch_id = "0", events = [], header } of responses) {
    if (events.length === 0) continue;
    const revisions = events.map(({ kv }) => Number(kv?.mod_revision));
    assert.ok((revisions[0] ?? 0) > (lasts.get(watch_id) ?? 0), "a revision in one message");
    assert.deepEqual(
      revisions,
      revisions.toSorted((a, b) => a - b),
      "in order",
    );
    assert.ok(Number(header?.revision) >= (revisions.at(-1) ?? 0), "header at or above");
    lasts.set(watch_id, revisions.at(-1) ?? 0);
  }
}
