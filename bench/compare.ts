// Reads and compares result files.
import { readFileSync } from "node:fs";
import { comparisons, sidesOf } from "./pairs.ts";
import { comparisonTables } from "./report/summaryTables.ts";
import { textTable } from "./report/table.ts";
import type { BenchResult } from "./result.ts";

/** The n-th run of a row in one file meets the n-th in the other, whatever the sides are called. */
export function compareFiles(first: string, second: string): readonly string[] {
  // A file that holds a comparison contributes its first side.
  const [a = [], b = []] = [first, second].map(
    (file) => sidesOf(readResults(file).filter(({ section }) => !section))[0],
  );
  const rows = comparisons(a, b);
  return rows.length === 0
    ? ["the files have no row in common"]
    : comparisonTables(rows).flatMap(textTable);
}

/** @throws with file and line if a line is not a result. */
export function readResults(file: string): readonly BenchResult[] {
  const lines = readFileSync(file, "utf8").split("\n");
  return lines.flatMap((line, i) => {
    if (line.trim() === "") return [];
    const result = parsed(line);
    if (!isResult(result)) throw new Error(`${file}:${i + 1} is not a result written by --json`);
    return [result];
  });
}

function parsed(line: string): unknown {
  try {
    return JSON.parse(line.trim());
  } catch {
    return undefined;
  }
}

function isResult(value: unknown): value is BenchResult {
  if (typeof value !== "object" || value === null) return false;
  const { name, row, perSec, latencyMs, buckets, warnings }: Partial<BenchResult> = value;
  const named = typeof name === "string" && typeof row === "string";
  const measured = typeof perSec === "number" && typeof latencyMs === "object";
  return named && measured && Array.isArray(buckets) && Array.isArray(warnings);
}
