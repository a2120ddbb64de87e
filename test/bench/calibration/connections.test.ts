// The generator follows the limits of an HTTP/2 server, and neither loses nor repeats a request.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Caller, gracefulCloseReason } from "../../../bench/load/caller.ts";
import { openConnections } from "../../../bench/load/connections.ts";
import { runLoad } from "../../../bench/load/generator.ts";
import { openKeepAlive } from "../../../bench/load/lease.ts";
import { LeaseId } from "../../../src/base/brand.ts";
import { startServer } from "./server.ts";
import { buildTask } from "./virtualRun.ts";

const limits = {
  "a limit on streams": { streamsMax: 8 },
  "graceful GOAWAY frames": { requestsMax: 25 },
  "a limit on streams and GOAWAY frames": { streamsMax: 8, requestsMax: 25 },
};

for (const [name, limit] of Object.entries(limits)) {
  test(`with ${name}, every request is served once`, async (t) => {
    using server = await startServer({ delayMs: 2, ...limit });
    const callers = await openConnections([server.endpoint], 1, { dialTimeoutMs: 60_000 });
    t.after(() => callers[0]?.close());

    const result = await runLoad(buildTask({ clients: 40, total: 120 }), callers);
    assert.deepEqual([...result.errors], []);
    assert.equal(result.latencies.count, 120);
    assert.equal(server.model.arrivalsMs.length, 120);
    assert.equal(result.reachedStreamLimit, "streamsMax" in limit);
  });
}

test("a lease renewal is repeated after a graceful GOAWAY, but not after another error", async () => {
  const reasons = [gracefulCloseReason, "connection closed", "repeated too often"];
  const caller: Caller = {
    isGone: false,
    call: () => assert.fail("renewals use a stream"),
    stream: (_path, events) => ({ send: () => events.onEnd(reasons.shift() ?? "") }),
    flush() {},
    close() {},
  };

  const renew = openKeepAlive(caller, LeaseId(1n));
  const reason = await new Promise((resolve) => renew((_reply, text) => resolve(text)));
  assert.equal(reason, "connection closed");
});
