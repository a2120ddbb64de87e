// Runs mutants in parallel and prints the results as a table, in list order.
import { allMutants } from "./all.ts";
import { type Detection, findMutant } from "./search.ts";

/**
 * @param only parts of names or traps, separated by "|".
 * @returns the number of missed mutants and other failures.
 */
export async function printTable({
  jobs,
  only,
  seedsMax,
}: {
  jobs: number;
  only: string;
  seedsMax: number;
}): Promise<number> {
  const chosen = allMutants.filter(({ name, trap }) =>
    only.split("|").some((part) => `${name} ${trap}`.includes(part)),
  );
  const nameWidth = Math.max(...chosen.map(({ name }) => name.length), 6);
  const trapWidth = Math.max(...chosen.map(({ trap }) => trap.length), 4);
  const line = (...cells: readonly string[]): void => {
    const [name = "", trap = "", ...rest] = cells;
    console.log([name.padEnd(nameWidth), trap.padEnd(trapWidth), ...rest].join("  "));
  };
  line("mutant", "trap", "  seed", "checker     ", "seconds");
  const detections: (Detection | undefined)[] = [];
  let started = 0;
  let printed = 0;
  const printFinished = (): void => {
    for (
      let detection = detections[printed];
      detection !== undefined;
      detection = detections[++printed]
    ) {
      const { name = "", trap = "" } = chosen[printed] ?? {};
      const { seed, checker, seconds } = detection;
      const found = seed === undefined ? "  none" : String(seed).padStart(6);
      line(name, trap, found, checker.padEnd(12), seconds.toFixed(1).padStart(7));
    }
  };
  // One thread each: a search ends with the first seed that finds its mutant, and most end at once.
  const work = async (): Promise<void> => {
    for (let at = started++; at < chosen.length; at = started++) {
      const mutant = chosen[at];
      if (mutant === undefined) return;
      const detection = await findMutant(mutant, { jobs: 1, threads: jobs, seedsMax });
      detections[at] = detection;
      for (const failure of detection.failures) console.log(failure);
      printFinished();
    }
  };
  await Promise.all(Array.from({ length: jobs }, work));
  const missed = detections.filter((detection) => detection?.seed === undefined).length;
  const caught = chosen.length - missed;
  console.log(`${caught} of ${chosen.length} mutants caught within ${seedsMax} seeds each`);
  return missed + detections.flatMap((detection) => detection?.failures ?? []).length;
}
