// Runs seeds from 1 upwards against one mutant, until a checker detects it.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runPool } from "../pool.ts";
import { checkSeed } from "../seedWorker.ts";
import { bundleMutant, type Mutant } from "./mutant.ts";

/** A mutant that survives this many seeds is not found. */
export const mutantSeedsMax = 2_000;
/** A seed takes tenths of a second, so one that runs this long is in an endless loop. */
const seedCpuMsMax = 30_000;

export interface Detection {
  /** The lowest seed that detected the mutant, if any. */
  readonly seed: number | undefined;
  readonly checker: string;
  readonly message: string;
  readonly seeds: number;
  readonly seconds: number;
  /** Violations of the unchanged code that the search met. */
  readonly failures: readonly string[];
}

export async function findMutant(
  mutant: Mutant,
  {
    jobs,
    threads = jobs,
    seedsMax = mutantSeedsMax,
  }: { jobs: number; threads?: number; seedsMax?: number },
): Promise<Detection> {
  const startedMs = performance.now();
  const folder = await mkdtemp(join(tmpdir(), "quorlet-mutant-"));
  const bundle = join(folder, "seedWorker.cjs");
  const { focus } = mutant;
  let seeds = 0;
  let seed = Number.POSITIVE_INFINITY;
  let checker = "";
  let message = "";
  const failures: string[] = [];
  const onFound = (at: number, by: string, reason: string): void => {
    if (at < seed) {
      seed = at;
      checker = by;
      message = reason;
    }
  };
  try {
    await bundleMutant(mutant, bundle);
    const bounds = { threads, seedCpuMsMax, onHang: (at: number) => onFound(at, "hang", "no end") };
    const range = { from: 1, count: seedsMax, isOver: () => seed !== Infinity };
    await runPool({ ...range, ...bounds, jobs, bundle, focus }, ({ seed: at, violation }) => {
      seeds++;
      if (violation === undefined) return;
      // A failure counts only if the mutant causes it.
      const own = checkSeed({ seed: at, focus }).violation;
      if (own === undefined) onFound(at, violation.checker, violation.message);
      else failures.push(`seed ${at} also fails without "${mutant.name}": ${own.message}`);
    });
  } finally {
    await rm(folder, { recursive: true });
  }
  const seconds = (performance.now() - startedMs) / 1000;
  return { seed: seed === Infinity ? undefined : seed, checker, message, seeds, seconds, failures };
}
