// The queue of rows that wait for a fetch.
import assert from "node:assert/strict";
import { test } from "node:test";
import { portionsMax, RowFetches } from "../../../src/member/reads/rowFetches.ts";
import { revisionKeyBytes } from "../../../src/state/mvcc/revision.ts";

test("in a full queue, a request gets only its first rows fetched, and still ends", () => {
  const pending: (() => void)[] = [];
  let wantedRows = 16 * portionsMax;
  let fetchedRows = 0;
  let ended = 0;
  const fetches = new RowFetches(() => ({
    hasWanted: false,
    takeWanted: () => ({ keys: new Uint8Array(wantedRows * revisionKeyBytes), runs: [] }),
    fetch: (keys, done) => {
      fetchedRows += keys.length / revisionKeyBytes;
      pending.push(done);
    },
  }));

  assert.ok(fetches.begin({}, () => ended++));
  wantedRows = 512;
  for (let i = 0; i < 100; i++) assert.ok(fetches.begin({}, () => ended++));
  for (let done = pending.pop(); done !== undefined; done = pending.pop()) done();

  assert.equal(ended, 101);
  assert.ok(fetchedRows <= 8 * (portionsMax + 110), `${fetchedRows} rows`);
});
