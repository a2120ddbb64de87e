// Compares each client of one seed with itself under another version, so that no gain elsewhere can
// hide its loss.
import { formatFigures, mean, measures } from "./comparison.ts";
import type { Figures, Sample } from "./meter.ts";
import type { SeedResult } from "./runSeed.ts";
import { crowdSizeMin } from "./scenario.ts";

const lossesMin: Readonly<Figures> = { outageMs: 1_000, failedCalls: 1, dials: 3 };
const relativeLossMin = 0.1;
/** A loss must persist with this many sets of random numbers, or it may be chance. */
const variantCount = 6;

export interface SeedLoss {
  readonly seed: number;
  readonly fault: string;
  /** The client and its activity. */
  readonly subject: string;
  readonly measure: keyof Figures;
  /** The best figure of our runs, and the worst of theirs. */
  readonly ours: number;
  readonly theirs: number;
}

/** Runs both versions with these random numbers. */
type RunPair = (variant: number) => Promise<readonly [ours: SeedResult, theirs: SeedResult]>;

/** The clients of a crowd compete for handshakes in any order, so only their means are compared. */
function groupSamples({ scenario, samples }: SeedResult): readonly (readonly Sample[])[] {
  if (scenario.clients.length < crowdSizeMin) return samples.map((sample) => [sample]);

  const activities = new Set(samples.map(({ activity }) => activity));
  return [...activities].map((activity) => samples.filter((one) => one.activity === activity));
}

function listFigures(seed: number, ourResult: SeedResult, theirResult: SeedResult): SeedLoss[] {
  const theirGroups = groupSamples(theirResult);

  return groupSamples(ourResult).flatMap((group, i) => {
    const { episode, traits, activity } = group[0] as Sample;
    const fault = `${ourResult.scenario.episodes[episode]?.fault}`;
    const subject = [...(group.length > 1 ? ["crowd"] : traits), activity].join(", ");

    return measures.map((measure) => {
      const isMeaningful = activity !== "idle" || measure !== "outageMs";
      const average = (samples: readonly Sample[] = []): number =>
        isMeaningful ? mean(samples.map((sample) => sample[measure])) : 0;
      return {
        seed,
        fault,
        subject,
        measure,
        ours: average(group),
        theirs: average(theirGroups[i]),
      };
    });
  });
}

const exceedsChance = ({ measure, ours, theirs }: SeedLoss): boolean =>
  ours - theirs >= Math.max(lossesMin[measure], relativeLossMin * theirs);

export async function findSeedLosses(seed: number, run: RunPair): Promise<readonly SeedLoss[]> {
  let figures = listFigures(seed, ...(await run(0)));

  for (let variant = 1; variant < variantCount && figures.some(exceedsChance); variant++) {
    const next = listFigures(seed, ...(await run(variant)));
    figures = figures.map((one, i) => ({
      ...one,
      ours: Math.min(one.ours, next[i]?.ours ?? one.ours),
      theirs: Math.max(one.theirs, next[i]?.theirs ?? one.theirs),
    }));
  }
  return figures.filter(exceedsChance);
}

export const formatSeedLoss = (loss: SeedLoss): string =>
  `seed ${loss.seed} (${loss.subject}): ${formatFigures(loss)}`;

/** Lists the worst seeds of each fault and measure, so that a frequent loss hides no other. */
export function formatSeedLosses(
  losses: readonly SeedLoss[],
  listedMax: number,
): readonly string[] {
  const groups = new Map<string, Map<number, SeedLoss>>();

  for (const loss of losses.toSorted((a, b) => b.ours - b.theirs - (a.ours - a.theirs))) {
    const name = `fault ${loss.fault}, ${loss.measure}`;
    const worstBySeed = groups.get(name) ?? new Map<number, SeedLoss>();
    if (!worstBySeed.has(loss.seed)) worstBySeed.set(loss.seed, loss);
    groups.set(name, worstBySeed);
  }

  const sorted = [...groups].sort(([a], [b]) => a.localeCompare(b));
  return sorted.flatMap(([name, worstBySeed]) => [
    `LOSS in ${worstBySeed.size} single seeds: ${name}`,
    ...[...worstBySeed.values()].slice(0, listedMax).map((loss) => `  ${formatSeedLoss(loss)}`),
  ]);
}
