// What the measurement of a scale-* command receives, and the figures that several of them share.
import type { Experiment, Figures } from "../experiment/experiment.ts";
import type { Connections, Target } from "../targets/target.ts";

/** The flags' help describes each field. */
export interface ScaleOptions {
  readonly count: number;
  readonly clients: number;
  readonly warmup: number;
  readonly ms: number;
  readonly rounds: number;
}

export interface ScaleRun {
  readonly experiment: Experiment;
  readonly target: Target;
  readonly callers: Connections;
}

export type Measure = (run: ScaleRun, options: ScaleOptions) => Promise<void>;

/** The resident memory of all members that `count` items have added. */
export const growthFigures = (beforeMiB: number, afterMiB: number, count: number): Figures => ({
  "memory before, MiB": beforeMiB,
  "added memory, MiB": afterMiB - beforeMiB,
  "memory of each, bytes": ((afterMiB - beforeMiB) * 2 ** 20) / count,
});
