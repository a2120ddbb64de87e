// A client fences the connection on which it has given up a write, before it writes on another one.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { MessageChannel, type MessagePort } from "node:worker_threads";
import type { UnaryCall, UnaryMethod } from "../../../src/api/call.ts";
import { type MemberId, Term } from "../../../src/base/brand.ts";
import { emptyBytes } from "../../../src/base/bytes.ts";
import {
  errLeaderChanged,
  errNoLeader,
  errTimeout,
  errTimeoutLeaderFail,
} from "../../../src/base/errors.ts";
import { BatchChannel } from "../../../src/client/connection/batchChannel.ts";
import type { BatchChannelLimits } from "../../../src/client/connection/channelLimits.ts";
import type { MemberConnection } from "../../../src/client/connection/memberConnection.ts";
import { proxyFailure } from "../../../src/client/connection/proxyErrors.ts";
import { embeddedTransport } from "../../../src/cluster/embeddedPort.ts";
import { NamedSessions } from "../../../src/member/ordering/namedSessions.ts";
import { type Fence, fenceCodec, fencePath } from "../../../src/protocol/ordering/fence.ts";
import { encodeTxnRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { BatchServer } from "../../../src/server/listener/batchServer.ts";
import { overMessagePort } from "../../../src/server/listener/sessionPort.ts";
import { turnsUntil } from "../../support/turns.ts";
import { bytes, first, put, range, second, text } from "../fakeMember.ts";

const txn = "/etcdserverpb.KV/Txn";

/** It leaves fences and the put of "slow" open, and responds to everything else. */
class Member {
  readonly sessions = new NamedSessions();
  readonly writes: string[] = [];
  readonly fences: { readonly fence: Fence; readonly call: UnaryCall }[] = [];
  slowCall: UnaryCall | undefined;
  connection: MemberConnection | undefined;
  /** Whether the client's port keeps the process alive. */
  isPortHeld = false;
  readonly server: BatchServer = new BatchServer({
    requestFlush: () => void setImmediate(() => this.server.flush()),
    onInternalError: (error) => assert.fail(`${error}`),
    sessions: this.sessions,
  });

  constructor(client: BatchChannel, id: MemberId, hasFences: boolean) {
    const respond: UnaryMethod = (call) => call.respond(emptyBytes);
    const unary = new Map([
      [put, this.#put],
      [range, respond],
      [txn, respond],
    ]);
    if (hasFences) unary.set(fencePath, this.#fence);

    const { port1, port2 } = new MessageChannel();
    this.#observeHold(port1);
    this.server.attach(overMessagePort(port2));
    this.server.serve({ unary, stream: new Map() });
    const connect = (connection: MemberConnection): void => {
      this.connection = connection;
      embeddedTransport(port1)(connection);
    };
    client.attach(`${id}`, connect, { member: id });
  }

  #observeHold(port: MessagePort): void {
    port.ref = () => {
      this.isPortHeld = true;
    };
    port.unref = () => {
      this.isPortHeld = false;
    };
  }

  readonly #put: UnaryMethod = (call, message) => {
    this.writes.push(text(message));
    if (text(message) === "slow") this.slowCall = call;
    else call.respond(emptyBytes);
  };

  readonly #fence: UnaryMethod = (call, message) => {
    const fence = fenceCodec.decode(message);
    assert.ok(!(fence instanceof Malformed));
    this.fences.push({ fence, call });
  };

  async awaitFence(count = 1): Promise<{ readonly fence: Fence; readonly call: UnaryCall }> {
    await turnsUntil(() => this.fences.length >= count, "a fence arrives");
    return this.fences[count - 1] ?? assert.fail();
  }
}

interface Options {
  readonly hasFences?: boolean;
  readonly limits?: Partial<BatchChannelLimits>;
}

