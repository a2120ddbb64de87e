// Where the CPU time of Node processes goes, from samples of Linux's `perf`.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { promisify } from "node:util";
import { removeDir, tempDir } from "../harness/tempDir.ts";

/** The first pattern that fits the file or the symbol of a sample names its part. */
const parts = [
  ["kernel", /\[k\]/],
  ["LMDB", /lmdb|\bmdb_/],
  ["JavaScript", /\[JIT\]|perf-\d+\.map|Builtins_/],
  ["compilers", /compiler::|maglev::|baseline::|interpreter::|Parser|Zone|Assembler/],
  [
    "collector",
    /Scaveng|Marking|MarkCompact|Sweep|Evacuat|Heap::|heap::|Worklist|RememberedSet|SlotSet|BodyDescriptor|GCTracer|RootVisitor|SemiSpace/,
  ],
  ["Node and libc", /./],
] as const;

/** Percent of all samples, with one decimal. */
export type Shares = Readonly<Record<string, number>>;

const reportBytesMax = 64 << 20;

/** @param report lines with a number of samples, a file and a symbol. */
export function parseShares(report: string): Shares {
  const counts = new Map<string, number>(parts.map(([name]) => [name, 0]));
  let all = 0;
  for (const [, samples, place = ""] of report.matchAll(/^ *(\d+) +(.+)$/gm)) {
    const [name = ""] = parts.find(([, pattern]) => pattern.test(place)) ?? [];
    counts.set(name, (counts.get(name) ?? 0) + Number(samples));
    all += Number(samples);
  }
  if (all === 0) throw new Error("perf took no sample: use a larger --total");

  return Object.fromEntries(
    [...counts].map(([name, n]) => [name, Math.round((1000 * n) / all) / 10]),
  );
}

/** A part without samples was too small to be seen, which does not mean that it took no time. */
export const sharesText = (shares: Shares): string =>
  Object.entries(shares)
    .map(([part, percent]) =>
      percent > 0 ? `${part} ${percent}%` : `${part} below the resolution`,
    )
    .join(", ");

/** Samples the processes while `work` runs. */
export async function profiled<Result>(
  pids: readonly number[],
  work: () => Promise<Result>,
): Promise<Result & { readonly shares: Shares }> {
  if (pids.length === 0) throw new Error("--profile with --endpoints needs --pids");

  const folder = tempDir();
  const file = join(folder, "samples");
  try {
    const stop = await record(pids, file);
    const result = await work().finally(stop);
    const args = ["report", "--stdio", "--quiet", "--input", file, "--fields", "sample,dso,sym"];
    const { stdout } = await promisify(execFile)("perf", args, { maxBuffer: reportBytesMax });
    return { ...result, shares: parseShares(stdout) };
  } finally {
    removeDir(folder);
  }
}

/** Resolves when the recording has begun, to a function that ends it. */
async function record(pids: readonly number[], file: string): Promise<() => Promise<unknown>> {
  const sampling = ["--event=cpu-clock", "--freq=999", `--pid=${pids}`];
  const args = ["record", "--no-buildid", "--no-buildid-cache", ...sampling, `--output=${file}`];

  // perf records while its command runs. That signals the start, and exits when its input ends.
  const perf = spawn("perf", [...args, "--", "sh", "-c", "echo; cat"]);
  let output = "";
  perf.stderr.on("data", (chunk: Buffer) => {
    output += chunk;
  });

  const ended = once(perf, "close").then(() => output, String);
  const failure = await Promise.race([once(perf.stdout, "data").then(() => undefined), ended]);
  if (failure !== undefined) {
    throw new Error(`--profile needs Linux's perf, which --explain does not: ${failure.trim()}`);
  }

  return () => {
    perf.stdin.end();
    return ended;
  };
}
