// Every protocol delivers a revision whose events exceed the memory that the member has for them.
import assert from "node:assert/strict";
import { on, once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { after, before, test } from "node:test";
import { WebSocket } from "ws";
import type { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { type Client, connect, op } from "../../../src/client.ts";
import { WatchClient } from "../../support/clients/watchClient.ts";
import { serveMember } from "../../support/servers/servedMember.ts";

/** With their previous values, the events have three times the 6 MiB that the member may keep. */
const keys = Array.from({ length: 600 }, (_, i) => `k/${`${i}`.padStart(3, "0")}`);
const valueFor = (key: string): string => key.repeat(6_000);
const patient = { timeoutMs: 120_000 };

let member: ProcessCluster;
let address: string;
let client: Client;
let revision: number;

before(async () => {
  member = await serveMember([`--memory-budget-bytes=${128 << 20}`]);
  address = member.endpoints[0] ?? "";
  client = connect(address);
  for (let from = 0; from < keys.length; from += 30) {
    const puts = keys.slice(from, from + 30).map((key) => op.put(key, valueFor(key)));
    await client
      .txn()
      .then(...puts)
      .commit(patient);
  }
  revision = (await client.delete({ prefix: "k/" }, patient)).header.revision;
});

after(async () => {
  await client.close();
  await member[Symbol.asyncDispose]();
});

const textOf = (bytes: Uint8Array = new Uint8Array()): string => Buffer.from(bytes).toString();

function assertAllValues(values: readonly string[]): void {
  assert.equal(values.length, keys.length);
  assert.ok(keys.every((key, i) => values[i] === valueFor(key)));
}

const createRequest = ({ fragment }: { fragment: boolean }) => ({
  key: Buffer.from("k/"),
  range_end: Buffer.from("k0"),
  start_revision: `${revision}`,
  prev_kv: true,
  fragment,
});

for (const fragment of [false, true]) {
  test(`gRPC, ${fragment ? "with" : "without"} fragments: other responses follow the whole revision`, async (t) => {
    const watcher = new WatchClient(address);
    t.after(() => watcher.close());
    watcher.create(createRequest({ fragment }));
    await watcher.until("the watch is created", () => watcher.responses.length > 0);

    // Each of these is answered before or after the revision, depending on when it arrives.
    const requestMore = setInterval(() => watcher.create({ key: Buffer.from("other") }), 5);
    t.after(() => clearInterval(requestMore));
    const lastIndex = (): number =>
      watcher.responses.findIndex((each) => each.events?.length && !each.fragment);
    await watcher.until(
      "a response follows the revision",
      () => lastIndex() > 0 && watcher.responses.at(-1)?.created === true,
    );

    const firstIndex = watcher.responses.findIndex(({ events }) => events?.length);
    const responses = watcher.responses.slice(firstIndex, lastIndex() + 1);
    assert.equal(responses.length > 1, fragment);
    assert.ok(responses.every(({ created }) => !created));
    assertAllValues(
      responses.flatMap(({ events = [] }) => events.map(({ prev_kv }) => textOf(prev_kv?.value))),
    );
  });
}

test("the typed client receives the revision as one batch", async () => {
  const watch = client.watch({ prefix: "k/" }, { from: revision, previous: true });
  const { value: batch } = await watch.batches().next();
  watch.close();
  assertAllValues(
    batch.events.map(({ previous }: { previous: { text(): string } }) => previous.text()),
  );
});

const jsonRequest = (): string =>
  JSON.stringify({
    create_request: {
      ...createRequest({ fragment: false }),
      key: btoa("k/"),
      range_end: btoa("k0"),
    },
  });

async function assertJson(lines: AsyncIterable<unknown>): Promise<void> {
  for await (const line of lines) {
    const events: { prev_kv: { value: string } }[] | undefined = JSON.parse(`${line}`).result
      .events;
    if (events !== undefined) {
      return assertAllValues(events.map(({ prev_kv }) => atob(prev_kv.value)));
    }
  }
  assert.fail("the stream has ended");
}

test("JSON over HTTP/1.1, HTTP/2 and a WebSocket has the revision in one message", async (t) => {
  const stop = new AbortController();
  const { body } = await fetch(`http://${address}/v3/watch`, {
    method: "POST",
    body: jsonRequest(),
    signal: stop.signal,
  });
  const input = Readable.from(body ?? assert.fail()).on("error", () => {});
  const session = connectHttp2(`http://${address}`);
  const stream = session.request({ ":method": "POST", ":path": "/v3/watch" }).end(jsonRequest());
  const socket = new WebSocket(`ws://${address}/v3/watch`);
  t.after(() => {
    stop.abort();
    session.destroy();
    socket.terminate();
  });
  await once(socket, "open");

  socket.send(jsonRequest());
  await Promise.all([
    assertJson(createInterface({ input }).on("error", () => {})),
    assertJson(createInterface({ input: stream })),
    assertJson(Readable.from(on(socket, "message")).map(([frame]) => frame)),
  ]);
});
