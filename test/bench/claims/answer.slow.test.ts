// Every number and claim of an answer is recomputed from generated results. A sentence or a heading
// for which there is no check fails the test.
import assert from "node:assert/strict";
import { test } from "node:test";
import { answerLines, buildAnswer } from "../../../bench/report/answer.ts";
import { Prng } from "../../../src/base/prng.ts";
import { scaled } from "../../support/scale.ts";
import { type Experiment, generateExperiment } from "./experiment.ts";
import { sentenceChecks } from "./sentences.ts";
import { checkTable } from "./tables.ts";
import { parse } from "./truth.ts";
import { checkVerdict, inlineLosses, type Sides } from "./verdict.ts";

const firstSeed = Number(process.env.QUORLET_SEED ?? 1);

test("every number and claim of an answer follows from the raw results", (t) => {
  t.diagnostic(`QUORLET_SEED=${firstSeed}`);
  const unused = new Set(Object.keys(sentenceChecks));

  for (let seed = firstSeed; seed < firstSeed + scaled(100); seed++) {
    const experiment = generateExperiment(new Prng(seed));
    const answer = buildAnswer(experiment.results);
    const lines = answerLines(answer);

    try {
      assert.equal(answer.tables.length, 1);
      for (const table of answer.tables) checkTable(experiment, table);
      for (const pattern of checkText(experiment, answer.sentences.map(inlineLosses).join(" "))) {
        unused.delete(pattern);
      }
      checkWarnings(experiment, answer.warnings);
      assert.ok(lines.every(({ length }) => length <= 80));
    } catch (cause) {
      throw new Error(`QUORLET_SEED=${seed}: ${cause}\n${lines.join("\n")}`, { cause });
    }
  }

  // Other seeds may miss a rare sentence.
  if (firstSeed === 1) assert.deepEqual([...unused], [], "every kind of sentence has occurred");
});

/** @returns the patterns of the sentences before the verdict. */
function checkText(experiment: Experiment, text: string): readonly string[] {
  const [overview, verdict] = parse(text, /^(.*?) ?(?:Verdict: )?((?:Against|No figure) .+)?$/);
  const sides = findSides(experiment);
  assert.equal(verdict !== undefined, sides !== undefined);
  if (sides && verdict) checkVerdict(experiment, sides, verdict);

  const sentences = overview ? overview.split(/(?<=\.) /) : [];
  return sentences.map((sentence) => checkSentence(experiment, sentence));
}

function checkSentence(experiment: Experiment, sentence: string): string {
  const [scope, clause = ""] = parse(
    sentence,
    /^(?:With (.+?), (?=the |more |requests |too ))?(.+)\.$/,
  );

  for (const [pattern, check] of Object.entries(sentenceChecks)) {
    const match = new RegExp(`^${pattern}$`, "i").exec(clause);
    if (match === null) continue;

    check({ experiment, scope }, ...match.slice(1));
    return pattern;
  }
  assert.fail(`cannot check "${sentence}"`);
}

/** A verdict compares the points with their peers, or else two transports with each other. */
function findSides({ lists, own, peers }: Experiment): Sides | undefined {
  if (peers.length > 0) {
    const pairs = own.map((point, at) => [point, peers[at] ?? point] as const);
    return { first: "quorlet", second: "etcd", pairs };
  }

  const [before, after, ...others] = own;
  if (lists[0] !== "transport" || !before || !after || others.length > 0) return undefined;
  return {
    first: `${after.runs[0]?.name}`,
    second: `${before.runs[0]?.name}`,
    pairs: [[after, before]],
  };
}

function checkWarnings({ results }: Experiment, warnings: readonly string[]): void {
  const failed = results.filter(({ errors }) => errors.timeout);
  const warned = results.filter((run) => run.warnings.length > 0).length;
  const expected: string[] = [];

  const [first] = failed;
  if (first !== undefined) {
    const count = first.errors.timeout;
    const round = results.some((run) => run.round > 0) ? `, run ${first.round + 1}` : "";
    const more = failed.length > 1 ? `, and ${failed.length - 1} more` : "";
    const run = `${first.name}: ${first.row}${round}${more}`;
    expected.push(`FAILED: ${count} operations failed: ${count} × timeout (${run})`);
  }
  if (warned > 0) {
    const scope = warned < results.length ? ` (${warned} run${warned > 1 ? "s" : ""})` : "";
    expected.push(`Warning: the run was short${scope}`);
  }

  assert.deepEqual(warnings, expected);
}
