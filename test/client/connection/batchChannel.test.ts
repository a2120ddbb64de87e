// Calls from another thread: batches, bounds, deadlines, and what happens when members die.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { UnaryMethod } from "../../../src/api/call.ts";
import { Term } from "../../../src/base/brand.ts";
import {
  type EtcdError,
  errNoLeader,
  errTooManyRequests,
  StatusCode,
} from "../../../src/base/errors.ts";
import { BatchChannel } from "../../../src/client/connection/batchChannel.ts";
import { turnsUntil } from "../../support/turns.ts";
import {
  attach,
  bytes,
  echo,
  FakeMember,
  failsWith,
  first,
  put,
  range,
  second,
  silent,
  text,
  world,
} from "../fakeMember.ts";

test("calls made in one event loop turn share a batch, and each gets its own response", async (t) => {
  const { client, members } = world(t, [echo]);
  const names = Array.from({ length: 500 }, (_, i) => `call ${i}`);

  const responses = await Promise.all(names.map((name) => client.unary(put, bytes(name))));

  assert.deepEqual(responses.map(text), names);
  assert.deepEqual(members[0]?.requests, names);
  // One for the greeting, one for the responses of the turn.
  assert.ok((members[0]?.flushes ?? 9) <= 2, `flushed ${members[0]?.flushes} times`);
});

test("a request buffer may be reused after the call, and may be very large or empty", async (t) => {
  const { client } = world(t, [echo]);

  const shared = Buffer.from("one");
  const one = client.unary(put, shared);
  shared.write("two");
  const two = client.unary(put, shared);
  const huge = new Uint8Array(5_000_000).fill(7);
  const [toOne, toTwo, toHuge, toEmpty] = await Promise.all([
    one,
    two,
    client.unary(put, huge),
    client.unary(put, new Uint8Array()),
  ]);

  assert.equal(text(toOne), "one");
  assert.equal(text(toTwo), "two");
  assert.equal(toEmpty.length, 0);
  assert.equal(Buffer.compare(toHuge, huge), 0);
});

test("a large response is sent in chunks, does not block others, and stops when cancelled", async (t) => {
  // Shorter parts would share a turn.
  const parts = Array.from({ length: 200 }, (_, i) => new Uint8Array(40_000).fill(i));
  const { client, members } = world(t, [
    (call, message) =>
      text(message) === "long" ? call.respondInParts(parts) : call.respond(message),
  ]);
  const order: string[] = [];
  const send = async (what: string, signal?: AbortSignal): Promise<Uint8Array> => {
    const response = await client.unary(put, bytes(what), signal && { signal });
    order.push(what);
    return response;
  };

  const two = [send("long"), send("long")];
  const few = send("few");

  for (const response of await Promise.all(two)) {
    assert.equal(Buffer.compare(response, Buffer.concat(parts)), 0);
  }
  await few;
  assert.deepEqual(order, ["few", "long", "long"]);

  const [member] = members;
  assert.ok(member);
  const whole = member.flushes;
  assert.ok(whole >= 2 * parts.length, `${whole} flushes`);

  const ending = new AbortController();
  const given = send("long", ending.signal);
  await turnsUntil(() => member.flushes > whole + 3, "some parts are sent");
  ending.abort();

  await assert.rejects(given);
  await send("after");
  assert.ok(member.flushes < whole + parts.length, `${member.flushes - whole} flushes`);
});

test("errors keep their code and message, and unknown methods fail as in gRPC", async (t) => {
  const { client } = world(t, [(call) => call.fail(errNoLeader)]);
  await assert.rejects(client.unary(put, bytes("x")), errNoLeader);

  const rows = [
    {
      path: "/etcdserverpb.KV/Nothing",
      reason: /^unknown method Nothing for service etcdserverpb.KV$/,
    },
    { path: "/nobody.Home/Ring", reason: /^unknown service nobody.Home$/ },
  ];
  for (const { path, reason } of rows) {
    const failed = client.unary(path, bytes(""));
    await assert.rejects(failed, failsWith(StatusCode.unimplemented, reason));
  }
});

test("a request sent before a member is ready completes once it is ready", async (t) => {
  const client = new BatchChannel();
  const member = new FakeMember(echo);
  t.after(() => member.server.close());
  t.after(() => client.close());
  attach(client, first, member);

  const early = client.unary(put, bytes("early"));
  await new Promise(setImmediate);
  assert.equal(member.requests.length, 0);

  member.serve();
  assert.equal(text(await early), "early");
});

test("the leader is preferred as soon as it is known", async (t) => {
  const { client, members } = world(t, [echo, echo]);
  await client.unary(put, bytes("anyone"));

  members[0]?.server.notifyLeader(second, Term(1));
  await turnsUntil(() => client.leader === second, "the leader is heard of");

  await client.unary(put, bytes("leader"));
  assert.deepEqual(members[1]?.requests, ["leader"]);
});

