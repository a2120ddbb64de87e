// A scan returns the same keys as a single read, however it divides the range.
import assert from "node:assert/strict";
import { test } from "node:test";
import { op } from "../../src/quorlet.ts";
import { keySpace } from "../../src/testing.ts";

test("a scan with keysOnly returns every key with its lease, at one revision", async (t) => {
  const { client } = await keySpace(t);
  await using lease = await client.lease({ ttl: 600 });
  for (let part = 10; part < 25; part++) {
    const keys = Array.from({ length: 100 }, (_, i) => `${part}/${100 + i}`);
    const puts = keys.map((key) => op.put(key, "value", { lease: lease.id }));
    await client
      .txn()
      .then(...puts)
      .commit();
  }
  const { pairs } = await client.getAll({ all: true }, { keysOnly: true });

  const scanned = [];
  for await (const pair of client.scan({ all: true }, { keysOnly: true })) {
    if (scanned.length === 0) await client.delete({ prefix: "24/" });
    scanned.push([pair.keyText(), pair.text(), pair.lease]);
  }

  assert.equal(scanned.length, 1_500);
  assert.deepEqual(
    scanned,
    pairs.map((pair) => [pair.keyText(), "", lease.id]),
  );
});
