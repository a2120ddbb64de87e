// Each linearizable read is served or rejected exactly once, and only its own index releases it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex } from "../../../src/base/brand.ts";
import { errNoLeader } from "../../../src/base/errors.ts";
import { RowFetches } from "../../../src/member/reads/rowFetches.ts";
import { revisionKeyBytes } from "../../../src/state/mvcc/revision.ts";
import { newReads } from "./newReads.ts";

function setUp(readsMax = 100) {
  const reads = newReads({ readsMax });
  const events: string[] = [];

  const add = (name: string, more = {}): void =>
    reads.add({
      onReady: () => void events.push(name),
      onRejected: () => void events.push(`${name} rejected`),
      ...more,
    });
  const apply = (index: number): string => {
    reads.onApplied(LogIndex(index));
    reads.serveDue(() => true);
    return events.splice(0).join();
  };
  const confirm = (requestId: number, index: number): void =>
    reads.onConfirmed({ requestId, index: LogIndex(index) }, LogIndex(0));

  return { reads, add, apply, confirm };
}

test("each confirmed read waits for its own index", () => {
  const { reads, add, apply, confirm } = setUp();
  for (const round of [1, 2]) {
    add(`read ${round}`);
    reads.startRound();
    confirm(round, 2 * round);
  }

  assert.deepEqual([1, 2, 3, 4, 5].map(apply), ["", "read 1", "", "read 2", ""]);
});

test("without a quorum, only the reads that wait for a leader remain", () => {
  const { reads, add, apply, confirm } = setUp();
  for (const name of ["sent", "queued"]) {
    reads.startRound();
    add(name);
    add(`patient ${name}`, { waitsForLeader: true });
  }

  reads.rejectUnconfirmed(errNoLeader);
  assert.equal(apply(0), "queued rejected,sent rejected");

  reads.startRound();
  for (const round of [1, 2]) confirm(round, 1);
  assert.equal(apply(1), "patient sent,patient queued");
  assert.equal(reads.count, 0);
});

test("the reserve for further clients ends at one and a half times the limit", () => {
  const { add, apply } = setUp(2);
  for (const address of "abcd") add(address, { call: { address } });
  assert.equal(apply(0), "d rejected");
});

test("a read that waits for the disk is rejected with all others, and is not served afterwards", () => {
  const pending: (() => void)[] = [];
  const fetches = new RowFetches(() => ({
    hasWanted: false,
    takeWanted: () => ({ keys: new Uint8Array(revisionKeyBytes), runs: [] }),
    fetch: (_keys, done) => void pending.push(done),
  }));
  const reads = newReads({ fetches });
  const errors: unknown[] = [];
  reads.addLong({ onReady: assert.fail, onRejected: (error) => void errors.push(error) });

  reads.rejectAll(errNoLeader);
  for (const done of pending) done();
  reads.serveDue(() => true);

  assert.equal(pending.length, 1);
  assert.deepEqual(errors, [errNoLeader]);
  assert.equal(reads.count, 0);
});
