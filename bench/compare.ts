// Reads and compares result files.
import { readFileSync } from "node:fs";
import { basename } from "node:path";
import { namingFile } from "../src/base/fileError.ts";
import { decodeText } from "../src/base/text/text.ts";
import type { BenchResult } from "./result.ts";
import { separateBySettings, sidesOf } from "./sides.ts";

/**
 * The results of two files as the two sides of a comparison. The first file is the baseline, so it
 * becomes the side by which ratios are divided. A file that holds a comparison contributes its first
 * side. Sides with the same name are named after their files.
 */
export function sidesOfFiles(first: string, second: string): readonly BenchResult[] {
  const [a = [], b = []] = [first, second].map(
    (file) => sidesOf(separateBySettings(readResults(file)))[0],
  );
  const rowsOf = (side: typeof a) => [...new Set(side.map(({ row }) => row))];
  if (!rowsOf(a).some((row) => rowsOf(b).includes(row)))
    throw new Error(
      `the files have no row in common, because their settings differ\n${first}: ${rowsOf(a).join("; ")}\n${second}: ${rowsOf(b).join("; ")}`,
    );
  const candidates = [
    [a[0]?.name, b[0]?.name],
    [basename(first), basename(second)],
    [first, second],
  ];
  const [one = "first", two = "second"] = candidates.find(([x, y]) => x !== y) ?? [];
  const named = (side: typeof a, name: string): typeof a =>
    side.map(({ varied: _, ...run }) => ({ ...run, name }));
  return [...named(b, two), ...named(a, one)];
}

/** An indented object or array, as jq prints it, or else a line. */
const valuePattern = /^\uFEFF?[{[]\r?\n(?:[ \t].*\r?\n)+[}\]]|^.+/gm;

/**
 * Ignores lines of plain text, such as npm's banner or the messages that `2>&1` adds.
 * @throws with file and line if other JSON, or a part of it, is not a result.
 */
export function readResults(file: string): readonly BenchResult[] {
  const bytes = namingFile("read", file, () => readFileSync(file));
  const text = decodeText(bytes, "latin1");
  const results = [...text.matchAll(valuePattern)].flatMap(({ 0: json, index }) => {
    if (!/^\s*\{|"\w+":\s*[\d"[{]|[}\]]\}\s*$/.test(json)) return [];
    const values = [parsed(json)].flat();
    if (values.every(isResult)) return values;
    const line = text.slice(0, index).split("\n").length;
    throw new Error(`${file}:${line} is not a result written by --json`);
  });
  if (results.length > 0) return results;
  throw new Error(`${file} contains no result written by --json or --out`);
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
  const { errors, timeline, options, machine }: Partial<BenchResult> = value;
  if (!errors || !Array.isArray(timeline?.counts) || !options || !machine) return false;
  return named && measured && Array.isArray(buckets) && Array.isArray(warnings);
}
