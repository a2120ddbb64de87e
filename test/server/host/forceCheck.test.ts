// What the responses of the known members mean for --force-new-cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import { objectionTo } from "../../../src/server/host/forceCheck.ts";

const members = ["a", "b", "c", "learner"].map((name) => {
  return { name, peerUrls: [`http://${name}`], isLearner: name === "learner" };
});

const rows: readonly (readonly [
  string,
  Record<string, boolean | undefined>,
  RegExp | undefined,
])[] = [
  ["no member responds", {}, undefined],
  ["a minority responds", { b: false, learner: false }, undefined],
  ["one member has a leader", { b: true }, /quorum, and b may have newer/],
  ["a quorum is electing a leader", { b: false, c: false }, /quorum, and b, c may/],
  ["a quorum of an earlier release responds", { b: undefined, c: undefined }, /quorum, and b, c/],
  ["the member's own address responds", { a: false }, /original is running at http:\/\/a/],
];
for (const [name, leaders, reason] of rows) {
  test(`there is ${reason ? "an" : "no"} objection if ${name}`, () => {
    const responses = Object.entries(leaders).map(
      ([host, hasLeader]) => [`http://${host}`, { hasLeader, members }] as const,
    );
    const objection = objectionTo(new Map(responses), ["http://a"]);
    if (reason === undefined) assert.equal(objection, undefined);
    else assert.match(objection?.reason ?? "", reason);
  });
}
