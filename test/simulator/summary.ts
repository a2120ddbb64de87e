// Sums over many seeds, for the closing lines.

import type { SeedResult } from "../../src/simulator/runSeed.ts";
import { allSites, coverageMarks, rareMarks } from "./requiredMarks.ts";

/** Seeds of JIT warm-up, which the speed of a long run excludes. */
const coldSeeds = 1_000;
/** After this many seeds, a site that was never hit is considered unreachable. */
const allSitesSeedsMin = 1_500;

/** A standard run, which must reach every coverage mark. */
export const standardSeeds = 200;

/** The start of a speed measurement. */
interface Mark {
  readonly ms: number;
  readonly cpu: NodeJS.CpuUsage;
  readonly simulatedUs: number;
}

export class Summary {
  readonly #faults = new Map<string, number>();
  readonly #violations: string[] = [];
  #seeds = 0;
  #passed = 0;
  #steps = 0;
  #simulatedUs = 0;
  #operations = 0;
  #completed = 0;
  #entries = 0;
  readonly #start = this.#markNow();
  /** Behind `coldSeeds`. */
  #warm: Mark | undefined;

  get seeds(): number {
    return this.#seeds;
  }

  get failures(): number {
    return this.#violations.length;
  }

  /** Sites that were never hit, once there were enough seeds to tell. */
  get missed(): readonly string[] {
    return [
      ...(this.#seeds >= standardSeeds ? coverageMarks : []),
      ...(this.#seeds >= allSitesSeedsMin ? [...rareMarks, ...allSites] : []),
    ].filter((mark) => !this.#faults.has(mark));
  }

  add(result: SeedResult): void {
    this.#seeds++;
    this.#steps += result.steps;
    this.#simulatedUs += result.simulatedUs;
    if (this.#seeds === coldSeeds) this.#warm = this.#markNow();
    this.#operations += result.operations;
    this.#completed += result.completed;
    this.#entries += result.entries;
    for (const name of result.faults.keys()) {
      this.#faults.set(name, (this.#faults.get(name) ?? 0) + 1);
    }
    const { seed, violation } = result;
    if (violation === undefined) this.#passed++;
    if (violation) this.#violations.push(`${violation.checker}: seed ${seed}`);
  }

  /**
   * Simulated time per second of real time and of CPU time. Only the former depends on other load.
   */
  speed(): string {
    return this.#speedSince(this.#start);
  }

  lines(): readonly string[] {
    const faults = [...this.#faults].sort(([a], [b]) => (a < b ? -1 : 1));
    return [
      `${this.#seeds} seeds, ${(this.#simulatedUs / 1e6).toFixed(0)} s, ${this.speed()}`,
      ...(this.#warm === undefined || this.#seeds < 2 * coldSeeds
        ? []
        : [`after the first ${coldSeeds}: ${this.#speedSince(this.#warm)}`]),
      `${this.#steps} steps, ${this.#entries} entries committed`,
      `${this.#operations} operations, ${this.#completed} completed`,
      `seeds by fault and coverage mark: ${faults.map(([name, count]) => `${name} ${count}`).join(", ")}`,
      ...(this.missed.length === 0 ? [] : [`never reached: ${this.missed.join(", ")}`]),
      `${this.#passed} of ${this.#seeds} seeds passed`,
      this.#violations.length === 0
        ? "no violations"
        : `violations: ${this.#violations.join(", ")}`,
    ];
  }

  #markNow(): Mark {
    return { ms: performance.now(), cpu: process.cpuUsage(), simulatedUs: this.#simulatedUs };
  }

  #speedSince({ ms, cpu, simulatedUs }: Mark): string {
    const seconds = (performance.now() - ms) / 1000;
    const { user, system } = process.cpuUsage(cpu);
    const sum = (this.#simulatedUs - simulatedUs) / 1e6;
    const per = (time: number): string => (sum / time).toFixed(0);
    return `${per(seconds)} simulated seconds per second, ${per((user + system) / 1e6)} per second of CPU`;
  }
}