test("when a member crashes, reads are retried elsewhere and writes fail with an unknown outcome", async (t) => {
  const { client, members } = world(t, [silent, echo]);
  const read = client.unary(range, bytes("read"));
  const write = client.unary(put, bytes("write"));
  const rejected = assert.rejects(
    write,
    failsWith(StatusCode.unavailable, /possibly due to connection lost/),
  );
  await turnsUntil(() => members[0]?.requests.length === 2, "the member has both");

  members[0]?.port?.close();

  assert.equal(text(await read), "read");
  await rejected;
  assert.deepEqual(members[1]?.requests, ["read"], "the write was not repeated");

  assert.equal(text(await client.unary(put, bytes("next"))), "next");
});

test("a member without a leader is tried last, and its reads are retried on the others", async (t) => {
  const leaderless: UnaryMethod = (call) => call.fail(errNoLeader);
  const { client, members } = world(t, [leaderless, echo]);

  assert.equal(text(await client.unary(range, bytes("read"))), "read");
  assert.deepEqual(members[0]?.requests, ["read"]);

  assert.equal(text(await client.unary(put, bytes("write"))), "write");
  assert.deepEqual(members[0]?.requests, ["read"], "the write went to the other one at once");
});

test("if no member has a leader, a read fails after a few attempts", async (t) => {
  const leaderless: UnaryMethod = (call) => call.fail(errNoLeader);
  const { client, members } = world(t, [leaderless, leaderless], { attemptsMax: 3 });

  await assert.rejects(
    client.unary(range, bytes("read")),
    failsWith(StatusCode.unavailable, /no leader/),
  );

  assert.equal(
    members.reduce((sum, { requests }) => sum + requests.length, 0),
    3,
  );
});

test("read retries are limited, and calls fail immediately without members", async (t) => {
  const { client, members } = world(t, [silent, silent, silent], { attemptsMax: 2 });
  const read = client.unary(range, bytes("read"));
  const rejected = assert.rejects(read, failsWith(StatusCode.unavailable, /connection lost/));

  for (const member of members.slice(0, 2)) {
    await turnsUntil(() => member.requests.length === 1, "the read arrives");
    member.port?.close();
  }

  await rejected;
  assert.equal(members[2]?.requests.length, 0);

  members[2]?.port?.close();
  await assert.rejects(untilNoMember(client), errNoLeader);
});

/** Retries until the client has noticed that its last member is down. */
async function untilNoMember(client: BatchChannel): Promise<void> {
  for (;;) {
    try {
      await client.unary(put, bytes("anyone?"), { timeoutMs: 1_000 });
    } catch (error) {
      if ((error as EtcdError).message === errNoLeader.message) throw error;
    }
  }
}

test("a member that reconnects is used again", async (t) => {
  const { client, members } = world(t, [echo]);
  await client.unary(put, bytes("before"));

  members[0]?.port?.close();
  const next = new FakeMember(echo);
  t.after(() => next.server.close());
  attach(client, first, next);
  next.serve();

  assert.equal(text(await client.unary(put, bytes("after"))), "after");
  assert.deepEqual(next.requests, ["after"]);
});

test("an expired deadline fails the call, cancels it on the member, and ignores a late response", async (t) => {
  const { client, members } = world(t, [silent]);

  const late = client.unary(put, bytes("late"), { timeoutMs: 5 });
  await assert.rejects(late, failsWith(StatusCode.deadlineExceeded, /context deadline exceeded/));

  await turnsUntil(() => members[0]?.open.length === 1, "the call arrives");
  const call = members[0]?.open[0];
  assert.ok(call);
  await turnsUntil(() => call.cancelled, "the member hears of it");

  call.respond(bytes("too late"));
  const other = client.unary(put, bytes("other"));
  await turnsUntil(() => members[0]?.open.length === 2, "the client goes on");
  members[0]?.open[1]?.respond(bytes("fine"));
  assert.equal(text(await other), "fine");
});

test("an abort signal cancels the call on the client and on the member", async (t) => {
  const { client, members } = world(t, [silent]);
  const abort = new AbortController();
  const { signal } = abort;
  const call = client.unary(put, bytes("x"), { signal });
  await turnsUntil(() => members[0]?.open.length === 1, "the call arrives");

  abort.abort();
  await assert.rejects(call, failsWith(StatusCode.canceled, /canceled/));
  await turnsUntil(() => members[0]?.open[0]?.cancelled === true, "the member hears of it");

  const again = client.unary(put, bytes("x"), { signal });
  await assert.rejects(again, failsWith(StatusCode.canceled, /canceled/));
});

