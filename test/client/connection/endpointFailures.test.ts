// What a program learns while each of its endpoints fails for another reason.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Client } from "../../../src/client/client.ts";
import { SocketChannel } from "../../../src/client/connection/socketChannel.ts";
import type { Dial } from "../../../src/client/connection/transport.ts";
import { realTime } from "../../../src/client/platform.ts";
import { ConnectFailure } from "../../../src/net/connectFailure.ts";
import { useVirtualTime } from "./fakeBalancer.ts";

const timeout = new ConnectFailure("tcp", "TIMEOUT", "timed out");
const refusal = new ConnectFailure("tcp", "ECONNREFUSED", "refused");
const expiry = new ConnectFailure("tls", "CERT_HAS_EXPIRED", "certificate has expired");

/** The host "replaced" never responds, and "member" fails at once. */
function connect(t: TestContext, urls: readonly string[], member = { failure: expiry }) {
  const pass = useVirtualTime(t);
  const dial: Dial = (url, listener) => {
    if (url === "member") queueMicrotask(() => listener.onClose(member.failure));
    else realTime.start(() => listener.onClose(timeout), 5_000);
  };

  const client = new Client(new SocketChannel(urls, dial));
  t.after(() => client.close());
  return { client, pass };
}

for (const urls of [
  ["replaced", "member"],
  ["member", "replaced"],
]) {
  test(`with the endpoints ${urls}, an error names the certificate first`, async (t) => {
    const { client, pass } = connect(t, urls);
    const message = "no connection: member: certificate has expired; replaced: timed out";

    await Promise.all([assert.rejects(client.get("key"), { message, cause: expiry }), pass(6_000)]);
  });
}

test("a timeout during a slow dial names the certificate too", async (t) => {
  const { client, pass } = connect(t, ["replaced", "member"]);
  const message = "context deadline exceeded; no connection: member: certificate has expired";
  const call = client.get("key", { timeoutMs: 1_000 });

  await Promise.all([assert.rejects(call, { message, reason: "deadline" }), pass(2_000)]);
});

test("onError receives a failure that needs a person at once, also during an outage", async (t) => {
  const member = { failure: refusal };
  const { client, pass } = connect(t, ["member"], member);
  const causes: unknown[] = [];
  client.view("keys/", { onError: ({ cause }) => causes.push(cause) });

  await pass(2_000);
  member.failure = expiry;
  await pass(4_000);

  assert.deepEqual(causes, [refusal, expiry]);
});
