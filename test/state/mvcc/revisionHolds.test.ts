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
  for (const { compacted, needed, waitsForClient, expiredPerTick } of [
    { compacted: 6, needed: 6, waitsForClient: true, expiredPerTick: [0, 0, 1, 0] },
    { compacted: 5, needed: 6, waitsForClient: true, expiredPerTick: [0, 0, 0, 0] },
    { compacted: 6, needed: 5, waitsForClient: true, expiredPerTick: [0, 0, 0, 0] },
    { compacted: 6, needed: 6, waitsForClient: false, expiredPerTick: [0, 0, 0, 0] },
  ]) {
    const holds = new RevisionHolds();
    const release = holds.hold(5, { waitsForClient, onExpired: () => release() });

    assert.deepEqual(
      expiredPerTick.map(() => holds.tick(compacted, 2, () => needed)),
      expiredPerTick,
    );
  }
});
