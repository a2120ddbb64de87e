// A client with the address of a load balancer, while the member behind it stops.

import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { WebSocketServer } from "ws";
import { noopStreamHandler, type UnaryCall } from "../../../src/api/call.ts";
import { errNoLeader, errStopped } from "../../../src/base/errors.ts";
import { dialNode } from "../../../src/client/connection/nodeSocket.ts";
import { Backoff } from "../../../src/client/connection/retry.ts";
import { SocketChannel } from "../../../src/client/connection/socketChannel.ts";
import type { Dial } from "../../../src/client/connection/transport.ts";
import { ConnectFailure } from "../../../src/net/connectFailure.ts";
import { BatchServer } from "../../../src/server/listener/batchServer.ts";
import { turnsUntil } from "../../support/turns.ts";
import { bytes, echo, put, text, watchPath, world } from "../fakeMember.ts";

/**
 * A member whose clock stands still. It leaves the call "slow" open, and responds to others with
 * its name.
 */
function member(name: string) {
  const state = { open: [] as UnaryCall[], streams: 0, nowMs: 0 };
  const server = new BatchServer({
    requestFlush: () => void setImmediate(() => server.flush()),
    onInternalError: (error) => assert.fail(`${error}`),
    clock: { nowMs: () => state.nowMs },
  });

  const onPut = (call: UnaryCall, message: Uint8Array): void => {
    if (text(message) === "slow") state.open.push(call);
    else call.respond(bytes(name));
  };
  const onWatch = () => {
    state.streams++;
    return noopStreamHandler;
  };

  server.serve({ unary: new Map([[put, onPut]]), stream: new Map([[watchPath, onWatch]]) });
  return { server, state };
}

/** Passes each connection to the next member, and refuses further ones. @returns its URL. */
async function listen(members: readonly BatchServer[]): Promise<string> {
  const remaining = [...members];
  const balancer = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  balancer.on("connection", (socket) => {
    remaining.shift()?.attach({
      backlogBytes: 0,
      listen: (onBatch) => void socket.on("message", onBatch),
      onClose: (closed) => void socket.on("close", closed),
      onCapacity: () => {},
      post: (batch) => socket.send(batch),
      close: () => socket.terminate(),
    });
    if (remaining.length === 0) balancer.close();
  });

  await once(balancer, "listening");
  const { port } = balancer.address() as AddressInfo;
  return `ws://127.0.0.1:${port}/`;
}

async function connectTo(t: TestContext, members: readonly BatchServer[]): Promise<SocketChannel> {
  const channel = new SocketChannel([await listen(members)], dialNode(undefined));
  t.after(() => channel.close());
  return channel;
}

/** Drains the member with an open call and an open watch. @returns when the watch has ended. */
async function drain(channel: SocketChannel, { server, state }: ReturnType<typeof member>) {
  const slow = channel.unary(put, bytes("slow"));
  const ended = new Promise<Error | undefined>((onEnd) =>
    channel.stream(watchPath, { onMessage: () => {}, onEnd }),
  );
  await turnsUntil(() => state.open.length + state.streams === 2, "the member has both");

  server.drain();
  const inTransit = channel.unary(put, bytes("put"));
  assert.equal((await ended)?.message, errStopped.message);
  return { slow, inTransit };
}

test("a stopping member finishes the calls in transit, and later ones use a new connection", async (t) => {
  const stopping = member("stopping");
  const other = member("other");
  const channel = await connectTo(t, [stopping.server, other.server]);

  const { slow, inTransit } = await drain(channel, stopping);
  assert.equal(text(await inTransit), "stopping");
  assert.equal(text(await channel.unary(put, bytes("put"))), "other");

  stopping.state.open[0]?.respond(bytes("late"));
  assert.equal(text(await slow), "late");
  await turnsUntil(() => !stopping.server.hasOpenRequests, "the client closes the connection");
});

test("without another member, later calls fail without effect, and open ones finish", async (t) => {
  const stopping = member("stopping");
  const channel = await connectTo(t, [stopping.server]);

  const { slow, inTransit } = await drain(channel, stopping);
  await inTransit;
  await assert.rejects(channel.unary(put, bytes("put")), {
    reason: "unavailable",
    maybeApplied: false,
  });

  stopping.state.open[0]?.respond(bytes("late"));
  assert.equal(text(await slow), "late");
});

test("a client that has not asked for the announcement keeps its connection, and is rejected", async (t) => {
  const { client: channel, members } = world(t, [echo]);
  await channel.unary(put, bytes("put"));
  members[0]?.server.drain();
  for (let i = 0; i < 2; i++) {
    await assert.rejects(channel.unary(put, bytes("put")), { message: errNoLeader.message });
  }
});

test("an earlier outage does not lengthen the pauses after a member has stopped", async (t) => {
  const stopping = member("stopping");
  const url = await listen([stopping.server]);
  const pauses = t.mock.method(Backoff.prototype, "failed");
  let attempts = 0;
  const dial: Dial = (_, listener) => {
    if (++attempts === 4) dialNode(undefined)(url, listener);
    else setImmediate(() => listener.onClose(new ConnectFailure("tcp", "ECONNREFUSED", "refused")));
  };

  const channel = new SocketChannel([url], dial);
  t.after(() => channel.close());
  await new Promise((resolve) => channel.onConnection(resolve));
  await channel.unary(put, bytes("put"));
  pauses.mock.resetCalls();

  stopping.server.drain();
  await turnsUntil(() => pauses.mock.callCount() > 0, "the next attempt fails");

  assert.equal(pauses.mock.calls[0]?.result, 0);
});
