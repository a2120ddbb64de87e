// Whether a set contains all keys of a lease: always the true response, without reading them again.
import assert from "node:assert/strict";
import { mock, test } from "node:test";
import { LeaseId } from "../../../src/base/brand.ts";
import { coveredKeysMin, filtersMax } from "../../../src/state/lease/coverage.ts";
import { command, Machine } from "../apply/support.ts";

test("the keys of a large lease are scanned once per key set, and later keys are also checked", () => {
  const machine = new Machine({ longDeletes: { keysMin: 1, keysPerStep: 1, batchRowsMax: 1 } });
  const put = (key: string) => machine.do(command.put(key, "", { lease: 7n }));
  machine.do(command.grant(7n, 60));
  for (let i = 0; i < coveredKeysMin; i++) put(`a${i}`);
  const filter = { has: mock.fn((key: string) => key.startsWith("a")) };
  const isWithin = (requested: { has(key: string): boolean } = filter) =>
    machine.applier.lessor.isWithin(LeaseId(7n), requested);

  assert.ok(isWithin());
  put("a");
  assert.ok(isWithin());
  assert.equal(filter.has.mock.callCount(), coveredKeysMin + 1);

  for (let i = 0; i < filtersMax; i++) assert.ok(isWithin({ has: () => true }));
  assert.ok(isWithin());
  assert.equal(filter.has.mock.callCount(), 2 * (coveredKeysMin + 1), "it was forgotten");

  put("b");
  assert.ok(!isWithin());

  machine.do(command.delete("b", "c"));
  assert.ok(isWithin(), "deleted, although still attached");

  put("b");
  assert.ok(!isWithin(), "the same slot lives again");
});
