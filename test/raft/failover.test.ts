// The order of the first election after a leader is lost, and the limits of evidence that it exited.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import type { RaftConfig } from "../../src/raft/config.ts";
import { Stage } from "./stage.ts";

const id = (n: number): MemberId => MemberId(BigInt(n));

/** Member 1 leads in term 1. */
function cluster(count: number, config: Partial<RaftConfig> = {}): Stage {
  const stage = new Stage({ preVote: true, checkQuorum: true, electionTicksMin: 10, ...config });
  const voters = Array.from({ length: count }, (_, i) => id(i + 1));
  for (const voter of voters) stage.add(voter, { voters });
  stage.elect(id(1));
  return stage;
}

function reportExit(stage: Stage, ...observers: readonly number[]): void {
  for (const n of observers) {
    stage.act(id(n), ({ node }) => node.reportExited(id(1)));
    stage.settle();
  }
}

function run(stage: Stage, ticks: number): void {
  for (let i = 0; i < ticks; i++) {
    stage.tick(stage.ids, 1);
    stage.settle();
  }
}

/** As seen by member 3. */
function leaderAndTerm(stage: Stage): readonly number[] {
  const { leader, term } = stage.member(id(3)).node;
  return [Number(leader), term];
}

test("a leader that has exited is replaced without a tick, whichever voter notices first", () => {
  for (const order of [
    [2, 3],
    [3, 2],
  ]) {
    const stage = cluster(3);
    stage.cut([id(1)]);
    reportExit(stage, ...order);
    assert.deepEqual(leaderAndTerm(stage), [2, 2]);
  }
});

test("the second voter campaigns after one tick if the first has an older log", () => {
  const stage = cluster(3);
  stage.cut([id(2)]);
  stage.propose(id(1), "a");
  stage.settle();
  stage.heal();
  stage.cut([id(1)]);
  reportExit(stage, 2, 3);
  run(stage, 1);
  assert.deepEqual(leaderAndTerm(stage), [3, 2]);
});

test("the second voter campaigns after two ticks if the first is down", () => {
  const stage = cluster(5);
  stage.cut([id(1), id(2)]);
  reportExit(stage, 3, 4, 5);
  run(stage, 2);
  assert.deepEqual(leaderAndTerm(stage), [3, 2]);
});

test("simultaneous pre-candidates do not split the vote", () => {
  const stage = cluster(3);
  stage.cut([id(1)]);
  reportExit(stage, 3);
  stage.tick([id(3)], 2);
  reportExit(stage, 2);
  assert.deepEqual(leaderAndTerm(stage), [2, 2]);
});

test("a silent leader is replaced after exactly one election timeout", () => {
  const stage = cluster(3);
  stage.cut([id(1)]);
  run(stage, 9);
  assert.deepEqual(leaderAndTerm(stage), [1, 1]);
  run(stage, 1);
  assert.deepEqual(leaderAndTerm(stage), [2, 2]);
});

test("false evidence at a minority does not depose the leader, and does not accumulate", () => {
  const stage = cluster(5);
  for (const observers of [
    [4, 5],
    [2, 3],
    [4, 5],
  ]) {
    reportExit(stage, ...observers);
    run(stage, 1);
  }
  run(stage, 30);
  assert.deepEqual(leaderAndTerm(stage), [1, 1]);
});

test("evidence is ignored with lease reads and without pre-vote", () => {
  for (const config of [{ readMode: "lease" }, { preVote: false }] as const) {
    const stage = cluster(3, config);
    stage.cut([id(1)]);
    reportExit(stage, 2, 3);
    run(stage, 9);
    assert.deepEqual(leaderAndTerm(stage), [1, 1]);
  }
});
