// WebSocket clients that are slow, unresponsive or disconnected.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { WebSocket } from "ws";
import {
  type ClientSocketLimits,
  ClientSocketServer,
} from "../../../src/server/listener/clientSocketServer.ts";
import type { SessionPort } from "../../../src/server/listener/sessionPort.ts";
import { turnsUntil } from "../../support/turns.ts";

const limits = { heartbeatMs: 5, missedHeartbeatsMax: 3 };
const longBytes = 32 << 20;

async function openListener(t: TestContext, more: Partial<ClientSocketLimits> = {}) {
  const ports: SessionPort[] = [];
  const attach = (port: SessionPort) => {
    port.listen(() => {});
    ports.push(port);
    return { notifyLeader() {} };
  };
  const listener = new ClientSocketServer({ attach, limits: { ...limits, ...more } });

  const server = createServer().on("upgrade", (request, socket, head) =>
    listener.accept(request, socket, head),
  );
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => {
    listener.close();
    server.close();
  });

  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const dial = async (options = {}): Promise<WebSocket> => {
    const socket = new WebSocket(url, options);
    await once(socket, "open");
    return socket;
  };
  return { ports, dial };
}

test("a client that reads a response slowly does not time out", async (t) => {
  const { ports, dial } = await openListener(t);
  const slow = await dial();

  slow.pause();
  ports[0]?.post(Buffer.alloc(longBytes));
  assert.ok((ports[0]?.backlogBytes ?? 0) > 0, "it waits");

  const other = await dial();
  let pings = 0;
  other.on("ping", () => pings++);
  await turnsUntil(() => pings > 3 * limits.missedHeartbeatsMax, "many beats");

  const message = once(slow, "message");
  slow.resume();
  const [data] = await message;
  assert.equal((data as Buffer).length, longBytes);
});

test("a client that stops sending or reading is disconnected", async (t) => {
  const { ports, dial } = await openListener(t, { stallMsMax: 50 });
  await once(await dial({ autoPong: false }), "close");

  const unresponsive = await dial();
  unresponsive.pause();
  let isClosed = false;
  ports[1]?.onClose(() => {
    isClosed = true;
  });

  ports[1]?.post(Buffer.alloc(longBytes));
  await turnsUntil(() => isClosed, "the member gives it up");
  unresponsive.terminate();
});
