// The simulator damages only a minority of the disks, so it must know when a repair has ended.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, MemberId, Term } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import { EventQueue } from "../../../src/simulator/eventQueue.ts";
import { Sites } from "../../../src/simulator/faults/sites.ts";
import { SimDisk } from "../../../src/simulator/storage/disk.ts";
import { DurableRecord } from "../../../src/simulator/storage/durableRecord.ts";
import { entries, hardState, membership } from "../../storage/wal/logFixture.ts";

test("a disk counts as damaged until the write that ends its repair is durable", () => {
  const queue = new EventQueue();
  const durable = new DurableRecord();
  durable.wasRolledBack = true;
  const ignore = (): void => {};
  const disk = new SimDisk(
    {
      id: MemberId(1n),
      queue,
      random: new Prng(1),
      sites: new Sites(),
      durable,
      config: { log: "pooled", syncUsMax: 1_000, storeUsMax: 0, stall: 0, fail: 0, damage: 0 },
      later: (delayUs, run) => queue.after(delayUs, run),
      onSave: ignore,
      onStoreWrite: ignore,
      mayDamage: () => false,
      onDurable: ignore,
      onRollback: ignore,
    },
    membership,
  );

  const { log } = disk.open();
  const repair = { index: LogIndex(3), term: Term(1) };
  const state = hardState({ term: 1, vote: 0n, commit: 0 });
  log.save({ hardState: state, entries: [], repair }, true, ignore);
  queue.runUntil(1_000_000);

  log.save({ entries: entries({ from: 1, to: 4 }), repaired: true }, true, ignore);
  assert.equal(log.initialState().repair, undefined);
  assert.equal(disk.isDamaged, true, "a crash could still bring the repair floor back");

  queue.runUntil(2_000_000);
  assert.equal(disk.isDamaged, false);
});
