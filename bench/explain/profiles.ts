// Saves the profiles of a run, and sums them for its result.
import { existsSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { OutputOptions } from "../options.ts";
import { writeOutput } from "../report/writeOutput.ts";
import type { BenchResult } from "../result.ts";
import { cpuBreakdown } from "./cpu.ts";
import type { CpuBreakdown } from "./explanation.ts";
import { SourceFiles } from "./sourceFiles.ts";
import type { ThreadProfile } from "./threadProfiler.ts";

/** Longer runs are sampled less often, so that a profile stays below a few megabytes. */
const samplesPerThreadMax = 60_000;
/** Each sample interrupts the thread, which is expensive in a virtual machine. */
const intervalUsMin = 5_000;

export const samplingIntervalUs = (durationMs = 0): number =>
  Math.max(intervalUsMin, Math.ceil((1000 * durationMs) / samplesPerThreadMax));

const sources = new SourceFiles();
let defaultFolder: string | undefined;

/** The files go beside the other output, or else into a temporary directory that is kept. */
export function saveProfiles(
  threads: readonly ThreadProfile[],
  { name, row, done }: BenchResult,
  { out, report }: OutputOptions,
): CpuBreakdown | undefined {
  const cpu = cpuBreakdown(threads, done, sources);
  if (cpu === undefined) return undefined;

  defaultFolder ??= out ?? (report ? dirname(report) : mkdtempSync(join(tmpdir(), "profiles-")));
  const folder = defaultFolder;
  const stem = `${name} ${row}`
    .replace(/[^a-z\d]+/gi, "-")
    .replace(/^-|-$/g, "")
    .slice(0, 100);

  let run = 1;
  const buildPath = ({ name }: ThreadProfile) =>
    join(folder, `${stem}-run${run}-${name}.cpuprofile`);
  while (threads.map(buildPath).some(existsSync)) run++;

  const files = threads.map((thread) => {
    const file = buildPath(thread);
    writeOutput(file, JSON.stringify(thread.profile));
    return file;
  });
  return { ...cpu, files };
}

/** Explains a benchmark without clients, which has neither stages nor a limit to find. */
export function withProfiles(
  result: BenchResult,
  threads: readonly ThreadProfile[],
  options: OutputOptions,
): BenchResult {
  const cpu = saveProfiles(threads, result, options);
  const notes = cpu === undefined ? ["No CPU profile: the run was too short."] : [];
  return { ...result, explanation: { members: [], notes, ...(cpu && { cpu }) } };
}
