// The warning of a client whose calls wait for a cluster that it has never reached.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Client } from "../../../src/client/client.ts";
import { asUser } from "../../../src/client/connection/authChannel.ts";
import { SocketChannel } from "../../../src/client/connection/socketChannel.ts";
import type { Dial } from "../../../src/client/connection/transport.ts";
import { ConnectFailure } from "../../../src/net/connectFailure.ts";
import { BalancedMember, resetFailure, useVirtualTime } from "./fakeBalancer.ts";

interface Setup {
  readonly isCommand?: boolean;
  readonly hasUser?: boolean;
  readonly wasReached?: boolean;
}

type Use = (client: Client) => Promise<unknown>;

/** @returns the number of warnings after four seconds, and after half a minute. */
async function countWarnings(t: TestContext, use: Use, setup: Setup = {}): Promise<number[]> {
  const pass = useVirtualTime(t);
  const { mock } = t.mock.method(process, "emitWarning", () => {});
  const member = new BalancedMember("a");
  let isListening = setup.wasReached ?? false;

  const dial: Dial = (_url, listener) => {
    queueMicrotask(() =>
      isListening
        ? member.accept(listener)
        : listener.onClose(new ConnectFailure("tcp", "ECONNREFUSED", "refused")),
    );
  };
  // A process warns once about the same endpoints.
  const channel = new SocketChannel([t.name], dial, {}, { warnsIfUnreached: !setup.isCommand });
  const client = new Client(asUser(channel, setup.hasUser ? { user: "a", password: "b" } : {}));

  await pass(0);
  isListening = false;
  for (const connection of [...member.connections]) connection.onClose(resetFailure);

  use(client).catch(() => {});
  await pass(4_000);
  const earlyCount = mock.callCount();
  await pass(26_000);
  client.close();
  await pass(2_000);

  for (const { arguments: args } of mock.calls) {
    assert.match(`${args[0]}`, /first connection to .*: refused/);
    assert.deepEqual(args[1], { code: "QUORLET_NO_CONNECTION" });
  }
  return [earlyCount, mock.callCount()];
}

const onError = (): void => {};
const watch: Use = (client) => client.watch("key").ready();

const waitingCalls: Readonly<Record<string, Use>> = {
  watch,
  view: (client) => client.view("keys/"),
  register: (client) => client.register("key", "value"),
  lock: (client) => client.lock("name"),
  campaign: (client) => client.election("name").campaign("value"),
  lead: (client) => client.election("name").lead("value", () => {}).done,
};

const reportingCalls: Readonly<Record<string, Use>> = {
  put: (client) => client.put("key", "value", { retryForMs: 20_000 }),
  view: (client) => client.view("keys/", { onError }),
  register: (client) => client.register("key", "value", { onError }),
  lead: (client) => client.election("name").lead("value", () => {}, { onError }).done,
};

for (const [name, use] of Object.entries(waitingCalls)) {
  test(`${name} warns once if no endpoint is reached`, async (t) => {
    assert.deepEqual(await countWarnings(t, use), [0, 1]);
  });
}

for (const [name, use] of Object.entries(reportingCalls)) {
  test(`${name} does not warn if the program receives its errors`, async (t) => {
    assert.deepEqual(await countWarnings(t, use), [0, 0]);
  });
}

test("a client with a user warns too", async (t) => {
  assert.deepEqual(await countWarnings(t, watch, { hasUser: true }), [0, 1]);
});

test("a command does not warn", async (t) => {
  assert.deepEqual(await countWarnings(t, watch, { isCommand: true }), [0, 0]);
});

test("an outage after the first connection causes no warning", async (t) => {
  assert.deepEqual(await countWarnings(t, watch, { wasReached: true }), [0, 0]);
});
