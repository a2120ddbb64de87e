// The confidence interval of a ratio, and the decisions that follow from it, on seeded samples.
import assert from "node:assert/strict";
import { test } from "node:test";
import { concludeFromTrials } from "../../bench/failover/report.ts";
import type { BenchOptions } from "../../bench/options.ts";
import { comparisons } from "../../bench/pairs.ts";
import { pairedRatio, type Round, unpairedRatio } from "../../bench/ratio.ts";
import { answerLines, buildAnswer } from "../../bench/report/answer.ts";
import { failIfViolated } from "../../bench/report/output.ts";
import type { BenchResult } from "../../bench/result.ts";
import { canRunAtOnce, measureUntilDecided, roundsMax, roundsPerSet } from "../../bench/rounds.ts";
import { violations } from "../../bench/thresholds.ts";
import { alternating, markSimultaneous, planTurns } from "../../bench/turns.ts";
import { Prng } from "../../src/base/prng.ts";
import { resultOf } from "./support.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);

/** Draws factors whose logarithm is normally distributed. */
function noiseOf(random: Prng): (deviation: number) => number {
  const uniform = (): number => (random.integer(1e9) + 0.5) / 1e9;
  return (deviation) =>
    Math.exp(deviation * Math.sqrt(-2 * Math.log(uniform())) * Math.cos(2 * Math.PI * uniform()));
}

const runOf = (name: string, cpuUs: number, round: number): BenchResult =>
  resultOf({ name, round, server: { cpuUs, systemUs: 0, rssMiB: 1 } });

const toRounds = (ratios: readonly number[]) => ratios.map((ratio): Round => [ratio, 1]);

test("an interval includes the true ratio about 19 times in 20", () => {
  const noise = noiseOf(new Prng(seed));
  const sample = (length: number, value: number) =>
    Array.from({ length }, () => value * noise(0.1));
  const methods = {
    "2 and 2": () => unpairedRatio(sample(2, 2), sample(2, 1)),
    "3 and 3": () => unpairedRatio(sample(3, 2), sample(3, 1)),
    "9 and 20": () => unpairedRatio(sample(9, 2), sample(20, 1)),
    "6 pairs": () => pairedRatio(sample(6, 2).map((ratio) => toRounds([ratio]))),
    "24 pairs": () => pairedRatio(sample(24, 2).map((ratio) => toRounds([ratio]))),
    "4 sets": () => pairedRatio(sample(4, 2).map((ofSet) => toRounds(sample(4, ofSet)))),
  };

  for (const [name, method] of Object.entries(methods)) {
    const intervals = Array.from({ length: 2_000 }, () => method()?.interval ?? [0, 0]);
    const share =
      intervals.filter(([low, high]) => low <= 2 && high >= 2).length / intervals.length;
    assert.ok(share > 0.91 && share < 0.99, `${name}: ${share}, seed ${seed}`);
  }
});

test("two sets that agree by chance do not hide the scatter of their rounds", () => {
  const rounds = toRounds([0.75, 1.15, 0.9, 1.05]);
  assert.equal(pairedRatio([rounds, rounds.toReversed()]).isNoise, true);
});

interface Machine {
  readonly rounds: number;
  readonly setMs: number;
  /** Standard deviations of a run, and of the processes that serve a set. */
  readonly run: number;
  readonly processes: number;
}

/** The machine's speed drifts, and one run in 25 is disturbed. */
async function simulate(random: Prng, machine: Machine, slowdown: number) {
  const noise = noiseOf(random);
  const results: BenchResult[] = [];
  let nowMs = 0;
  let speed = 1;

  await measureUntilDecided(
    { rounds: machine.rounds, lossMax: 5, timeLimit: 180_000 },
    (result) => results.push(result),
    async (first, onResult) => {
      const sides = Object.entries({ a: slowdown, b: 1 }).map(([name, cost]) => ({
        name,
        cost: cost * noise(machine.processes),
      }));
      for (const [round, { name, cost }] of alternating(sides, machine.rounds)) {
        speed *= noise(0.015);
        const cpuUs = 50 * cost * speed * noise(machine.run) * (random.integer(25) === 0 ? 1.3 : 1);
        const run = runOf(name, cpuUs, first + round);
        onResult(machine.processes > 0 ? { ...run, set: first / machine.rounds } : run);
      }
      nowMs += machine.setMs;
    },
    () => nowMs,
  );

  assert.ok(nowMs <= 180_000);
  return { failure: violations(results, { lossMax: 5 }).join(), rounds: results.length / 2 };
}

