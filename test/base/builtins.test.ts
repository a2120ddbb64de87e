import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import {
  errorCode,
  errorMessage,
  isAggregateError,
  isArrayBuffer,
  isDate,
  isError,
  isRangeError,
  isUint8Array,
} from "../../src/base/builtins.ts";

for (const [check, right, wrong] of [
  [isError, "new TypeError()", "({ name: 'Error', message: '' })"],
  [isRangeError, "new RangeError()", "new Error()"],
  [isAggregateError, "new AggregateError([])", "new Error()"],
  [isUint8Array, "new Uint8Array()", "new Uint16Array()"],
  [isArrayBuffer, "new ArrayBuffer()", "new Uint8Array()"],
  [isDate, "new Date()", "0"],
] as const) {
  test(`${check.name} recognizes a value from another realm`, () => {
    assert.equal(check(runInNewContext(right)), true);
    assert.equal(check(runInNewContext(wrong)), false);
    assert.equal(check(runInNewContext("null")), false);
  });
}

test("the code and message of an error from another realm are read", () => {
  const error = runInNewContext("Object.assign(new Error('missing'), { code: 'ENOENT' })");
  assert.equal(errorCode(error), "ENOENT");
  assert.equal(errorMessage(error), "missing");
});
