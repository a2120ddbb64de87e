// What a program sees of its calls: events for diagnostics, spans for tracing.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { tracingChannel } from "node:diagnostics_channel";
import { test } from "node:test";
import { errNoLeader } from "../../src/base/errors.ts";
import { CallError } from "../../src/client/callError.ts";
import { Client } from "../../src/client/client.ts";
import type { Channel } from "../../src/client/connection/channel.ts";
import type { ObservedCall, Tracer } from "../../src/client/observe.ts";
import { encodeHeaderIds, encodePutResponse } from "../../src/protocol/proto/encodeResponses.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";

const header = { ids: encodeHeaderIds(1n, 2n), revision: 5, raftTerm: 3 };

/** Completes every second call, and rejects the others. */
function halfBroken(tracer?: Tracer): Channel {
  let count = 0;
  return {
    closed: false,
    ...(tracer && { tracer }),
    unary: async () => {
      if (++count % 2 === 0) throw errNoLeader;
      return encodePutResponse(new Writer(), header, {
        kind: "put",
        revision: 5,
        prevRow: undefined,
      });
    },
    stream: () => assert.fail("no stream was expected"),
    close: () => {},
  };
}

test("subscribers of quorlet.call receive each call in the caller's async context", async () => {
  const received: string[] = [];
  const calls = new Set<ObservedCall>();
  const note = (stage: string) => (message: unknown) => {
    const call = message as ObservedCall;
    calls.add(call);
    const { operation, error } = call;
    received.push(`${stage} ${operation}${error instanceof CallError ? ` ${error.reason}` : ""}`);
  };

  const request = new AsyncLocalStorage<string>();
  const channel = tracingChannel<ObservedCall, string>("quorlet.call");
  const listeners = {
    start: note("start"),
    end: note("end"),
    asyncStart: note("asyncStart"),
    asyncEnd: note("asyncEnd"),
    error: note("error"),
  };
  channel.start.bindStore(request, (call) => call.path);
  channel.subscribe(listeners);
  const client = new Client(halfBroken());

  try {
    await client.put("a", "1");
    const isOurs = ({ stack }: Error): boolean => stack?.includes("observe.test") === true;
    await assert.rejects(client.put("b", "2"), isOurs, "the caller's own line is on the stack");
  } finally {
    channel.unsubscribe(listeners);
    channel.start.unbindStore(request);
  }
  await client.put("c", "3");

  assert.deepEqual(received, [
    'start put "a"',
    'end put "a"',
    'asyncStart put "a"',
    'asyncEnd put "a"',
    'start put "b"',
    'end put "b"',
    'error put "b" unavailable',
    'asyncStart put "b" unavailable',
    'asyncEnd put "b" unavailable',
  ]);
  assert.equal(calls.size, 2, "one object for each call");
  for (const { durationMs = -1 } of calls) assert.ok(durationMs >= 0);
});

test("a tracer records a span for each call, including its error", async () => {
  const reported: string[] = [];
  const tracer: Tracer = {
    startSpan: (name, { kind, attributes }) => {
      reported.push(`${name} ${kind} ${attributes["db.query.summary"]}`);
      return {
        setAttribute: (key, value) => reported.push(`${key}=${value}`),
        setStatus: ({ code }) => reported.push(`status ${code}`),
        recordException: ({ message }) => reported.push(message),
        end: () => reported.push("end"),
      };
    },
  };
  const client = new Client(halfBroken(tracer));

  await client.put("a", "1");
  await assert.rejects(client.put("b", "2"), CallError);

  assert.deepEqual(reported, [
    'quorlet put 2 put "a"',
    "end",
    'quorlet put 2 put "b"',
    "error.type=unavailable",
    "etcdserver: no leader",
    "status 2",
    "end",
  ]);
});