const machines = {
  apply: { rounds: 2, setMs: 16_000, run: 0.06, processes: 0 },
  put: { rounds: 6, setMs: 40_000, run: 0.05, processes: 0.02 },
};

test("with repeated looks, an equal build rarely fails and a loss of 12% rarely passes", async () => {
  const random = new Prng(seed);
  for (const [name, machine] of Object.entries(machines)) {
    const failuresOf = async (slowdown: number): Promise<readonly string[]> => {
      const failures: string[] = [];
      for (let i = 0; i < 200; i++) {
        failures.push((await simulate(random, machine, slowdown)).failure);
      }
      return failures.filter(Boolean);
    };

    const equal = await failuresOf(1);
    const slower = await failuresOf(1.12);
    const atLimit = await failuresOf(1.05);
    const claimed = atLimit.filter((text) => !text.includes("inconclusive"));

    const counts = `${name}: ${equal.length}, ${slower.length} and ${claimed.length} of 200, seed ${seed}`;
    assert.ok(equal.length <= 10 && slower.length >= 180 && claimed.length <= 14, counts);
  }
});

test("rounds end early if the interval decides, and otherwise at a limit", async () => {
  const roundsOf = async (changes: Partial<Machine>, slowdown: number): Promise<number> =>
    (await simulate(new Prng(1), { ...machines.apply, ...changes }, slowdown)).rounds;
  assert.equal(await roundsOf({}, 4), 6);
  assert.equal(await roundsOf({ run: 1, setMs: 40_000 }, 1.05), 8);
  assert.equal(await roundsOf({ run: 1, setMs: 1 }, 1.05), roundsMax);
});

test("a set has three rounds if six would exceed the time limit", () => {
  const timeLimit = 180_000;
  const loadVariants = [{ clients: 1 }, { clients: 2 }];
  const roundsWith = (options: { duration?: number; loadVariants?: typeof loadVariants }): number =>
    roundsPerSet({ ...options, timeLimit });

  assert.equal(roundsWith({}), 6);
  assert.equal(roundsWith({ duration: 15_000 }), 6);
  assert.equal(roundsWith({ duration: 30_000 }), 3);
  assert.equal(roundsWith({ duration: 15_000, loadVariants }), 3);
});

test("only two builds run at once, and only if no limit or profile needs the whole machine", () => {
  const allows = (options: object) => canRunAtOnce({ peer: "commit", ...options } as BenchOptions);
  assert.ok(allows({}) && allows({ peer: "build=old", tls: true, loadVariants: [{}, {}] }));

  const others = [{ peer: "etcd" }, { minRate: 1 }, { p99: 1 }, { explain: true }, { cpuLimit: 1 }];
  assert.deepEqual([...others, { variants: [{}, {}] }, { client: "go" }].filter(allows), []);
  const rates = [{ rate: 100 }, { rate: 0, loadVariants: [{ rate: 0 }, { rate: 100 }] }];
  assert.deepEqual(rates.filter(allows), []);
  assert.ok(allows({ rate: 0, client: "node", goClient: "from the environment" }));

  const order = (options: Pick<BenchOptions, "isSimultaneous">): readonly string[] =>
    planTurns(["a", "b"], { rounds: 2, ...options }).map((turn) => turn.flat().join(""));
  assert.deepEqual(order({}), ["0a", "0b", "1b", "1a"]);
  assert.deepEqual(order({ isSimultaneous: true }), ["0a0b", "1b1a"]);
});

test("builds that ran at once are compared in pairs, and not with a build that ran alone", () => {
  const disturbed = { foreignCores: 64, warnings: ["64.00 cores were busy elsewhere", "another"] };
  const turns = [100, 170, 130].map((cost, round) =>
    markSimultaneous([{ ...runOf("a", 1.1 * cost, round), ...disturbed }, runOf("b", cost, round)]),
  );
  const [own = [], peer = []] = [0, 1].map((at) => turns.flatMap((turn) => turn[at] ?? []));

  assert.deepEqual(own[0]?.warnings, ["another"]);
  assert.match(violations(turns.flat(), { lossMax: 5 }).join(), /^put × 1: 10.0 % more CPU/);
  assert.match(answerLines(buildAnswer(turns.flat())).join(), /Both builds ran at once/);

  const [{ differences = [] } = {}] = comparisons(peer, [runOf("c", 100, 0)]);
  assert.deepEqual(differences, [{ name: "both builds at once", first: "true", second: "false" }]);
});

