// Compares doctor's statements with generated true states, of which a random part is hidden.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Diagnosis, diagnose } from "../../../src/admin/doctor/diagnosis.ts";
import { Inquiry } from "../../../src/admin/doctor/inquiry.ts";
import { type SurveyedCluster, survey } from "../../../src/admin/doctor/survey.ts";
import { Prng } from "../../../src/base/prng.ts";
import { reportLines } from "../../../src/cli/doctor/report.ts";
import { diagnoseSeveral } from "../../../src/cli/doctor/severalClustersReport.ts";
import { scaled } from "../../support/scale.ts";
import { type IsHidden, TrueCluster, type TrueMember } from "./trueCluster.ts";

const firstSeed = Number(process.env.QUORLET_SEED ?? 1);

interface Trial {
  readonly truth: TrueCluster;
  readonly responding: readonly TrueMember[];
  readonly diagnosis: Diagnosis;
  /** The printed report, in one line. */
  readonly text: string;
  /** What is printed about this cluster if the endpoints lead to several, in one line. */
  readonly textAmongSeveral: string;
}

function describeAmongSeveral(clusters: readonly SurveyedCluster[], inquiry: Inquiry): string {
  const { report } = diagnoseSeveral(clusters, inquiry);
  return [...(report.simple?.() ?? assert.fail("no text"))].join(" ").replace(/\s+/g, " ");
}

/** @param hiddenOdds one in this many sources is hidden, or none if it is 0. */
async function forEachTrial(hiddenOdds: number, check: (trial: Trial) => void): Promise<void> {
  for (let seed = firstSeed; seed < firstSeed + scaled(300); seed++) {
    const random = new Prng(seed);
    const truth = new TrueCluster(random);
    const drawn = new Map<string, boolean>();
    const isHidden: IsHidden = ({ name }, source) => {
      if (!drawn.has(name + source)) drawn.set(name + source, random.oneIn(hiddenOdds));
      return drawn.get(name + source) === true;
    };
    const responding = truth.responding(isHidden);
    if (responding.length === 0) continue;

    const inquiry = new Inquiry(truth.connect(isHidden), 60_000);
    const clusters = await survey(inquiry);
    const diagnosis = diagnose(clusters[0]?.members ?? []);
    const textAmongSeveral = describeAmongSeveral(clusters, inquiry);
    const report = reportLines(diagnosis, [], inquiry.skipped).join("\n");

    try {
      check({ truth, responding, diagnosis, text: report.replace(/\s+/g, " "), textAmongSeveral });
    } catch (cause) {
      const state = JSON.stringify({ ...truth, blocked: [...truth.blocked] });
      throw new Error(`QUORLET_SEED=${seed}: ${cause}\n${state}\n${report}`, { cause });
    }
  }
}

type Claim = readonly [pattern: RegExp, holds: (trial: Trial, ...parts: string[]) => boolean];

const namesOf = (members: readonly TrueMember[]): string =>
  members.map(({ name }) => name).join(", ");

/** Each problem must match one of these. A pattern sees the problem followed by its remedy. */
const problemClaims: readonly Claim[] = [
  [
    /^There is no quorum: (at most )?(\d) of (\d) voters/,
    ({ truth }, atMost, count, total) => {
      const excess = Number(count) - truth.available.length;
      const isCountTrue = atMost ? excess >= 0 : excess === 0;
      return !truth.acceptsWrites && isCountTrue && Number(total) === truth.voters.length;
    },
  ],
  [
    /^The members that responded \((.*?)\) have no quorum\. It is unknown whether the others/,
    ({ truth, responding }, names) =>
      names === namesOf(responding) &&
      !(truth.acceptsWrites && responding.some((one) => truth.hasLeader(one))),
  ],
  [
    /^(m\d) is unreachable: .* Its peers still reach it/,
    ({ truth, responding }, name) =>
      responding.some((peer) => truth.link(peer, truth.named(name)) !== "down"),
  ],
  [
    /^(m\d) is unreachable: .* The leader does not reach it either.* If it is permanently lost/,
    ({ truth }, name) => !truth.hasLeader(truth.named(name)) && truth.acceptsWrites,
  ],
  [
    /^(m\d) is unreachable: .* It is unknown whether it is running(?!.*replace)/,
    ({ truth, responding }, name) => !responding.includes(truth.named(name)),
  ],
  [
    /^(m\d) reports: etcdserver: no leader/,
    ({ truth }, name) => !truth.hasLeader(truth.named(name)),
  ],
  [/^(m\d) has a full disk/, ({ truth }, name) => truth.named(name).disk === "disk full"],
  [
    /^(m\d) has a disk that does not complete writes.*?(replace the member|Keep the disk)/,
    ({ truth }, name, advice) =>
      truth.named(name).disk === "disk stalled" &&
      (advice === "Keep the disk" || truth.acceptsWrites),
  ],
  [
    /^(m\d) is connected to the leader, but does not accept/,
    ({ truth }, name) => truth.hasLeader(truth.named(name)) && truth.named(name).disk !== "ok",
  ],
  [
    /^The link between (m\d) and (m\d) is (\w+)/,
    ({ truth }, a, b, state) => truth.link(truth.named(a), truth.named(b)) === state,
  ],
  [
    /^(m\d) has a clock skew of at least (\d+) ms, compared with (m\d)/,
    ({ truth }, a, ms, b) =>
      Math.abs(truth.named(a).clockAheadMs - truth.named(b).clockAheadMs) >= Number(ms),
  ],
  [
    /^(m\d) is at least (\d+) entries behind/,
    ({ truth }, name, count) => truth.named(name).lag >= Number(count),
  ],
  [
    /^(m\d) uses (\d+)% of its quota/,
    ({ truth }, name, percent) => truth.named(name).quotaPercent === Number(percent),
  ],
];

