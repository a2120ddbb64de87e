// Compares what the clients of two versions have experienced in the same seeds.
import type { Figures, Sample } from "./meter.ts";
import type { SeedResult } from "./runSeed.ts";
import { describeEpisode, type Scenario } from "./scenario.ts";

type Measure = keyof Figures;

/** A smaller difference between two means is ignored. */
const differencesMin: Readonly<Figures> = { outageMs: 100, failedCalls: 0.2, dials: 0.3 };
export const measures = Object.keys(differencesMin) as Measure[];
const relativeDifferenceMin = 0.1;
/** Hundreds of kinds are compared, so a lower bound would report differences that are chance. */
const standardErrorsMin = 3.5;
const seedCountMin = 5;

/** The means of one seed's samples of a kind. A crowd so has the weight of a single client. */
interface Pair {
  readonly seed: number;
  readonly ours: Figures;
  readonly theirs: Figures;
}

export interface Difference {
  readonly kind: string;
  readonly measure: Measure;
  /** The means of all seeds that have this kind of situation. */
  readonly ours: number;
  readonly theirs: number;
  readonly seedCount: number;
  /** The seed in which ours compares worst. */
  readonly worstSeed: number;
}

export const mean = (values: readonly number[]): number =>
  values.reduce((sum, value) => sum + value, 0) / values.length;

/** A kind is a fault, a circumstance, or a fault under a circumstance. */
function listKinds(scenario: Scenario, { episode, traits, activity }: Sample): readonly string[] {
  const { fault, circumstances } = describeEpisode(scenario, episode);
  const all = [...circumstances, ...traits, `activity ${activity}`];
  return [fault, ...all, ...all.map((circumstance) => `${fault}, ${circumstance}`)];
}

function averageByKind({ scenario, samples }: SeedResult): ReadonlyMap<string, Figures> {
  const groups = new Map<string, Sample[]>();
  for (const sample of samples) {
    for (const kind of listKinds(scenario, sample)) {
      const group = groups.get(kind) ?? [];
      group.push(sample);
      groups.set(kind, group);
    }
  }

  const average = (group: readonly Sample[]): Figures => ({
    outageMs: mean(group.map(({ activity, outageMs }) => (activity === "idle" ? 0 : outageMs))),
    failedCalls: mean(group.map(({ failedCalls }) => failedCalls)),
    dials: mean(group.map(({ dials }) => dials)),
  });
  return new Map([...groups].map(([kind, group]) => [kind, average(group)]));
}

/** This is Student's test for pairs. */
function findDifference(
  kind: string,
  measure: Measure,
  pairs: readonly Pair[],
): Difference | undefined {
  const seedCount = pairs.length;
  if (seedCount < seedCountMin) return undefined;

  const ours = mean(pairs.map((pair) => pair.ours[measure]));
  const theirs = mean(pairs.map((pair) => pair.theirs[measure]));
  const losses = pairs.map((pair) => pair.ours[measure] - pair.theirs[measure]);
  const squares = losses.map((loss) => (loss - (ours - theirs)) ** 2);
  const standardError = Math.sqrt(mean(squares) / (seedCount - 1));

  const differenceMin = Math.max(
    differencesMin[measure],
    relativeDifferenceMin * theirs,
    standardErrorsMin * standardError,
  );
  if (Math.abs(ours - theirs) < differenceMin) return undefined;

  const worstSeed = pairs[losses.indexOf(Math.max(...losses))]?.seed ?? 0;
  return { kind, measure, ours, theirs, seedCount, worstSeed };
}

export class Comparison {
  readonly #pairsByKind = new Map<string, Pair[]>();

  add(seed: number, ourResult: SeedResult, theirResult: SeedResult): void {
    const theirKinds = averageByKind(theirResult);

    for (const [kind, ours] of averageByKind(ourResult)) {
      const theirs = theirKinds.get(kind);
      if (theirs === undefined) throw new Error(`only one run of seed ${seed} has "${kind}"`);

      const pairs = this.#pairsByKind.get(kind) ?? [];
      pairs.push({ seed, ours, theirs });
      this.#pairsByKind.set(kind, pairs);
    }
  }

  /** Returns the losses and the gains, sorted by kind. */
  listDifferences(): readonly Difference[] {
    const kinds = [...this.#pairsByKind].sort(([a], [b]) => a.localeCompare(b));
    return kinds.flatMap(([kind, pairs]) =>
      measures.flatMap((measure) => findDifference(kind, measure, pairs) ?? []),
    );
  }
}

export const isLoss = ({ ours, theirs }: Difference): boolean => ours > theirs;

export function formatFigures(figures: Pick<Difference, "measure" | "ours" | "theirs">): string {
  const { measure, ours, theirs } = figures;
  const names = { outageMs: "ms of outage", failedCalls: "failed calls", dials: "dials" };
  const digits = measure === "outageMs" ? 0 : 1;
  return `${ours.toFixed(digits)} ${names[measure]} instead of ${theirs.toFixed(digits)}`;
}

export const formatDifference = (difference: Difference): string =>
  `${difference.kind}: ${formatFigures(difference)} (${difference.seedCount} seeds)`;
