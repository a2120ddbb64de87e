// What the measurement of a scale-* command receives, and the figures that several of them share.
import type { Experiment, ExperimentOptions, Figures } from "../experiment/experiment.ts";
import type { Connections, Target } from "../targets/target.ts";

interface ScaleRun {
  readonly experiment: Experiment;
  readonly target: Target;
  readonly callers: Connections;
}

/** A measurement must first announce its writes with `target.admit`. */
export type Measure = (run: ScaleRun, options: ExperimentOptions) => Promise<void>;

/** The resident memory of all members that `count` items have added. */
export const growthFigures = (beforeMiB: number, afterMiB: number, count: number): Figures => ({
  "memory before, MiB": beforeMiB,
  "added memory, MiB": afterMiB - beforeMiB,
  "memory of each, bytes": ((afterMiB - beforeMiB) * 2 ** 20) / count,
});