test("a failover is faster only beyond its interval, or the probes' resolution for one trial", () => {
  const trial = {
    fault: "kill",
    recoveryMs: null,
    finalLatencyMs: 1,
    observedMs: 8e3,
    lostWrites: 0,
  };
  const wins = (a: readonly number[], b: readonly number[]): boolean => {
    const trials = Object.entries({ a, b }).flatMap(([name, times]) =>
      times.map((outageMs) => ({ ...trial, name, outageMs })),
    );
    return concludeFromTrials(trials, ["a", "b"], []).join().includes("won in outage");
  };

  assert.ok(wins([40], [400]) && wins([100, 105, 110], [200, 210, 220]));
  assert.ok(!wins([45], [65]) && !wins([100, 200], [210, 400]));
});

test("an outage that has not ended can lose, but not win", () => {
  const trial = { fault: "hang", recoveryMs: null, finalLatencyMs: null, lostWrites: 0 };
  const conclusion = (outageMs: number | null, order: readonly string[]): string => {
    const trials = [
      { ...trial, name: "a", outageMs, observedMs: 4_000 },
      { ...trial, name: "b", outageMs: null, observedMs: 8_000 },
    ];
    return concludeFromTrials(trials, order, []).join();
  };

  assert.match(conclusion(2_000, ["a", "b"]), /won in outage/);
  assert.match(conclusion(2_000, ["b", "a"]), /lost in outage/);
  assert.doesNotMatch(conclusion(null, ["a", "b"]), /(won|lost) in/);
  assert.doesNotMatch(conclusion(null, ["b", "a"]), /(won|lost) in/);
});

test("an inconclusive pass is also reported with --json", (t) => {
  const { mock } = t.mock.method(console, "error", () => {});
  failIfViolated([runOf("a", 100, 0), runOf("b", 100, 0)], { lossMax: 5, json: true });
  assert.match(mock.calls[0]?.arguments[0], /^PASS: put × 1: inconclusive after 1 round/);
});

test("the table, the verdict and the exit code follow from one interval", () => {
  const outcomeOf = (...costs: readonly number[]): string => {
    const results = costs.flatMap((cost, round) => [
      runOf("a", cost, round),
      runOf("b", 100, round),
    ]);
    const lines = [
      ...answerLines(buildAnswer(results, { lossMax: 1 })),
      ...violations(results, { lossMax: 1 }).map((text) => `FAIL: ${text}`),
    ];
    return lines.join(" ").replace(/ +/g, " ");
  };

  assert.match(
    outcomeOf(102.9, 103, 103.1),
    /1.03× \(1.03-1.03\) memory.*lost in CPU time \(1.03×: 103 µs against 100 µs\).*FAIL: put × 1: 3.0 % more CPU than b \(2.8 to 3.2 %\): 103 µs for a against 100 µs$/,
  );
  assert.match(
    outcomeOf(90, 106, 107),
    /within noise memory.*no clear difference.*FAIL: put × 1: inconclusive after 3 rounds: 6.0 % more/,
  );
  assert.match(
    outcomeOf(90, 99, 107),
    /PASS: put × 1: inconclusive after 3 rounds: 1.0 % less CPU than b \([^)]*\): 99.0 µs for a against 100 µs$/,
  );
  assert.doesNotMatch(outcomeOf(100, 100.1, 99.9), /FAIL|inconclusive/);
  assert.match(outcomeOf(150), /FAIL: put × 1: inconclusive after 1 round/);
});

test("rounds that took turns are compared in pairs, unlike those of two commands", () => {
  const side = (name: string, factor: number, date: string) =>
    [100, 130, 170, 90, 150].map((cost, round) => {
      const run = runOf(name, cost * factor, round);
      return { ...run, machine: { ...run.machine, date } };
    });

  assert.equal(comparisons(side("a", 1.1, "1"), side("b", 1, "1"))[0]?.cpu?.isNoise, false);
  assert.equal(comparisons(side("a", 1.1, "1"), side("b", 1, "2"))[0]?.cpu?.isNoise, true);
});

test("--loss-max does not pass without a CPU time of both sides", () => {
  const unknown = [resultOf({ server: undefined }), resultOf({ name: "b" })];
  assert.match(violations(unknown, { lossMax: 5 }).join(), /unknown/);
  assert.match(violations([resultOf()], { lossMax: 5 }).join(), /nothing to compare/);
});
