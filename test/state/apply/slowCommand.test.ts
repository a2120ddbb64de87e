// Log fields of slow commands. The common cases are in test/member/turn/slowRequests.test.ts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Revision } from "../../../src/base/brand.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import type { RangeOutcome } from "../../../src/state/apply/outcome.ts";
import { formatSlowResponse } from "../../../src/state/apply/slowCommand.ts";

test("the logged size of a very large response is the size of its rows", () => {
  const row = new Uint8Array(1_000_000);
  const revision = Revision(2);
  const reported: RangeOutcome = {
    kind: "range",
    revision,
    rows: [row, row],
    more: false,
    count: 2,
  };
  const outcome = {
    kind: "txn",
    revision,
    succeeded: true,
    results: [reported, reported],
  } as const;
  const slow = { kind: CommandKind.txn, body: new Uint8Array(0), tookMs: 200, outcome };

  assert.equal(formatSlowResponse(slow), "size:4000000");
});
