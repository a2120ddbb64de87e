// A reader with a backlog lets the event loop run, and still knows where its watch has started.
import assert from "node:assert/strict";
import { test } from "node:test";
import { realTime } from "../../../src/client/platform.ts";
import { op } from "../../../src/quorlet.ts";
import { testCluster } from "../../../src/testing.ts";

const keyCount = 300;
const keysPerRevision = 3;

test("a backlog of events or keys", async (t) => {
  const client = (await testCluster(t, { members: 1 })).client();
  const range = { prefix: "k/" };
  const watches = [client.watch(range), client.watch(range), client.watch(range)] as const;
  const [start] = await Promise.all(watches.map((watch) => watch.ready()));

  for (let i = 0; i < keyCount; i += keysPerRevision) {
    const puts = Array.from({ length: keysPerRevision }, (_, j) => op.put(`k/${i + j}`, ""));
    await client
      .txn()
      .then(...puts)
      .commit();
  }
  // The watches share a stream, so the others have received their events too.
  for await (const { pair } of watches[2]) {
    if (pair.keyText() === `k/${keyCount - 1}`) break;
  }

  await t.test("does not change the result of ready", async () => {
    assert.equal(await watches[0].ready(), start);
  });

  const loops = {
    events: { items: watches[0], count: keyCount },
    batches: { items: watches[1].batches(), count: keyCount / keysPerRevision },
    scan: { items: client.scan(range), count: keyCount },
  };
  let workMs = 0;
  const { nowMs } = realTime;
  t.mock.method(realTime, "nowMs", () => nowMs() + workMs);

  for (const [name, { items, count }] of Object.entries(loops)) {
    await t.test(`does not block the event loop during a loop over ${name}`, async () => {
      let itemCount = 0;
      let itemsInTurn = 0;
      for await (const _ of items) {
        if (itemsInTurn === 0) {
          setImmediate(() => {
            itemsInTurn = 0;
          });
        }
        workMs += 5;
        itemsInTurn++;
        assert.ok(itemsInTurn <= 12, `${itemsInTurn} items of 5 ms in one turn`);

        itemCount++;
        if (itemCount === count) break;
      }
      assert.equal(itemCount, count);
    });
  }
});
