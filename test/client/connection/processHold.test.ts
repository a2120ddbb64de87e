// A name lookup does not keep the process alive, so calls and streams must while they wait for it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { SocketChannel } from "../../../src/client/connection/socketChannel.ts";

const countTimers = (): number =>
  process.getActiveResourcesInfo().filter((kind) => kind === "Timeout").length;

test("calls and streams keep the process alive while they wait for a connection", async () => {
  const idle = countTimers();
  const channel = new SocketChannel(["ws://member.test"], () => {}, {});
  assert.equal(countTimers(), idle);

  const stream = channel.stream("/etcdserverpb.Watch/Watch", { onMessage() {}, onEnd() {} });
  assert.equal(countTimers(), idle + 1);
  stream.cancel();
  assert.equal(countTimers(), idle);

  const call = channel.unary("/etcdserverpb.KV/Range", new Uint8Array());
  assert.equal(countTimers(), idle + 1);
  channel.close();
  assert.equal(countTimers(), idle);
  await assert.rejects(call);
});
