// Which revisions stay readable during a compaction, and when a response loses its hold.
import assert from "node:assert/strict";
import { test } from "node:test";
import { RevisionHolds } from "../../../src/state/mvcc/revisionHolds.ts";

test("a revision is held until each of its holds has ended", () => {
  const holds = new RevisionHolds();
  const first = holds.hold(3);
  const second = holds.hold(3);
  const later = holds.hold(5);
  for (const [release, lowest] of [
    [first, 3],
    [first, 3],
    [second, 5],
    [later, Infinity],
  ] as const) {
    release();
    assert.equal(holds.lowest, lowest);
  }
});

test("a response expires only after its client has delayed a needed compaction for too long", () => {
  for (const [compacted, needed, waitsForClient, expected] of [
    [6, 6, true, [0, 0, 1, 0]],
    [5, 6, true, [0, 0, 0, 0]],
    [6, 5, true, [0, 0, 0, 0]],
    [6, 6, false, [0, 0, 0, 0]],
  ] as const) {
    const holds = new RevisionHolds();
    const release = holds.hold(5, { waitsForClient, onExpired: () => release() });
    assert.deepEqual(
      expected.map(() => holds.tick(compacted, 2, () => needed)),
      expected,
    );
  }
});
