// The table of open streams behaves like a Map, whichever streams outlast the others.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpenStreams, recentStreamsMax } from "../../../src/protocol/http2/openStreams.ts";

interface Stream {
  readonly id: number;
}

/** Opens a stream after skipping some IDs, and then closes an earlier ID, which may not be open. */
const step = fc.record({
  skipped: fc.constantFrom(0, 1, recentStreamsMax - 1, recentStreamsMax),
  closed: fc.option(fc.nat()),
});

test("open streams are found by ID, counted, and listed from the oldest on", async () => {
  await fc.assert(
    fc.property(fc.array(step, { size: "medium" }), (steps) => {
      const streams = new OpenStreams<Stream>();
      const expected = new Map<number, Stream>();
      const ids: number[] = [];

      for (const { skipped, closed } of steps) {
        const stream = { id: (ids.at(-1) ?? -1) + 2 * (skipped + 1) };
        ids.push(stream.id);
        streams.add(stream);
        expected.set(stream.id, stream);

        const closedId = closed === null ? 0 : (ids[closed % ids.length] ?? 0);
        streams.delete(closedId);
        expected.delete(closedId);
      }

      assert.equal(streams.size, expected.size);
      assert.deepEqual([...streams.values()], [...expected.values()]);
      for (const id of ids) assert.equal(streams.get(id), expected.get(id));
    }),
  );
});
