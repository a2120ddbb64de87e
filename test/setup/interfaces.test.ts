// A sandbox may forbid the query of the network interfaces.
import assert from "node:assert/strict";
import os from "node:os";
import { test } from "node:test";
import { listenHost } from "../../src/setup/hostName.ts";

test("a host name listens on all addresses if the interfaces are unknown", (t) => {
  t.mock.method(os, "networkInterfaces", () => {
    throw new Error("uv_interface_addresses returned Unknown system error 97");
  });

  assert.equal(listenHost("host1.example"), "::");
  assert.equal(listenHost("192.0.2.1"), "0.0.0.0");
});
