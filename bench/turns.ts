// The order in which the sides of a comparison run: one after the other, or at the same time.
import type { BenchOptions } from "./options.ts";
import type { BenchResult } from "./result.ts";
import { describeDisturbances } from "./warnings.ts";

/** Each side runs `rounds` times, in the order AB, BA, AB. */
export function* alternating<Side>(
  sides: readonly Side[],
  rounds: number,
): Generator<[number, Side]> {
  for (let round = 0; round < rounds; round++) {
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) yield [round, side];
  }
}

/** The runs that start together, each with its round. */
export function planTurns<Side>(
  sides: readonly Side[],
  { rounds, isSimultaneous }: Pick<BenchOptions, "rounds" | "isSimultaneous">,
): readonly (readonly [number, Side])[][] {
  const runs = [...alternating(sides, rounds)];
  const size = isSimultaneous ? sides.length : 1;
  return runs.flatMap((_, at) => (at % size === 0 ? [runs.slice(at, at + size)] : []));
}

/** Marks the results of sides that ran at once, and removes figures that include the other side. */
export function markSimultaneous(results: readonly BenchResult[]): readonly BenchResult[] {
  if (results.length === 1) return results;
  return results.map((run) => ({
    ...run,
    options: { ...run.options, isSimultaneous: true },
    server: run.server && { ...run.server, writtenBytes: undefined },
    foreignCores: undefined,
    warnings: run.warnings.filter((text) => !describeDisturbances(run).includes(text)),
  }));
}
