// The admission of writes and the alarm NOSPACE, at the real sizes and without a cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import { spaceRules } from "../../../src/member/space/spaceRules.ts";
import {
  type AlarmChange,
  type AlarmFacts,
  judgeWrite,
  mustWaitForSpace,
  planAlarm,
  type QuotaFacts,
} from "../../../src/member/space/writePolicy.ts";
import { buildQuota, mib } from "./situations.ts";

const noQuota = buildQuota(500, Infinity);
const manual = (used: number): QuotaFacts => ({ ...buildQuota(used, 100), isManual: true });
const ampleIndex = { isFull: false, stopsWrites: false, wasNearlyFull: false };
const calm: AlarmFacts = { quota: noQuota, index: ampleIndex, isRaised: false, isInherited: false };

test("a write is judged by the quota and the disks", () => {
  const rows: readonly [QuotaFacts, write: number, string, string][] = [
    [noQuota, 100, "admit", "there is no quota"],
    [buildQuota(98, 100), 1, "admit", "it fits"],
    [buildQuota(99, 100), 1, "alarm", "it would reach the quota"],
    [buildQuota(110, 100, 20), 1, "admit", "a defragmentation will free the space"],
    [buildQuota(89, 100), 20, "reject", "only this write is too large"],
    [manual(0), 100, "alarm", "etcd raises it even then"],
  ];
  for (const [quota, write, want, reason] of rows) {
    assert.equal(judgeWrite({ quota, isDiskShort: false }, write * mib), want, reason);
    assert.equal(judgeWrite({ quota, isDiskShort: true }, write * mib), "reject", reason);
  }
});

test("writes wait while those in progress may reach a limit", () => {
  const rows: readonly [QuotaFacts, diskLeft: number, inProgress: number, boolean, string][] = [
    [buildQuota(90, 100), Infinity, 9, false, "they fit the quota"],
    [buildQuota(90, 100), Infinity, 10, true, "they may not"],
    [buildQuota(100, 100), Infinity, 10, false, "a full quota rejects them instead"],
    [noQuota, 40, 10, false, "they fit the disk four times"],
    [noQuota, 39, 10, true, "they do not"],
    [noQuota, 0, 0.25, false, "a little may always be in progress"],
  ];
  for (const [quota, diskLeft, inProgress, want, reason] of rows) {
    const facts = { quota, diskLeftBytes: diskLeft * mib };
    assert.equal(mustWaitForSpace(spaceRules, facts, inProgress * mib), want, reason);
  }
});

test("the alarm follows the quota and the index", () => {
  const fullIndex = { isFull: true, stopsWrites: false, wasNearlyFull: true };
  const raised = { isRaised: true };
  const rows: readonly [Partial<AlarmFacts>, AlarmChange | undefined, string][] = [
    [{ quota: buildQuota(99, 100) }, undefined, "there is space"],
    [{ quota: buildQuota(100, 100) }, "raiseForQuota", "there is none"],
    [{ index: fullIndex }, undefined, "the other voters have memory"],
    [{ index: { ...fullIndex, stopsWrites: true } }, "raiseForIndex", "too few have"],
    [{ ...raised, quota: buildQuota(90, 100) }, undefined, "a tenth must be free"],
    [{ ...raised, quota: buildQuota(89, 100) }, "clear", "it is"],
    [{ ...raised, quota: manual(0) }, undefined, "an operator clears it"],
    [{ ...raised, quota: buildQuota(0, 100), index: fullIndex }, undefined, "the index is full"],
    [{ ...raised, index: { ...fullIndex, isFull: false } }, "clear", "it has recovered"],
    [raised, undefined, "an operator has raised it"],
    [{ ...raised, isInherited: true }, "clear", "its quota was removed"],
  ];
  for (const [facts, want, reason] of rows) {
    assert.equal(planAlarm({ ...calm, ...facts }), want, reason);
  }
});

test("an alarm is never cleared while its cause would raise it again", () => {
  for (let used = 0; used <= 220; used++) {
    for (const credit of [0, 5, 100]) {
      const quota = buildQuota(used, 100, credit);
      if (planAlarm({ ...calm, quota, isRaised: true }) !== "clear") continue;

      assert.equal(planAlarm({ ...calm, quota }), undefined);
      assert.notEqual(judgeWrite({ quota, isDiskShort: false }, 200 * mib), "alarm");
    }
  }
});