test("exceeding the call, byte or method limit fails with too many requests", async (t) => {
  const tooMany = failsWith(StatusCode.unknown, /too many requests/);
  const limits = { callsMax: 3, callBytesMax: 100, methodsMax: 2 };
  const { client, members } = world(t, [silent], limits);

  const held = [0, 1, 2].map(() => client.unary(put, bytes("x")));
  await assert.rejects(client.unary(put, bytes("x")), tooMany, "callsMax");

  await turnsUntil(() => members[0]?.open.length === 3, "the calls arrive");
  for (const call of members[0]?.open ?? []) call.respond(bytes(""));
  await Promise.all(held);

  await assert.rejects(client.unary(put, new Uint8Array(101)), tooMany, "callBytesMax");

  const known = client.unary(range, bytes(""));
  await assert.rejects(client.unary("/a.B/C", bytes("")), tooMany, "methodsMax");
  await turnsUntil(() => members[0]?.open.length === 4, "a known method still works");
  members[0]?.open[3]?.respond(bytes(""));
  await known;
});

test("the server rejects calls beyond its limit of open calls", async (t) => {
  const member = new FakeMember(silent, 2);
  const client = new BatchChannel();
  t.after(() => member.server.close());
  t.after(() => client.close());
  attach(client, first, member);
  member.serve();

  const held = [1, 2].map(() => client.unary(put, bytes("x")));
  for (const call of held) call.catch(() => {});

  await assert.rejects(
    client.unary(put, bytes("x")),
    failsWith(StatusCode.unknown, /too many requests/),
  );
  assert.equal(member.open.length, 2);
});

test("an exception in a method is reported as the member's internal error, not thrown in the caller's thread", async (t) => {
  const failure = new Error("ours");
  const { client, members } = world(t, [
    () => {
      throw failure;
    },
  ]);

  client.unary(put, bytes("x")).catch(() => {});
  await turnsUntil(() => members[0]?.internalErrors.length === 1, "it is reported");

  assert.equal(members[0]?.internalErrors[0], failure);
});

test("the server closes a port that sends an invalid message", async (t) => {
  const rows = [
    { sent: "text", reason: "not bytes" },
    { sent: Uint8Array.of(99), reason: "unknown record" },
    { sent: Uint8Array.of(0x95, 2, 1), reason: "cut off" },
    { sent: Uint8Array.of(0x95, 2, 1, 7, 0, 0xc4, 0), reason: "undefined method" },
    { sent: Buffer.from("95020100 00c6ffffffff00".replace(" ", ""), "hex"), reason: "4 GiB" },
    { sent: Buffer.from("9301cdffffa0", "hex"), reason: "too many methods" },
  ];

  for (const { sent, reason } of rows) {
    const member = new FakeMember(echo);
    member.serve();
    const port = member.channel();
    t.after(() => port.close());
    let closed = false;
    port.on("close", () => {
      closed = true;
    });

    port.postMessage(sent);
    await turnsUntil(() => closed, reason);

    assert.equal(member.requests.length, 0, reason);
  }
});

test("the calls of a disconnected client are cancelled", async (t) => {
  const { client, members } = world(t, [silent]);
  const call = client.unary(put, bytes("x"));
  const rejected = assert.rejects(call, failsWith(StatusCode.unavailable, /client is closed/));
  await turnsUntil(() => members[0]?.open.length === 1, "the call arrives");

  client.close();

  await rejected;
  await turnsUntil(() => members[0]?.open[0]?.cancelled === true, "the member notices");

  await assert.rejects(
    client.unary(put, bytes("x")),
    failsWith(StatusCode.unavailable, /client is closed/),
  );
});

test("only a pending call keeps the process alive, and closing leaves no handle", async (t) => {
  const { client, members } = world(t, [silent]);
  const ports = (): number =>
    process.getActiveResourcesInfo().filter((name) => name === "MessagePort").length;
  await turnsUntil(() => members[0]?.port !== undefined, "attached");
  const idle = ports();

  const call = client.unary(put, bytes("x"));
  assert.equal(ports(), idle + 1, "a call in flight keeps the port alive");

  await turnsUntil(() => members[0]?.open.length === 1, "the call arrives");
  members[0]?.open[0]?.respond(bytes(""));
  await call;
  assert.equal(ports(), idle, "an idle port does not");
});

test("queued calls are sent when earlier calls fail", async (t) => {
  const reject: UnaryMethod = (call) => call.fail(errTooManyRequests);
  const { client, members } = world(t, [reject], { callsAtOnceMax: 2 });
  const requests = ["1", "2", "3", "4", "5"];

  const calls = await Promise.allSettled(requests.map((name) => client.unary(put, bytes(name))));

  assert.ok(calls.every(({ status }) => status === "rejected"));
  assert.deepEqual(
    members[0]?.requests,
    requests,
    "each was asked, and none waits for its deadline",
  );
});
