// The client captures its timers when it is loaded, so this file installs fake ones first.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TransportListener } from "../../../src/client/connection/transport.ts";
import { heartbeatMs } from "../../../src/protocol/batch/callBatch.ts";

test("a connection ends after three intervals without a heartbeat", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const { SocketChannel } = await import("../../../src/client/connection/socketChannel.ts");
  const listeners: TransportListener[] = [];
  const channel = new SocketChannel(["m1"], (_, listener) => listeners.push(listener));
  t.after(() => channel.close());

  for (let i = 0; i < 5; i++) {
    listeners[0]?.onActivity();
    t.mock.timers.tick(heartbeatMs);
  }

  for (let i = 0; i < 3; i++) {
    assert.equal(listeners[0]?.signal.aborted, false);
    t.mock.timers.tick(heartbeatMs);
  }

  assert.equal(channel.errors.get("m1")?.message, "the member stopped responding");
});
