import assert from "node:assert/strict";
import { Socket } from "node:net";
import { test } from "node:test";
import { SocketMemory } from "../../../src/server/http/socketMemory.ts";
import { SessionMemory } from "../../../src/server/listener/sessionMemory.ts";
import type { SessionPort } from "../../../src/server/listener/sessionPort.ts";
import { clientMemory } from "../../protocol/http2/memoryHost.ts";

test("the streams of a WebSocket do not slow other clients, and are counted until they or the socket close", () => {
  const shared = clientMemory({ queuedWriteBytes: 2_000 });
  const socket = new SocketMemory(shared, new Socket());
  const session = new SessionMemory(socket, {} as SessionPort);

  for (const id of [1, 2, 3]) session.openStream(id);
  assert.equal(shared.isShort, false);

  session.open(4, 100);
  assert.equal(shared.isShort, true);

  session.close(1);
  session.close(4);
  assert.equal(shared.streamCallCount, 2);

  socket.close();
  session.close(2);
  assert.equal(shared.streamCallCount, 0);
});
