// The queue that clients share by cost.
import assert from "node:assert/strict";
import test from "node:test";
import { FairQueue } from "../../src/base/fairQueue.ts";

interface Item {
  readonly name: string;
  readonly cost: number;
}

function queueOf(costs: Readonly<Record<string, readonly number[]>>): FairQueue<string, Item> {
  const queue = new FairQueue<string, Item>(2, ({ cost }) => cost);
  for (const [client, list] of Object.entries(costs))
    for (const [i, cost] of list.entries()) queue.push(client, { name: `${client}${i}`, cost });
  return queue;
}

const drain = (queue: FairQueue<string, Item>): string =>
  Array.from({ length: queue.length }, () => queue.shift()?.name).join(" ");

test("clients get equal cost per round, and the items of each stay in order", () => {
  assert.equal(
    drain(queueOf({ a: [4, 4], b: [1, 1, 1, 1, 1], c: [2] })),
    "b0 b1 c0 a0 b2 b3 b4 a1",
  );
});

test("a cost that is charged afterwards delays the client's next item", () => {
  const queue = queueOf({ a: [1, 1], b: [1, 1, 1, 1, 1] });
  assert.equal(queue.shift()?.name, "a0");
  queue.charge(4);
  assert.equal(drain(queue), "b0 b1 b2 b3 a1 b4");
  assert.equal(queue.shift(), undefined);
});

test("items can be removed from either end, and a client without items is forgotten", () => {
  const queue = queueOf({ a: [1, 1, 9], b: [5], c: [1, 2] });
  assert.deepEqual(queue.heaviest, { client: "a", count: 3, cost: 11 });
  assert.equal(queue.removeNewest("a")?.name, "a2");
  assert.equal(queue.removeWhile(({ cost }) => cost === 1).length, 3);
  assert.equal(queue.heaviest?.client, "b");
  assert.deepEqual(
    queue.backlogs().map(({ client }) => client),
    ["b", "c"],
  );
  assert.equal(drain(queue), "c1 b0");
});
