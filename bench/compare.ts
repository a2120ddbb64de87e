// Reads and compares result files.
import { basename } from "node:path";
import { readTextFile } from "../src/base/text/textFile.ts";
import { type BenchResult, hasSizedClients } from "./result.ts";
import { findDifferences } from "./settings.ts";
import { groupBySide, type Pair, type Side, separateBySettings, serverOf } from "./sides.ts";

/**
 * The results of two files as the sides of a comparison. The first file is the baseline, by which
 * ratios are divided. A file contributes its first server, with each value of its lists, but not
 * its peers. Servers with the same name are named after their files.
 */
export function readSides(first: string, second: string, warn?: (text: string) => void): Side {
  const contents = [first, second].map((file) => readResults(file));
  const files = contents.map((runs) =>
    groupBySide(separateBySettings(matchRows(runs, contents.flat()))),
  );

  const isLayers = files.flat(2).every(({ section }) => section === "layers");
  const [sidesBefore = [], sidesAfter = []] = files.map((sides) =>
    sides.filter((side) => isLayers || serverOf(side) === serverOf(sides[0] ?? [])),
  );

  const textOf = ([run]: Side): string | undefined => (isLayers ? run?.name : run?.varied?.text);
  const allPairs = sidesAfter.flatMap((after) =>
    sidesBefore.map((before): Pair => [after, before]),
  );
  const matchingPairs = allPairs.filter(([after, before]) => textOf(after) === textOf(before));
  // A single cluster is compared with the value of a list that resembles it most.
  const closest = allPairs.toSorted(
    (x, y) => findDifferences(...x).length - findDifferences(...y).length,
  );
  const pairs = matchingPairs.length > 0 ? matchingPairs : closest.slice(0, 1);

  const listRows = (side: Side) => [...new Set(side.map(({ row }) => row))];
  const compared = pairs.flatMap(([x, y]) =>
    [...x, ...y].filter(({ row }) => listRows(x).includes(row) && listRows(y).includes(row)),
  );
  if (compared.length === 0) {
    const rowsBefore = listRows(sidesBefore.flat()).join("; ");
    const rowsAfter = listRows(sidesAfter.flat()).join("; ");
    throw new Error(
      `the files have no row in common, because their settings differ\n${first}: ${rowsBefore}\n${second}: ${rowsAfter}`,
    );
  }

  for (const [at, file] of [...new Set([first, second])].entries()) {
    const omitted = (files[at] ?? []).flatMap((side) => {
      const runs = side.filter((run) => !compared.includes(run));
      return runs.length === side.length ? [side[0]?.name] : listRows(runs);
    });
    if (omitted.length > 0) warn?.(`Left out of ${file}: ${[...new Set(omitted)].join("; ")}`);
  }

  // The sides get the first of these pairs of names that tells them apart.
  const candidates = [
    [sidesBefore, sidesAfter].map(([side = []]) => serverOf(side)),
    [basename(first), basename(second)],
    [first, second],
  ];
  const [nameBefore = "first", nameAfter = "second"] = candidates.find(([x, y]) => x !== y) ?? [];
  const named = (side: Side, name: string): Side => {
    const text = pairs.length > 1 || matchingPairs.length > 0 ? textOf(side) : undefined;
    return side.map(({ varied, ...run }) => ({
      ...run,
      ...(isLayers && { section: undefined }),
      ...(text
        ? { name: `${name} (${text})`, varied: { settings: varied?.settings ?? [], text } }
        : { name }),
    }));
  };
  return pairs.flatMap(([after, before]) => [
    ...named(after, nameAfter),
    ...named(before, nameBefore),
  ]);
}

/**
 * A row omits the number of clients if that was sized to the rate. The row of a single rate names
 * its 100 clients. This removes the number from such rows if `all` has the same load with sized
 * clients, so that they can be compared.
 */
export function matchRows(runs: Side, all = runs): Side {
  const omitRate = (row: string): string => row.replace(/\d+\/s$/, "/s");
  const sizedLoads = new Set(all.filter(hasSizedClients).map(({ row }) => omitRate(row)));

  return runs.map((run) => {
    const row = run.row.replace(/ × 100$/, "");
    return sizedLoads.has(omitRate(row)) ? { ...run, row } : run;
  });
}

/** An indented object or array, as jq prints it, or else a line. */
const valuePattern = /^\uFEFF?[{[]\r?\n(?:[ \t].*\r?\n)+[}\]]|^.+/gm;

/**
 * Ignores lines of plain text, such as npm's banner or the messages that `2>&1` adds.
 * @throws with file and line if other JSON, or a part of it, is not a result.
 */
export function readRecords<Item>(
  file: string,
  isItem: (value: unknown) => value is Item,
): readonly Item[] {
  const text = readTextFile(file);

  const results = [...text.matchAll(valuePattern)].flatMap(({ 0: json, index }) => {
    const looksLikeJson = /^\s*\{|"\w+":\s*[\d"[{]|[}\]]\}\s*$/.test(json);
    if (!looksLikeJson) return [];

    const values = [tryParseJson(json)].flat();
    if (values.every(isItem)) return values;

    const line = text.slice(0, index).split("\n").length;
    throw new Error(`${file}:${line} is not a result written by --json`);
  });

  if (results.length > 0) return results;
  throw new Error(`${file} contains no result written by --json or --out`);
}

export const readResults = (file: string): readonly BenchResult[] => readRecords(file, isResult);

function tryParseJson(line: string): unknown {
  try {
    return JSON.parse(line.trim());
  } catch {
    return undefined;
  }
}

export function isResult(value: unknown): value is BenchResult {
  if (typeof value !== "object" || value === null) return false;

  const { name, row, perSec, latencyMs, buckets, warnings }: Partial<BenchResult> = value;
  const named = typeof name === "string" && typeof row === "string";
  const measured = typeof perSec === "number" && typeof latencyMs === "object";

  const { errors, timeline, options, machine }: Partial<BenchResult> = value;
  if (!errors || !Array.isArray(timeline?.counts) || !options || !machine) return false;
  return named && measured && Array.isArray(buckets) && Array.isArray(warnings);
}
