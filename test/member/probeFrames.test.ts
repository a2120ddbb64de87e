// The wire format of link probes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeProbeFrame, encodeProbeFrame } from "../../src/member/leadership/probeFrames.ts";

test("a probe frame has a fixed layout", () => {
  const echo = {
    type: "echo",
    sequence: 258,
    large: true,
    urgent: false,
    slowDisk: true,
    arbiter: false,
    backlog: false,
    delayMs: 7,
  } as const;
  const bytes = Buffer.from("010601050201000007000000", "hex");
  assert.deepEqual(encodeProbeFrame(echo), bytes);
  assert.deepEqual(decodeProbeFrame(bytes), echo);
});

test("truncated frames and unknown types are rejected", () => {
  const bytes = encodeProbeFrame({ type: "probe" });
  for (let length = 0; length < bytes.length; length++)
    assert.equal(decodeProbeFrame(bytes.subarray(0, length)), undefined);
  bytes[2] = 255;
  assert.equal(decodeProbeFrame(bytes), undefined);
});
