// A leader's knowledge of the shortest round trip follows the links when they become slower.
import assert from "node:assert/strict";
import { test } from "node:test";
import { KnownDistance } from "../../src/member/leadership/knownDistance.ts";

const electionTicks = 10;

test("a short round trip is forgotten when the reports expire", () => {
  const distance = new KnownDistance(electionTicks);
  distance.onReport(2);
  distance.onCommit({ startMs: 0, commitMs: 85, diskMs: 1, isFromAppend: true, fastPeers: [] });
  assert.equal(distance.roundTripMs, 2);

  for (let tick = 0; tick < 60 * electionTicks; tick++) distance.tick();
  distance.onReport(80);

  assert.equal(distance.roundTripMs, 80);
});
