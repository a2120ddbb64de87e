import assert from "node:assert/strict";
import { test } from "node:test";
import {
  ResponseCapacity,
  ServerResponseCapacity,
} from "../../../src/protocol/memory/responseCapacity.ts";

const mib = 2 ** 20;

test("the unread responses of its connection delay a watch only if the server's memory is short", () => {
  let limitBytes = 1024 * mib;
  const server = new ServerResponseCapacity(() => limitBytes);
  const connection = new ResponseCapacity(server, { group: "", bytesMax: 256 * mib, drop() {} });
  const read = { onCapacity() {} };
  const watch = { ...read, hasOwnLimit: true };

  assert.ok(connection.take(100 * mib));
  assert.equal(connection.mustWait(read, mib, read), true);
  assert.equal(connection.mustWait(watch, mib, watch), false);

  limitBytes = 200 * mib;
  assert.equal(connection.mustWait(watch, mib, watch), true);
});

test("the unread lists of its connection delay a write's response only from half of the account", () => {
  const server = new ServerResponseCapacity(() => 200 * mib);
  const connection = new ResponseCapacity(server, { group: "", bytesMax: 256 * mib, drop() {} });
  const write = { isWrite: true, onCapacity() {} };

  assert.ok(connection.take(99 * mib));
  assert.equal(connection.mustWait(write, mib, write), false);
  assert.equal(connection.mustWait(write, 2 * mib, write), true);
});
