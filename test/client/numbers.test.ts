// Invalid numbers are rejected by argument name before anything is sent; unusual but valid ones
// work.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "../../src/client/client.ts";
import { BatchChannel } from "../../src/client/connection/batchChannel.ts";
import { defaultBatchChannelLimits } from "../../src/client/connection/channelLimits.ts";

const wrong = [-1, Number.NaN, Number.NEGATIVE_INFINITY, "5", null] as unknown as readonly number[];

test("client limits that would allow no requests are rejected", () => {
  for (const name of Object.keys(defaultBatchChannelLimits)) {
    // An option that is null counts as omitted.
    for (const value of wrong.filter((one) => one !== null)) {
      const expected = new RegExp(`limits\\.${name} must be a number of at least [01]; received `);
      assert.throws(() => new BatchChannel({ limits: { [name]: value } }), expected);
    }
    new BatchChannel({ limits: { [name]: Number.POSITIVE_INFINITY } }).close();
  }
});

test("every method rejects its promise for an invalid numeric argument", async () => {
  const client = new Client(new BatchChannel());
  const rows: readonly [string, (value: number) => Promise<unknown>][] = [
    ["timeoutMs", (timeoutMs) => client.get("a", { timeoutMs })],
    ["retryForMs", (retryForMs) => client.get("a", { retryForMs })],
    ["limit", (limit) => client.getAll("a", { limit })],
    ["size", (size) => client.pages("a", { size }).next()],
    ["ttl", (ttl) => client.lease({ ttl })],
    ["revision", (revision) => client.update("a", "", { revision })],
    ["lease ID", (id) => client.keepLease(id as unknown as bigint)],
    ["lease ID", (id) => client.renewLease(id as unknown as bigint)],
    ["lease ID", (id) => client.timeToLive(id as unknown as bigint)],
  ];

  for (const [name, call] of rows) {
    const isRejected = (error: Error): boolean =>
      (error instanceof RangeError || error instanceof TypeError) && error.message.includes(name);
    await assert.rejects(call(Number.NaN), isRejected, name);
    await assert.rejects(call("5" as unknown as number), isRejected, name);
  }

  for (const value of wrong) {
    if (value === null) continue;
    assert.throws(
      () => client.watch("a", { bufferBytesMax: value }),
      /bufferBytesMax must be a number/,
    );
  }

  client.close();
});