/** The client has sent the put of "slow" to the first member, which leads. */
async function start(t: TestContext, { hasFences = true, limits = {} }: Options = {}) {
  const client = new BatchChannel({ limits });
  const former = new Member(client, first, hasFences);
  const next = new Member(client, second, hasFences);
  t.after(() => client.close());

  let term = 0;
  const elect = async (leader: MemberId): Promise<void> => {
    term++;
    next.server.notifyLeader(leader, Term(term));
    await turnsUntil(() => client.leader === leader, "the client knows the leader");
  };
  await elect(first);

  const patience = new AbortController();
  const slow = client.unary(put, bytes("slow"), { signal: patience.signal });
  await turnsUntil(() => former.slowCall !== undefined, "the put arrives");

  const giveUp = async (): Promise<void> => {
    patience.abort();
    await assert.rejects(slow, { maybeApplied: true });
  };
  return { client, former, next, slow, elect, giveUp };
}

test("writes for another member wait for one fence, and keep their order", async (t) => {
  const { client, next, elect, giveUp } = await start(t);
  await giveUp();
  await elect(second);

  const puts = ["a", "b"].map((value) => client.unary(put, bytes(value)));
  const { fence, call } = await next.awaitFence();
  await client.unary(range, emptyBytes);
  assert.deepEqual(next.writes, []);
  assert.equal(fence.member, first);
  assert.equal(fence.cancelCount, 1);

  call.respond(emptyBytes);
  await Promise.all(puts);
  await client.unary(put, bytes("c"));
  assert.deepEqual(next.writes, ["a", "b", "c"]);
  assert.equal(next.fences.length, 1);
});

test("a write on the same connection needs no fence", async (t) => {
  const { client, former, next, giveUp } = await start(t);
  await giveUp();

  await client.unary(put, bytes("a"));
  assert.deepEqual([...former.fences, ...next.fences], []);
});

for (const [error, fenceCount] of [
  [errTimeout, 1],
  [errNoLeader, 0],
] as const) {
  test(`a write that fails with "${error.message}" needs ${fenceCount} fences`, async (t) => {
    const { client, former, next, slow, elect } = await start(t);
    former.slowCall?.fail(error);
    await assert.rejects(slow);
    await elect(second);

    const written = client.unary(put, bytes("a"));
    if (fenceCount > 0) (await next.awaitFence()).call.respond(emptyBytes);
    await written;
    assert.equal(next.fences.length, fenceCount);
  });
}

test("a held write fails without an effect, and the next one repeats the fence", async (t) => {
  const { client, next, elect, giveUp } = await start(t);
  await giveUp();
  await elect(second);

  const failed = client.unary(put, bytes("a"));
  (await next.awaitFence()).call.fail(errLeaderChanged);
  await assert.rejects(failed, { reason: "unavailable", maybeApplied: false });

  const patience = new AbortController();
  const aborted = client.unary(put, bytes("b"), { signal: patience.signal });
  await next.awaitFence(2);
  patience.abort();
  await assert.rejects(aborted, { reason: "aborted", maybeApplied: false });

  await assert.rejects(client.unary(put, bytes("c"), { timeoutMs: 1 }), { maybeApplied: false });

  const closed = client.unary(put, bytes("d"));
  client.close();
  await assert.rejects(closed, { reason: "closed", maybeApplied: false });
  assert.deepEqual(next.writes, []);
});

test("a fence outlasts the write that has started it, but does not hold the process", async (t) => {
  const { client, next, elect, giveUp } = await start(t);
  await giveUp();
  await elect(second);

  const patience = new AbortController();
  const impatient = client.unary(put, bytes("a"), { signal: patience.signal });
  const { call } = await next.awaitFence();
  patience.abort();
  await assert.rejects(impatient, { maybeApplied: false });

  const read = client.unary(range, emptyBytes);
  assert.equal(next.isPortHeld, true);
  await read;
  assert.equal(next.isPortHeld, false);
  assert.equal(call.cancelled, false);

  call.respond(emptyBytes);
  await client.unary(put, bytes("b"));
  assert.deepEqual(next.writes, ["b"]);
  assert.equal(next.fences.length, 1);
});

