// The names and timeouts of an SRV lookup.
import assert from "node:assert/strict";
import type { SrvRecord } from "node:dns";
import { test } from "node:test";
import { planSearch, resolveSrv, type SearchPlan } from "../../src/net/srvLookup.ts";

const searchNames = (name: string, text: string, ownName: string): readonly string[] =>
  planSearch(name, text, ownName).names;

test("the search list follows resolv.conf, and defaults to the host's own domain", () => {
  assert.deepEqual(searchNames("m1", "domain x\nsearch a b.", "own.z"), ["m1.a", "m1.b", "m1"]);
  assert.deepEqual(searchNames("m1.q", "search a", "own"), ["m1.q", "m1.q.a"]);
  assert.deepEqual(searchNames("m1.q", "search a\noptions ndots:5", "own"), ["m1.q.a", "m1.q"]);
  assert.deepEqual(searchNames("m1.", "search a", "own"), ["m1."]);
  assert.deepEqual(searchNames("m1", "", "own.z"), ["m1.z", "m1"]);
  assert.deepEqual(searchNames("m1", "search .", "own.z"), ["m1"]);
  assert.deepEqual(searchNames("m1", `search ${"a".repeat(251)}`, "own"), ["m1"]);
});

test("the timeout and attempts follow resolv.conf, within its limits", () => {
  const readLimits = (text: string): readonly number[] => {
    const { timeoutMs, attempts } = planSearch("s", text, "own");
    return [timeoutMs, attempts];
  };

  assert.deepEqual(readLimits("# options timeout:1"), [5_000, 2]);
  assert.deepEqual(readLimits("options timeout:2\r\noptions attempts:3\r\n"), [2_000, 3]);
  assert.deepEqual(readLimits("options timeout:0 attempts:x"), [1_000, 1]);
  assert.deepEqual(readLimits("options timeout:99 attempts:99"), [30_000, 5]);
});

test("an SRV lookup uses the first name that has records, after any failure", async () => {
  const records = [{ name: "m1", port: 2379, priority: 0, weight: 0 }];
  const plan = (...names: string[]): SearchPlan => ({ names, timeoutMs: 1, attempts: 1 });
  const query = async (name: string): Promise<SrvRecord[]> => {
    if (name !== "s.b") throw new Error(`ETIMEOUT ${name}`);
    return records;
  };

  assert.deepEqual(await resolveSrv("s", plan("s.a", "s.b", "s"), query), records);
  await assert.rejects(resolveSrv("s", plan("s", "s.a"), query), { message: "ETIMEOUT s" });
});
