// A range with `keys_only` comes from the index, and equals the stored rows without their values.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { RangeRequest } from "../../../src/protocol/proto/kv.ts";
import { Reader } from "../../../src/protocol/proto/reader.ts";
import { rowLease, toKeyValueSpans, withoutValue } from "../../../src/protocol/proto/row.ts";
import type { Applier } from "../../../src/state/apply/applier.ts";
import { RangeStreamReader } from "../../../src/state/read/rangeStreamReader.ts";
import { Table } from "../../../src/storage/engine.ts";
import { command, Machine, rangeOf } from "../apply/support.ts";
import { bytes } from "../mvcc/support.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const smallSteps = { keys: 5, rows: 3, bytes: 1_000 };

const hexOf = (rows: readonly Uint8Array[]): readonly string[] =>
  rows.map((row) => Buffer.from(row).toString("hex"));

function readInSteps({ store }: Applier, request: RangeRequest): readonly Uint8Array[] {
  const steps = store.read.steps(request, request.revision || store.revision);
  const rows: Uint8Array[] = [];
  while (steps.step(smallSteps, rows));
  return rows;
}

function readAsStream({ store }: Applier, request: RangeRequest): readonly Uint8Array[] {
  const stream = new RangeStreamReader(request);
  const rows: Uint8Array[] = [];
  for (;;) {
    const part = stream.step(store, smallSteps);
    const reader = new Reader(Buffer.from(part.rows));
    while (reader.tag() !== 0) rows.push(reader.bytes());
    if (part.end !== undefined) return rows;
  }
}

function changeAtRandom(machine: Machine, random: Prng): void {
  const key = `k${random.integer(30)}`;
  const lease = [0n, 0n, 7n, -8n][random.integer(4)] ?? 0n;
  const choice = random.integer(40);

  if (choice === 0) machine.apply(command.revoke(lease), command.grant(lease || 7n, 60));
  else if (choice === 1) machine.apply(command.delete("k1", "k2"));
  else if (choice === 2) machine.restart();
  else if (choice < 6) machine.flush();
  else if (choice < 10) machine.apply(command.delete(key));
  else if (choice < 14) machine.apply(command.put(key, "kept", { ignoreLease: true }));
  else machine.apply(command.put(key, "v".repeat(random.integer(3)), { lease }));
}

test("keys have the revisions and leases of their rows, at every revision and in any order", (t) => {
  t.diagnostic(`seed ${seed}`);
  const random = new Prng(seed);
  const machine = new Machine({ longDeletes: { keysMin: 2, keysPerStep: 1, batchRowsMax: 4 } });
  machine.apply(command.grant(7n, 60), command.grant(-8n, 60));

  for (let round = 0; round < 600; round++) {
    changeAtRandom(machine, random);
    const { applier } = machine;
    const full = rangeOf(`k${random.integer(3)}`, random.oneIn(5) ? "" : "l", {
      revision: random.oneIn(2) ? 1 + random.integer(applier.revision) : 0,
      limit: random.oneIn(3) ? 4 : 0,
      sortTarget: random.integer(5),
      sortOrder: random.integer(3),
    });
    const request = { ...full, keysOnly: true };

    // The full range comes last, because it would settle the deletions that are still pending.
    const atOnce = applier.range(request).rows;
    const inSteps = readInSteps(applier, request);
    const streamed = readAsStream(applier, request);
    const expected = applier.range(full).rows.map(withoutValue);

    assert.deepEqual(hexOf(atOnce), hexOf(expected), `round ${round}`);
    assert.deepEqual(hexOf(inSteps), hexOf(expected), `round ${round}`);
    assert.deepEqual(hexOf(streamed), hexOf(expected), `round ${round}`);
  }
});

test("only the row of a replaced version is read", (t) => {
  const machine = new Machine({ recentBytesMax: 0 });
  machine.apply(command.grant(7n, 60), command.put("a", "1", { lease: 7n }), command.put("b", "1"));
  const { revision } = machine.applier;
  machine.apply(command.put("a", "2"));
  machine.flush();

  const get = t.mock.method(machine.disk.engine, "get");
  const rowsRead = (): number =>
    get.mock.calls.filter(({ arguments: [table] }) => table === Table.key).length;
  const current = rangeOf("a", "c", { keysOnly: true });
  const earlier = { ...current, revision };

  machine.applier.range(current);
  machine.applier.range(rangeOf("a", "", { keysOnly: true }));
  readInSteps(machine.applier, { ...current, sortOrder: 2 });
  readAsStream(machine.applier, current);
  assert.equal(rowsRead(), 0);

  assert.deepEqual(machine.applier.range(earlier).rows.map(rowLease), [7n, 0n]);
  assert.equal(rowsRead(), 1);
  assert.deepEqual(readAsStream(machine.applier, earlier).map(rowLease), [7n, 0n]);
});

test("a key keeps the ID of a lease that does not exist, as data from etcd can have", () => {
  const { applier } = new Machine();
  const { write } = applier.store;
  write.begin();
  write.put(toKeyValueSpans(bytes("a"), bytes("1")), LeaseId(9n));
  write.end();

  assert.deepEqual(applier.range(rangeOf("a", "b", { keysOnly: true })).rows.map(rowLease), [9n]);
});
