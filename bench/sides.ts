// Divides results into the sides of a comparison, and selects the sides to compare with each other.
import { listFlags, variantText } from "./lists.ts";
import { toFlagName, type Variant } from "./options.ts";
import type { BenchResult } from "./result.ts";
import { buildIdentity } from "./settings.ts";

export type Side = readonly BenchResult[];
/** Ratios divide the first by the second. */
export type Pair = readonly [Side, Side];

export type Label = Pick<BenchResult, "name" | "varied">;

export function buildLabel(name: string, variant: Variant | undefined): Label {
  const text = variantText(variant ?? {});
  if (variant === undefined || text === "") return { name };

  const settings = ["topology", ...Object.keys(variant).map(toFlagName)];
  if (variant.rtt !== undefined) settings.push("settings");
  return { name: `${name} (${text})`, varied: { settings, text } };
}

export const unique = <Item>(items: readonly Item[]): readonly Item[] => [...new Set(items)];

export function groupBy<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => unknown,
): readonly Item[][] {
  return unique(items.map(keyOf)).map((key) => items.filter((item) => keyOf(item) === key));
}

export const groupBySide = (results: Side): readonly Side[] => groupBy(results, ({ name }) => name);

export const groupByRow = (results: Side): readonly Side[] => groupBy(results, ({ row }) => row);

/** The sides with the same varied settings: a cluster, followed by its peers. */
export const groupByVariant = (results: Side): readonly (readonly Side[])[] =>
  groupBy(groupBySide(results), ([run]) => run?.varied?.text);

/** The name without the varied settings. */
export const serverOf = ([run]: Side): string | undefined =>
  run?.varied ? run.name.slice(0, -` (${run.varied.text})`.length) : run?.name;

/** Whether one side has all varied settings of the other, and more, such as a server version. */
function variesOnOneSide(pair: Pair): boolean {
  const [ours = [], theirs = []] = pair.map(([run]) => run?.varied?.text.split(", "));
  return ours.every((one) => theirs.includes(one)) || theirs.every((one) => ours.includes(one));
}

/** The pairs that one command measured. All results of a command have the same date. */
function findMeasuredPairs(results: Side): readonly Pair[] {
  return groupBy(results, ({ machine }) => machine.date).flatMap((runs) => {
    const [ownSides = [], ...peers] = groupBy(groupBySide(runs), serverOf);
    const pairs = ownSides.flatMap((own) => peers.flat().map((peer): Pair => [own, peer]));
    return pairs.filter(variesOnOneSide);
  });
}

/** Each cluster with the peers that ran beside it, and with the other sides of its variant. */
export function findPeerPairs(results: Side): readonly Pair[] {
  const measured = findMeasuredPairs(results);
  const isSame = ([first]: Side, [second]: Side): boolean => first?.name === second?.name;
  const isPeer = (side: Side): boolean => measured.some(([, peer]) => isSame(side, peer));
  const variantPairs = groupByVariant(results).flatMap(([own = [], ...others]) =>
    isPeer(own) ? [] : others.map((other): Pair => [own, other]),
  );

  const wanted = [...measured, ...variantPairs];
  const sides = groupBySide(results);
  return sides
    .flatMap((own) => sides.map((peer): Pair => [own, peer]))
    .filter(([own, peer]) => wanted.some((pair) => isSame(own, pair[0]) && isSame(peer, pair[1])))
    .filter(sharesRow);
}

/** Without peers, each further variant is compared with the first. */
export function findPairs(results: Side): readonly Pair[] {
  const pairs = findPeerPairs(results);
  if (pairs.length > 0) return pairs;

  const [first = [], ...others] = groupBySide(results);
  return others.map((side): Pair => [side, first]).filter(sharesRow);
}

/** Returns undefined unless the results compare one cluster with one peer. */
export function findOnlyPair(results: Side): Pair | undefined {
  const [pair, ...others] = findPairs(results);
  return others.length > 0 || results.some(({ varied }) => varied) ? undefined : pair;
}

const sharesRow = ([first, second]: Pair): boolean =>
  groupByRow(first).some(([run]) => second.some(({ row }) => row === run?.row));

/**
 * Runs with the same name and row count as rounds of one side. Where their settings differ, this
 * adds the differences to their names.
 */
export function separateBySettings(results: Side): Side {
  const labels = new Map(groupBySide(results).flatMap(buildDistinctLabels));
  return results.map((result) => ({ ...result, ...labels.get(result) }));
}

function buildDistinctLabels(side: Side): readonly (readonly [BenchResult, Label])[] {
  const identities = new Map(side.map((result) => [result, buildIdentity(result)]));
  const listValues = (runs: Side, setting: string): readonly string[] => [
    ...new Set(runs.flatMap((run) => identities.get(run)?.get(setting) ?? [])),
  ];

  const all = new Set([...identities.values()].flatMap((identity) => [...identity.keys()]));
  const rows = groupByRow(side);
  const settings = [...all].filter((name) =>
    rows.some((runs) => listValues(runs, name).length > 1),
  );

  return side.flatMap((result) => {
    const parts = settings.flatMap((setting) =>
      listValues([result], setting).map((value) =>
        describeValue(setting, value, listValues(side, setting)),
      ),
    );
    if (parts.length === 0) return [];

    const { varied } = result;
    const text = [varied?.text ?? [], parts].flat().join(", ");
    const label = {
      name: `${serverOf(side)} (${text})`,
      varied: { settings: [...(varied?.settings ?? []), ...settings], text },
    };
    return [[result, label] as const];
  });
}

/** A short text that tells this value of a setting from the others. */
function describeValue(setting: string, value: string, values: readonly string[]): string {
  const extractSize = (topology: string): string => /\d+ members?/.exec(topology)?.[0] ?? topology;
  const [, flag] = Object.entries(listFlags).find(([name]) => toFlagName(name) === setting) ?? [];
  if (flag && Number(value) > 0) return flag.text(value);
  if (setting === "topology") {
    return new Set(values.map(extractSize)).size === values.length ? extractSize(value) : value;
  }
  if (setting !== "settings") return `${setting} ${value}`;

  const isCommon = (part: string): boolean => values.every((one) => one.split(", ").includes(part));
  const ownParts = value.split(", ").filter((part) => !isCommon(part));
  return ownParts.join(", ") || "default settings";
}
