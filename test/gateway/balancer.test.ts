// The order in which the gateway tries its endpoints.
import assert from "node:assert/strict";
import { once } from "node:events";
import { PassThrough } from "node:stream";
import { type TestContext, test } from "node:test";
import { Balancer, nextAttemptMs } from "../../src/gateway/balancer.ts";
import { parseUpstream } from "../../src/gateway/upstreams.ts";

const retryDelayMs = 60_000;

/** The endpoints a, b and c, whose states the test sets. */
function createBalancer(t: TestContext, priorities = [0, 0, 0]) {
  const state = { nowMs: 0, refusing: "", silent: "", dialled: "", cancelled: "" };
  t.mock.method(performance, "now", () => state.nowMs);

  const balancer = new Balancer({
    upstreams: [..."abc"].map((name, i) => ({
      ...parseUpstream("127.0.0.1:1"),
      name,
      priority: priorities[i] ?? 0,
    })),
    retryDelayMs,
    log: () => {},
    dial: async ({ name }, signal) => {
      state.dialled += name;
      if (state.refusing.includes(name)) throw new Error("refused");
      if (state.silent.includes(name)) {
        await once(signal, "abort");
        state.cancelled += name;
      }
      return new PassThrough();
    },
  });

  async function connect(count: number): Promise<string> {
    let names = "";
    for (let i = 0; i < count; i++) names += (await balancer.connect())?.upstream.name ?? "-";
    return names;
  }
  return { state, connect };
}

test("connections rotate, and avoid a failed endpoint for the retry delay", async (t) => {
  const { state, connect } = createBalancer(t);
  assert.equal(await connect(3), "abc");

  state.refusing = "a";
  assert.equal(await connect(1), "b");
  state.refusing = "";
  assert.equal(await connect(4), "bcbc");

  state.nowMs += retryDelayMs;
  assert.equal(await connect(3), "abc");
});

test("after all endpoints have failed, the next client tries them again at once", async (t) => {
  const { state, connect } = createBalancer(t);
  state.refusing = "abc";
  assert.equal(await connect(1), "-");
  assert.equal(state.dialled, "abc");

  state.refusing = "ab";
  assert.equal(await connect(2), "cc");
});

test("an endpoint that drops packets delays only one client, and briefly", async (t) => {
  const { state, connect } = createBalancer(t);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  state.silent = "a";

  const connected = connect(5);
  t.mock.timers.tick(nextAttemptMs);
  assert.equal(await connected, "bbcbc");
  assert.equal(state.cancelled, "a");
});

test("an endpoint with a worse SRV priority is used only when the others fail", async (t) => {
  const { state, connect } = createBalancer(t, [2, 1, 1]);
  assert.equal(await connect(4), "bcbc");

  state.refusing = "bc";
  assert.equal(await connect(1), "a");
});
