// Tests the register search with examples and against an exhaustive search.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { checkRegister, type RegisterCall } from "../../src/simulator/checkers/registers.ts";
import { Violation } from "../../src/simulator/checkers/violation.ts";
import type { Operation } from "../../src/simulator/clients/operation.ts";

const never = Number.POSITIVE_INFINITY;

type Times = readonly [callUs: number, returnUs: number];

function operation(id: number, [callUs, returnUs]: Times): Operation {
  return {
    id,
    client: id,
    action: { kind: "put", key: "k", value: "" },
    callUs,
    floor: 0,
    state: returnUs === never ? "unknown" : "done",
    returnUs,
    revision: 0,
    seen: undefined,
    swapped: false,
  };
}

let lastId = 0;
function call(times: Times, parts: Pick<RegisterCall, "found" | "wrote">): RegisterCall {
  const [callUs, returnUs] = times;
  return { op: operation(++lastId, times), callUs, returnUs, ...parts };
}

const put = (value: string, ...times: Times) => call(times, { wrote: { value } });
const del = (...times: Times) => call(times, { wrote: { value: undefined } });
const get = (value: string | undefined, ...times: Times) => call(times, { found: { value } });
const swap = (from: string | undefined, to: string, ...times: Times) =>
  call(times, { found: { value: from }, wrote: { value: to } });

function isLinearizable(calls: readonly RegisterCall[]): boolean {
  try {
    checkRegister("k", calls);
    return true;
  } catch (error) {
    assert.ok(error instanceof Violation);
    assert.doesNotMatch(error.message, /undecided/);
    return false;
  }
}

test("the register checker accepts linearizable histories and rejects others", () => {
  const rows = [
    { calls: [], want: true, reason: "nothing happened" },
    { calls: [get(undefined, 1, 2)], want: true, reason: "empty at first" },
    { calls: [put("a", 1, 2), get("a", 3, 4)], want: true, reason: "reads what was written" },
    { calls: [put("a", 1, 2), get(undefined, 3, 4)], want: false, reason: "a stale read" },
    { calls: [put("a", 1, 5), get(undefined, 2, 3)], want: true, reason: "not written yet" },
    { calls: [put("a", 1, 5), get("a", 2, 3)], want: true, reason: "written already" },
    {
      calls: [put("a", 1, 9), get("a", 2, 3), get(undefined, 4, 5)],
      want: false,
      reason: "seen, then gone",
    },
    { calls: [put("a", 1, 2), del(3, 4), get("a", 5, 6)], want: false, reason: "deleted before" },
    {
      calls: [put("a", 1, 2), del(3, never), get("a", 5, 6)],
      want: true,
      reason: "not deleted yet",
    },
    {
      calls: [put("a", 1, 2), del(3, never), get(undefined, 5, 6), get(undefined, 7, 8)],
      want: true,
      reason: "an unacknowledged delete happened",
    },
    {
      calls: [put("a", 1, 2), del(3, never), get(undefined, 5, 6), get("a", 7, 8)],
      want: false,
      reason: "an unacknowledged delete cannot be undone",
    },
    {
      calls: [put("a", 1, never), get("a", 5, 6), put("b", 7, 8), get("a", 9, 10)],
      want: false,
      reason: "an unacknowledged put happens once",
    },
    {
      calls: [put("b", 7, 8), get("a", 9, 10), put("a", 1, never)],
      want: true,
      reason: "an unacknowledged put may happen late",
    },
    { calls: [get("a", 1, 2), put("a", 3, never)], want: false, reason: "not before its call" },
    {
      calls: [put("a", 1, 2), swap("a", "b", 3, 9), swap("a", "c", 4, 8)],
      want: false,
      reason: "two swaps of one value",
    },
    {
      calls: [put("a", 1, 2), swap("a", "b", 3, 9), swap("b", "c", 4, 8), get("c", 10, 11)],
      want: true,
      reason: "one swap after the other",
    },
  ];

  for (const { calls, want, reason } of rows) assert.equal(isLinearizable(calls), want, reason);
});

test("the register search agrees with an exhaustive search on random histories", () => {
  let linearizable = 0;
  for (let seed = 1; seed <= 3000; seed++) {
    const calls = randomCalls(new Prng(seed));
    const want = someOrderFits(calls, new Set(), undefined);
    assert.equal(isLinearizable(calls), want, `seed ${seed}: ${JSON.stringify(calls)}`);
    if (want) linearizable++;
  }

  assert.ok(linearizable > 300 && linearizable < 2700, `${linearizable} of 3000 are linearizable`);
});

function randomCalls(random: Prng): readonly RegisterCall[] {
  const values = [undefined, "v1", "v2", "v3", "v4", "v5"];
  return Array.from({ length: 2 + random.integer(4) }, (_, i) => {
    const callUs = random.integer(20);
    const some = values[random.integer(4)];
    const own = `v${i + 1}`;
    const kind = random.integer(5);
    const isRead = kind === 0;
    const returnUs = !isRead && random.oneIn(4) ? never : callUs + 1 + random.integer(12);
    if (isRead) return get(some, callUs, returnUs);
    if (kind === 1) return del(callUs, returnUs);
    return kind === 2 ? swap(some, own, callUs, returnUs) : put(own, callUs, returnUs);
  });
}

/** Whether the calls that are not in `done` can follow, one after the other, on `value`. */
function someOrderFits(
  calls: readonly RegisterCall[],
  done: ReadonlySet<RegisterCall>,
  value: string | undefined,
): boolean {
  const left = calls.filter((each) => !done.has(each));
  if (left.every(({ returnUs }) => returnUs === never)) return true;
  const returnUsMin = Math.min(...left.map(({ returnUs }) => returnUs));
  return left.some((each) => {
    const fits = each.found === undefined || each.found.value === value;
    if (each.callUs > returnUsMin || !fits) return false;
    return someOrderFits(calls, new Set([...done, each]), each.wrote ? each.wrote.value : value);
  });
}
