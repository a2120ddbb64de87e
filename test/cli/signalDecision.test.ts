// What a signal for lock means for its job.
import assert from "node:assert/strict";
import { constants } from "node:os";
import { test } from "node:test";
import { decideSignal, type SignalFacts } from "../../src/cli/io/signalDecision.ts";

const inGroup = { groupId: 10, ignoredSignals: 0 };
const outsideGroup = { groupId: 20, ignoredSignals: 0 };
const ignoring = (signal: NodeJS.Signals) => ({
  ...inGroup,
  ignoredSignals: 1 << (constants.signals[signal] - 1),
});

const usual: SignalFacts = {
  signal: "SIGTERM",
  recipients: "self",
  isRepeated: false,
  ignoresHangup: false,
  ownGroupId: inGroup.groupId,
  child: inGroup,
};

const actions: readonly (readonly [string, Partial<SignalFacts>, string])[] = [
  ["a signal for lock alone", {}, "passOn"],
  ["a signal for the group", { recipients: "group" }, "wait"],
  [
    "a signal for a group that the job has left",
    { recipients: "group", child: outsideGroup },
    "passOn",
  ],
  ["a signal for all processes", { recipients: "all", child: outsideGroup }, "wait"],
  ["a second signal for lock alone", { isRepeated: true }, "ignore"],
  [
    "a second signal for a group that the job has left",
    { isRepeated: true, recipients: "group", child: outsideGroup },
    "wait",
  ],
  ["a signal that the job ignores", { child: ignoring("SIGTERM") }, "ignore"],
  [
    "a signal for the group that the job ignores",
    { recipients: "group", child: ignoring("SIGTERM") },
    "ignore",
  ],
  ["a signal for a job that ignores another one", { child: ignoring("SIGINT") }, "passOn"],
  ["a hangup", { signal: "SIGHUP" }, "passOn"],
  ["a hangup that lock ignores", { signal: "SIGHUP", ignoresHangup: true }, "ignore"],
  [
    "a hangup for the group that only lock ignores",
    { signal: "SIGHUP", ignoresHangup: true, recipients: "group" },
    "wait",
  ],
  ["SIGTERM while lock ignores hangups", { ignoresHangup: true }, "passOn"],
  [
    "a signal for lock alone, without a list of processes",
    { ownGroupId: undefined, child: undefined },
    "passOn",
  ],
  [
    "a signal for the group, without a list of processes",
    { recipients: "group", ownGroupId: undefined, child: undefined },
    "wait",
  ],
];

for (const [situation, facts, action] of actions) {
  test(`${situation}: ${action}`, () => {
    assert.equal(decideSignal({ ...usual, ...facts }).action, action);
  });
}

test("a process has received a signal that was sent to it, unless it ignores that", () => {
  const targets = [inGroup, outsideGroup, ignoring("SIGTERM")];
  const listReceived = (recipients: SignalFacts["recipients"]): readonly boolean[] =>
    targets.map(decideSignal({ ...usual, recipients }).hasReceived);

  assert.deepEqual(listReceived("self"), [false, false, false]);
  assert.deepEqual(listReceived("group"), [true, false, false]);
  assert.deepEqual(listReceived("all"), [true, true, false]);
});
