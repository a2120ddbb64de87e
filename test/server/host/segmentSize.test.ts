// The size of the log's segments follows that of its volume.
import assert from "node:assert/strict";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { findSegmentBytes } from "../../../src/server/host/segmentSize.ts";

const mib = 1 << 20;

test("the segments of a log stay short on a small volume", (t) => {
  for (const [volumeMib, segmentMib] of [
    [128, 4],
    [1_024, 16],
  ] as const) {
    const counts = { bsize: mib, frsize: mib, blocks: volumeMib, bavail: volumeMib };
    t.mock.method(fs, "statfsSync", () => counts, { times: 1 });
    assert.equal(findSegmentBytes(tmpdir()), segmentMib * mib);
  }
});
