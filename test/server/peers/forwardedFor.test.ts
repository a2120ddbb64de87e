// The forms in which proxies name a caller.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  forwardedAddressesMax,
  parseForwardedFor,
} from "../../../src/server/peers/forwardedFor.ts";

test("a caller is a forwarded address without its port or its IPv6 interface ID", () => {
  for (const [header, caller] of [
    ["192.0.2.1:50000", "192.0.2.1"],
    ["::ffff:192.0.2.1", "192.0.2.1"],
    ["2001:db8::1", "2001:db8:0:0::/64"],
    ["[2001:db8:0:0:1:2:3:4]:50000", "2001:db8:0:0::/64"],
    ["2001:db8::7:1:2:3:4", "2001:db8:0:7::/64"],
    ["fe80::1%1:2:3:4:5:6:7:8:9", ""],
    ["unknown", ""],
  ] as const) {
    assert.deepEqual(parseForwardedFor(header), [caller], header);
  }
});

test("a limited number of addresses is read, from right to left", () => {
  const long = parseForwardedFor(`${"192.0.2.1,".repeat(100)}192.0.2.2`);

  assert.deepEqual(parseForwardedFor(""), []);
  assert.deepEqual(parseForwardedFor("192.0.2.1, 192.0.2.2"), ["192.0.2.2", "192.0.2.1"]);
  assert.equal(long.length, forwardedAddressesMax);
  assert.equal(long[0], "192.0.2.2");
});
