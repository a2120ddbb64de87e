// What the responses of the known members mean for --force-new-cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import { objectionTo } from "../../../src/server/host/forceCheck.ts";

const members = ["a", "b", "c", "learner"].map((name) => {
  return { name, peerUrls: [`http://${name}`], isLearner: name === "learner" };
});

interface Row {
  readonly name: string;
  /** For each member that responds, whether it has a leader. */
  readonly leaders: Record<string, boolean | undefined>;
  readonly reason?: RegExp;
}

const rows: readonly Row[] = [
  { name: "no member responds", leaders: {} },
  { name: "a minority responds", leaders: { b: false, learner: false } },
  { name: "one member has a leader", leaders: { b: true }, reason: /quorum, and b may have newer/ },
  {
    name: "a quorum is electing a leader",
    leaders: { b: false, c: false },
    reason: /quorum, and b, c may/,
  },
  {
    name: "a quorum of an earlier release responds",
    leaders: { b: undefined, c: undefined },
    reason: /quorum, and b, c/,
  },
  {
    name: "the member's own address responds",
    leaders: { a: false },
    reason: /original is running at http:\/\/a/,
  },
];

for (const { name, leaders, reason } of rows) {
  test(`there is ${reason ? "an" : "no"} objection if ${name}`, () => {
    const responses = Object.entries(leaders).map(
      ([host, hasLeader]) => [`http://${host}`, { hasLeader, members }] as const,
    );

    const objection = objectionTo(new Map(responses), ["http://a"]);

    if (reason === undefined) assert.equal(objection, undefined);
    else assert.match(objection?.reason ?? "", reason);
  });
}
