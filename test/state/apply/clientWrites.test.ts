// Which changes count as clients' writes since a restore, also after a restart.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId, LogIndex, Term } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { initialHistoryId } from "../../../src/state/apply/originRecords/historyId.ts";
import {
  convertedState,
  encodeRestoreCompletion,
  type RestoredState,
  restoredRow,
} from "../../../src/state/apply/restoredState.ts";
import { Table } from "../../../src/storage/engine.ts";
import { batchOf, type Command, command, Machine, show } from "./support.ts";

/** A member with a leased key at revision 2, which has applied its opening entry. */
function opened(restored: RestoredState, ...opening: readonly Command[]): Machine {
  const machine = new Machine();
  machine.apply(command.grant(7n, 60), command.put("leased", "", { lease: 7n }));
  machine.applier.store.stage(Table.meta, restoredRow(restored).key, restoredRow(restored).value);
  assert.equal(hasWrites(machine), false, "before the opening entry");

  machine.applyEntry(batchOf(opening, initialHistoryId(Term(1), new Prng(1))));
  return machine;
}

function hasWrites(machine: Machine): boolean {
  machine.flush();
  machine.restart();
  return machine.applier.hasClientWrites;
}

const raise = {
  kind: CommandKind.raiseRevision,
  body: encodeRestoreCompletion({ from: 2, to: 90 }),
};
const beginnings = {
  "an import": () => opened({ revision: 2, isProvisional: false }),
  "a restore": () => opened({ revision: 2, isProvisional: true }, raise),
  "a conversion": () => opened(convertedState),
};
const expiry = command.expire({ term: Term(1), seen: LogIndex(1), ids: [LeaseId(7n)] });

for (const [name, begin] of Object.entries(beginnings)) {
  test(`after ${name}, the opening entry and expired leases are no writes of clients`, () => {
    const machine = begin();
    const { revision } = machine.applier;
    assert.equal(hasWrites(machine), false);

    machine.do(expiry);
    assert.equal(machine.applier.revision, revision + 1);
    assert.equal(hasWrites(machine), false);

    assert.match(show(machine.do(command.revoke(7n))), /^rejected/);
    assert.equal(hasWrites(machine), false);
  });

  test(`after ${name}, a put, a deletion or a new lease counts, also after an expiry`, () => {
    for (const write of [command.put("key"), command.delete("leased"), command.grant(8n, 60)]) {
      const machine = begin();

      machine.do(write);
      assert.equal(hasWrites(machine), true);

      machine.do(expiry);
      assert.equal(hasWrites(machine), true);
    }
  });
}
