// A view decodes a large batch over several turns of the event loop, and shows it at once.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { utf8Text } from "../../../src/base/bytes.ts";
import { realTime } from "../../../src/client/platform.ts";
import { type Client, Cluster, op } from "../../../src/quorlet.ts";

const keyCount = 100;

function writeAll(client: Client, value: string): Promise<unknown> {
  const puts = Array.from({ length: keyCount }, (_, i) => op.put(`rules/${i}`, value));
  return client
    .txn()
    .then(...puts)
    .commit();
}

/** Each value takes 5 ms on the client's clock. */
function createSlowCodec(t: TestContext, onDecode: () => void) {
  const { nowMs } = realTime;
  let spentMs = 0;
  t.mock.method(realTime, "nowMs", () => nowMs() + spentMs);

  return {
    decode(bytes: Uint8Array): string {
      spentMs += 5;
      onDecode();
      return utf8Text(bytes);
    },
  };
}

test("a large transaction is decoded in slices, and appears at once", async (t) => {
  await using cluster = await Cluster.start({ members: 1 });
  const client = cluster.client();
  await writeAll(client, "old");
  let decodedCount = 0;
  const codec = createSlowCodec(t, () => decodedCount++);
  await using view = await client.view("rules/", { codec });
  const changeCounts: number[] = [];
  view.on("change", (changes) => changeCounts.push(changes.length));

  const written = writeAll(client, "new");
  const countsBetweenSlices = new Set<number>();
  while (view.get("0") === "old") {
    assert.deepEqual(new Set(view.values()), new Set(["old"]));
    countsBetweenSlices.add(decodedCount);
    await nextTurn();
  }
  await written;

  assert.ok(countsBetweenSlices.size >= keyCount / 10, `${[...countsBetweenSlices]}`);
  assert.deepEqual([...view.values()], Array(keyCount).fill("new"));
  assert.deepEqual(changeCounts, [keyCount]);
});

test("a view that is aborted while it loads decodes no further slice", async (t) => {
  await using cluster = await Cluster.start({ members: 1 });
  const client = cluster.client();
  await writeAll(client, "value");
  const stop = new AbortController();
  let decodedCount = 0;
  const codec = createSlowCodec(t, () => {
    decodedCount++;
    stop.abort();
  });

  await assert.rejects(client.view("rules/", { codec, signal: stop.signal }), { code: 1 });

  assert.ok(decodedCount <= 5, `${decodedCount}`);
});

test("a view keeps the changes that a compaction removes while it decodes", async (t) => {
  await using cluster = await Cluster.start({ members: 1 });
  const client = cluster.client();
  await writeAll(client, "value");
  const change = async (): Promise<void> => {
    await client.delete("rules/0");
    await client.compact((await client.put("other", "")).header.revision);
  };
  let changed: Promise<void> | undefined;
  const codec = createSlowCodec(t, () => {
    changed ??= change();
  });

  await using view = await client.view("rules/", { codec });
  await changed;

  await view.waitUntil(() => !view.has("0"));
  assert.equal(view.size, keyCount - 1);
});
