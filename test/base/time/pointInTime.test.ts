// Points in time are parsed and formatted, and unclear ones are rejected.
import assert from "node:assert/strict";
import { test } from "node:test";
import { formatPointInTime, parsePointInTime } from "../../../src/base/time/pointInTime.ts";

process.env.TZ = "Europe/Berlin";
const nowMs = Date.parse("2026-12-26T23:30:00Z");

test("timestamps, local times and ages are parsed", () => {
  const rows: readonly [text: string, utc: string][] = [
    ["2026-12-26T09:41:00Z", "2026-12-26T09:41:00Z"],
    [" 2026-12-26t09:41:00.123999z\n", "2026-12-26T09:41:00.123Z"],
    ["2026-12-26 09:41:00-05:30", "2026-12-26T15:11:00Z"],
    ["2026-12-26 09:41:00,5 +0200", "2026-12-26T07:41:00.500Z"],
    ["2026-12-26 09:41 UTC", "2026-12-26T09:41:00Z"],
    ["2016-12-31T23:59:60Z", "2016-12-31T23:59:59.999Z"],
    ["2026-12-26 09:41", "2026-12-26T08:41:00Z"],
    ["2026-07-01T09:41:07", "2026-07-01T07:41:07Z"],
    ["2026-10-25 03:00", "2026-10-25T02:00:00Z"],
    ["0:10", "2026-12-26T23:10:00Z"],
    ["09:41Z", "2026-12-26T09:41:00Z"],
    ["1h30m", "2026-12-26T22:00:00Z"],
    ["-90s", "2026-12-26T23:28:30Z"],
    ["2d1h ago", "2026-12-24T22:30:00Z"],
    ["0s", "2026-12-26T23:30:00Z"],
  ];

  for (const [text, utc] of rows) {
    assert.equal(parsePointInTime(text, nowMs), Date.parse(utc), text);
  }
});

test("ambiguous, nonexistent and malformed times are rejected", () => {
  const rows: readonly [text: string, reason: RegExp][] = [
    ["2026-10-25 02:30", /ambiguous.* 2026-10-25T02:30:00\+02:00 or 2026-10-25T02:30:00\+01:00$/],
    ["2026-03-29 02:30", /does not exist/],
    ["2026-02-30 09:00", /not a valid date/],
    ["24:00", /not a valid date/],
    ["99999999999d", /before 1970/],
    ...["", "-", "0", "42", "+1h", "1y", "2026-12-26", "12/11/2026 09:41", "09:41 CST"].map(
      (text): [string, RegExp] => [text, /must be RFC 3339/],
    ),
  ];

  for (const [text, reason] of rows) {
    assert.throws(() => parsePointInTime(text, nowMs), reason, text);
  }
});

test("a formatted time includes its offset and parses to the same instant", () => {
  assert.equal(formatPointInTime(nowMs + 250), "2026-12-27T00:30:00+01:00");
  assert.equal(formatPointInTime(nowMs, { utc: true, exact: true }), "2026-12-26T23:30:00Z");
  assert.equal(parsePointInTime(formatPointInTime(nowMs + 250, { exact: true }), 0), nowMs + 250);
});
