// Each membership change is logged once, and console lines are readable.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import type { LogFields } from "../../../src/base/ports.ts";
import { textLine } from "../../../src/base/system.ts";
import type { LinkInfo } from "../../../src/member/membership/memberInfo.ts";
import { MembershipLog } from "../../../src/server/host/membershipLog.ts";

test("added, promoted, updated and removed members are logged, but the initial list is not", () => {
  const lines: string[] = [];
  const update = (message: string, fields: LogFields = {}): void =>
    void lines.push([message, ...Object.values(fields).slice(1)].join(" "));
  const news = new MembershipLog({ debug() {}, info: update, warn: update, error: update }, 1n);

  const member = (id: number, { url = `http://${id}`, isLearner = false } = {}): LinkInfo => ({
    id: MemberId(BigInt(id)),
    name: `m${id}`,
    peerUrls: [url],
    isLearner,
    logId: 0,
    clientUrls: [],
  });
  const lists = [
    [member(1), member(2)],
    [member(1), member(2), member(3, { isLearner: true })],
    [member(1), member(2), member(3, { isLearner: true })],
    [member(1), member(2), member(3)],
    [member(1), member(2, { url: "http://other" }), member(3)],
    [member(1), member(3)],
  ];

  for (const list of lists) news.update(list);

  assert.deepEqual(lines, [
    "added member 3 http://3 true",
    "promoted member 3",
    "updated member 2 http://other",
    "removed member 2",
  ]);
});

test("a membership change is logged as a readable text line", () => {
  const time = new Date("2026-01-02T03:04:05.678Z");
  const fields = { leader: 0xabcn, why: "no such file", isWell: false, empty: "" };

  assert.equal(
    textLine({ time, level: "warn", caller: "m1", message: "slow", fields }),
    '03:04:05.678 WARN  m1  slow  leader=abc  why="no such file"  isWell=false  empty=\n',
  );
  assert.equal(
    textLine({ time, level: "error", caller: "m1", message: "x" }),
    "03:04:05.678 ERROR m1  x\n",
  );
});
