// The queue that clients share by cost.
import assert from "node:assert/strict";
import test from "node:test";
import {
  type Client,
  FairQueue,
  type QueueLimit,
} from "../../../src/base/collections/fairQueue.ts";

interface Item {
  readonly name: string;
  readonly cost: number;
}

/** The first letter names the user, and the whole name the connection. */
const clientNamed = (name: string): Client => ({ group: name.charAt(0), connection: name });

/** The cost that each client may use per round. */
const quantum = 2;

/** A queue with items of these costs. An item is named by its client and its position: a0, a1. */
function queueOf(
  costs: Readonly<Record<string, readonly number[]>>,
  limit?: QueueLimit<Item>,
): FairQueue<Item> {
  const queue = new FairQueue<Item>(quantum, ({ cost }) => cost, limit);
  for (const [client, list] of Object.entries(costs)) {
    for (const [i, cost] of list.entries()) {
      queue.push(clientNamed(client), { name: `${client}${i}`, cost });
    }
  }
  return queue;
}

const drain = (queue: FairQueue<Item>): string =>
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

test("the oldest items can be removed, and a client without items is forgotten", () => {
  const queue = queueOf({ a: [1, 1], b: [5], c: [1, 2] });
  assert.equal(queue.removeWhile(({ cost }) => cost === 1).length, 3);
  assert.deepEqual(
    queue.backlogs().map(({ client }) => client),
    ["b", "c"],
  );
  assert.equal(drain(queue), "c1 b0");
});

test("a user gains nothing from more connections, which share the user's turns equally", () => {
  assert.equal(
    drain(queueOf({ ax: [2, 2, 2], ay: [2, 2], b: [2, 2, 2] })),
    "ax0 b0 ay0 b1 ax1 b2 ay1 ax2",
  );
});

test("a full queue evicts from the heaviest connection of the heaviest user", () => {
  const rejected: string[] = [];
  let isFull = (): boolean => false;
  const queue = queueOf(
    { ax: [1], ay: [2, 3], b: [5] },
    { isFull: () => isFull(), reject: ({ name }) => void rejected.push(name) },
  );
  isFull = () => queue.length >= 4;
  const push = (name: string) => ({
    isQueued: queue.push(clientNamed(name), { name, cost: 1 }),
    rejected: rejected.splice(0),
  });

  assert.deepEqual(push("ay"), { isQueued: false, rejected: ["ay"] }, "the sender is the heaviest");
  assert.deepEqual(
    push("ax"),
    { isQueued: true, rejected: ["ay1"] },
    "the user's other connection",
  );
  assert.deepEqual(push("c"), { isQueued: true, rejected: ["b0"] }, "another user is heavier now");
  assert.equal(queue.length, 4);
  assert.equal(queue.cost, 5);
});