for (const limits of [{ callsMax: 1 }, { callBytesMax: "slow".length }]) {
  test(`a fence does not count for the limit ${Object.keys(limits)}`, async (t) => {
    const { client, next, elect, giveUp } = await start(t, { limits });
    await giveUp();
    await elect(second);

    const written = client.unary(put, bytes("a"));
    (await next.awaitFence()).call.respond(emptyBytes);
    await written;
    await client.unary(put, bytes("b"));
    assert.deepEqual(next.writes, ["a", "b"]);
  });
}

test("a transaction that only reads is not held", async (t) => {
  const { client, next, elect, giveUp } = await start(t);
  await giveUp();
  await elect(second);

  const request = { compare: [], success: [], failure: [] };
  await client.unary(txn, encodeTxnRequest(new Writer(), request));
  assert.deepEqual(next.fences, []);
});

test("a transaction that only reads needs no fence if its outcome is unknown", async (t) => {
  const { client, former, next, slow, elect } = await start(t);
  former.slowCall?.respond(emptyBytes);
  await slow;

  const patience = new AbortController();
  const request = encodeTxnRequest(new Writer(), { compare: [], success: [], failure: [] });
  const read = client.unary(txn, request, { signal: patience.signal });
  patience.abort();
  await assert.rejects(read);
  await elect(second);

  await client.unary(put, bytes("a"));
  assert.deepEqual(next.fences, []);
});

test("a write waits only for the writes that were given up before it began", async (t) => {
  const { client, former, next, elect, giveUp } = await start(t);
  const patience = new AbortController();
  const later = client.unary(put, bytes("slow"), { signal: patience.signal });
  await turnsUntil(() => former.writes.length === 2, "the second put arrives");
  await giveUp();
  await elect(second);

  const before = client.unary(put, bytes("before"));
  const { call } = await next.awaitFence();
  patience.abort();
  await assert.rejects(later, { maybeApplied: true });
  const after = client.unary(put, bytes("after"));

  call.respond(emptyBytes);
  await before;
  const further = await next.awaitFence(2);
  assert.deepEqual(next.writes, ["before"]);
  assert.equal(further.fence.cancelCount, 2);

  further.call.respond(emptyBytes);
  await after;
});

test("a server without fences receives the write", async (t) => {
  const { client, next, elect, giveUp } = await start(t, { hasFences: false });
  await giveUp();
  await elect(second);

  await client.unary(put, bytes("a"));
  assert.deepEqual(next.writes, ["a"]);
});

test("a write continues if a proxy has no route for fences", async (t) => {
  const { client, next, elect, giveUp } = await start(t);
  await giveUp();
  await elect(second);

  const written = client.unary(put, bytes("a"));
  await next.awaitFence();
  const [fence = assert.fail()] = next.connection?.calls() ?? [];
  next.connection?.onFailure(fence.id, proxyFailure(403));
  await written;
});

test("a fence leaves a session alone if its member has read the cancellations", async (t) => {
  const { client, former, next, elect, giveUp } = await start(t);
  await giveUp();
  const awaited = client.unary(put, bytes("slow"));
  await turnsUntil(() => former.writes.length === 2, "the second put arrives");
  await elect(second);

  const written = client.unary(put, bytes("a"));
  const { fence, call } = await next.awaitFence();
  former.sessions.onFence(fence);
  call.respond(emptyBytes);
  former.slowCall?.respond(emptyBytes);
  await Promise.all([awaited, written]);
});

test("after a snapshot, a session fails its open writes and starts no cancelled one", async (t) => {
  const { client, former, slow } = await start(t);

  // These records are on their way when the member installs the snapshot.
  const patience = new AbortController();
  const givenUp = client.unary(put, bytes("given up"), { signal: patience.signal });
  const awaited = client.unary(put, bytes("awaited"));
  patience.abort();
  former.sessions.onSnapshot();

  assert.equal(former.slowCall?.cancelled, true);
  await assert.rejects(givenUp);
  await assert.rejects(slow, errTimeoutLeaderFail);
  await awaited;
  assert.deepEqual(former.writes, ["slow", "awaited"]);
});