function checkSummary({ truth, diagnosis, text, textAmongSeveral }: Trial): void {
  const falseClaim = truth.acceptsWrites ? /It has no quorum/ : /It has a quorum/;
  assert.doesNotMatch(textAmongSeveral, falseClaim);

  if (diagnosis.hasQuorum !== "unknown") {
    assert.equal(diagnosis.hasQuorum === "yes", truth.acceptsWrites, "whether there is a quorum");
  }
  if (text.includes("The cluster has a leader")) assert.ok(truth.leader, "the leader");

  const [, count] = /can survive (\d) more/.exec(text) ?? [];
  if (count === undefined) return;
  assert.ok(truth.acceptsWrites, "the cluster works");
  assert.ok(count === "0" || truth.survives(Number(count)), "the tolerated failures");

  // The number is a lower bound if some links are relayed.
  if (truth.blocked.size === 0 && !text.includes("Whether it can survive more is unknown")) {
    assert.ok(!truth.survives(Number(count) + 1), "one more failure is fatal");
  }
}

test(`every statement holds in the true state, from seed ${firstSeed}`, async () => {
  const unseen = new Set(problemClaims);

  await forEachTrial(3, (trial) => {
    checkSummary(trial);
    for (const { problem, remedy } of trial.diagnosis.problems) {
      const statement = `${problem} ${remedy}`;
      const claim = problemClaims.find(([pattern]) => pattern.test(statement));
      assert.ok(claim, `this test cannot check: ${statement}`);

      const [pattern, holds] = claim;
      assert.ok(holds(trial, ...(pattern.exec(statement)?.slice(1) ?? [])), `false: ${statement}`);
      unseen.delete(claim);
    }
  });

  assert.deepEqual([...unseen], [], "the claims that no trial has produced");
});

test(`a recovery is named only if no responding member has a leader, from seed ${firstSeed}`, () =>
  forEachTrial(3, ({ truth, responding, text }) => {
    const hasSilentVoter = truth.voters.some((voter) => !responding.includes(voter));

    if (responding.some((one) => truth.hasLeader(one)) || !hasSilentVoter) {
      assert.doesNotMatch(text, /recovery guide|force|restore|majority cannot/i);
    } else {
      assert.match(text, /responded \(.*\) have no quorum.*check that the others are lost/);
      assert.match(text, /"The majority" in the recovery guide/);
    }
  }));

test(`a member with a client URL that does not respond is a problem, from seed ${firstSeed}`, () =>
  forEachTrial(3, ({ truth, responding, text }) => {
    for (const member of truth.members.filter(({ isArbiter }) => !isArbiter)) {
      const isReported = text.includes(`Problem: ${member.name} is unreachable`);
      assert.equal(isReported, !responding.includes(member), member.name);
    }
  }));

function* plantedProblems({ truth, responding }: Trial): Generator<string> {
  if (!truth.acceptsWrites) yield "no quorum";
  if (new Set(responding.map((one) => one.clockAheadMs)).size > 1) yield "clock skew";

  for (const member of truth.members) {
    const { name, disk } = member;
    if (!member.isRunning) yield `${name} is unreachable`;
    if (member.isArbiter && disk !== "ok" && truth.hasLeader(member)) {
      yield `${name} is connected to the leader, but does not accept`;
    }
    if (!responding.includes(member)) continue;

    if (!truth.hasLeader(member)) yield `${name} reports: etcdserver: no leader`;
    if (disk === "disk full") yield `${name} has a full disk`;
    // Without a leader, the readiness check reports only that.
    if (disk === "disk stalled" && truth.hasLeader(member)) {
      yield `${name} has a disk that does not`;
    }
    if (member.quotaPercent > 80) yield `${name} uses 95% of its quota`;
    if (member.lag > 0) yield `${name} is at least 9000 entries behind`;

    for (const peer of responding.filter(({ id }) => id > member.id)) {
      const state = truth.link(member, peer);
      if (state !== "direct") yield `between ${name} and ${peer.name} is ${state}`;
    }
  }
}

test(`with nothing hidden, every planted problem is found, from seed ${firstSeed}`, () =>
  forEachTrial(0, (trial) => {
    const { truth, responding, diagnosis, text } = trial;

    checkSummary(trial);
    for (const problem of plantedProblems(trial)) assert.ok(text.includes(problem), problem);
    if (responding.length === truth.members.length) assert.doesNotMatch(text, /unknown/);
    if (responding.some((one) => one === truth.leader)) {
      assert.notEqual(diagnosis.hasQuorum, "unknown");
    }
  }));
