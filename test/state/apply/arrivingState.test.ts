// The index of a snapshot is the same wherever its keys are sorted.
import assert from "node:assert/strict";
import { test } from "node:test";
import { noLease } from "../../../src/base/brand.ts";
import { emptyBytes, spanOf } from "../../../src/base/bytes.ts";
import { ArrivingState } from "../../../src/state/apply/arrivingState.ts";
import { revisionKeyBytes, writeRevisionKey } from "../../../src/state/mvcc/revision.ts";
import { RowWriter, storedAt } from "../../../src/state/mvcc/rows/row.ts";
import { encodeSavedState, freshState, savedStateKey } from "../../../src/state/mvcc/savedState.ts";
import { Table, type TableRow } from "../../../src/storage/engine.ts";

const keys = 20_000;
const nameOf = (i: number): string => `/pods/namespace-${i % 7}/deployment-${(i * 7_919) % keys}`;

/** A put of each key, then a tombstone for every third. */
function* rows(): Generator<TableRow> {
  const saved = encodeSavedState({ ...freshState, revision: 2 * keys + 1 });
  yield { table: Table.meta, key: savedStateKey, value: saved };

  const writer = new RowWriter();
  for (let i = 0; i < 2 * keys; i += i < keys ? 1 : 3) {
    const main = i + 2;
    const name = spanOf(Buffer.from(nameOf(i % keys)));
    const head = { created: main, main, version: 1 };
    if (i < keys) writer.put(head, { key: name, value: name }, noLease);
    else writer.tombstone(name, main);

    const key = Buffer.alloc(revisionKeyBytes);
    writeRevisionKey(key, 0, main, 0);
    yield { table: Table.key, key, value: storedAt(writer) };
  }
}

for (const unsortedKeysMax of [1, keys / 2, keys, 2 * keys]) {
  test(`keys are in order when they are sorted after ${unsortedKeysMax} of ${keys}`, () => {
    const state = new ArrivingState(undefined, unsortedKeysMax);

    let steps = 0;
    for (const all = [...rows()]; all.length > 0; state.add(all.splice(0, 500))) {
      while (state.sortIfDue()) steps++;
    }
    while (state.step()) steps++;
    const index = state.parts.builder.finish(state.parts.lessor);

    const everything = { from: emptyBytes, to: undefined };
    const found: string[] = [];
    index.visit(everything, (slot) => found.push(index.text(slot)) > 0);
    assert.deepEqual(found, Array.from({ length: keys }, (_, i) => nameOf(i)).sort());
    assert.equal(index.countAlive(everything), keys - Math.ceil(keys / 3));
    assert.ok(steps > Math.min(unsortedKeysMax, keys) / 2_000, `${steps} steps`);
  });
}
