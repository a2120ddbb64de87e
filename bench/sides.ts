// Divides results into the sides of a comparison, and selects the sides to compare with each other.
import { listFlags, variantText } from "./lists.ts";
import { flagOf, type Variant } from "./options.ts";
import type { BenchResult } from "./result.ts";
import { identityOf } from "./settings.ts";

export type Side = readonly BenchResult[];
/** Ratios divide the first by the second. */
export type Pair = readonly [Side, Side];

export type Label = Pick<BenchResult, "name" | "varied">;

export function labelOf(name: string, variant: Variant | undefined): Label {
  const text = variantText(variant ?? {});
  if (variant === undefined || text === "") return { name };

  const settings = ["topology", ...Object.keys(variant).map(flagOf)];
  if (variant.rtt !== undefined) settings.push("settings");
  return { name: `${name} (${text})`, varied: { settings, text } };
}

export const unique = <Item>(items: readonly Item[]): readonly Item[] => [...new Set(items)];

export function groupsOf<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => unknown,
): readonly Item[][] {
  return unique(items.map(keyOf)).map((key) => items.filter((item) => keyOf(item) === key));
}

export const sidesOf = (results: Side): readonly Side[] => groupsOf(results, ({ name }) => name);

export const rowsOf = (results: Side): readonly Side[] => groupsOf(results, ({ row }) => row);

/** The sides with the same varied settings: a cluster, followed by its peers. */
export const variantsOf = (results: Side): readonly (readonly Side[])[] =>
  groupsOf(sidesOf(results), ([run]) => run?.varied?.text);

/** The name without the varied settings. */
export const serverOf = ([run]: Side): string | undefined =>
  run?.varied ? run.name.slice(0, -` (${run.varied.text})`.length) : run?.name;

/** Whether one side has all varied settings of the other, and more, such as a server version. */
function variesOnOneSide(pair: Pair): boolean {
  const [ours = [], theirs = []] = pair.map(([run]) => run?.varied?.text.split(", "));
  return ours.every((one) => theirs.includes(one)) || theirs.every((one) => ours.includes(one));
}

/** The pairs that one command measured. All results of a command have the same date. */
function measuredPairsOf(results: Side): readonly Pair[] {
  return groupsOf(results, ({ machine }) => machine.date).flatMap((runs) => {
    const [ownSides = [], ...peers] = groupsOf(sidesOf(runs), serverOf);
    const pairs = ownSides.flatMap((own) => peers.flat().map((peer): Pair => [own, peer]));
    return pairs.filter(variesOnOneSide);
  });
}

/** Each cluster with the peers that ran beside it, and with the other sides of its variant. */
export function peerPairsOf(results: Side): readonly Pair[] {
  const measured = measuredPairsOf(results);
  const isSame = ([first]: Side, [second]: Side): boolean => first?.name === second?.name;
  const isPeer = (side: Side): boolean => measured.some(([, peer]) => isSame(side, peer));
  const ofVariants = variantsOf(results).flatMap(([own = [], ...others]) =>
    isPeer(own) ? [] : others.map((other): Pair => [own, other]),
  );

  const wanted = [...measured, ...ofVariants];
  const sides = sidesOf(results);
  return sides
    .flatMap((own) => sides.map((peer): Pair => [own, peer]))
    .filter(([own, peer]) => wanted.some((pair) => isSame(own, pair[0]) && isSame(peer, pair[1])))
    .filter(sharesRow);
}

/** Without peers, each further variant is compared with the first. */
export function pairsOf(results: Side): readonly Pair[] {
  const pairs = peerPairsOf(results);
  if (pairs.length > 0) return pairs;

  const [first = [], ...others] = sidesOf(results);
  return others.map((side): Pair => [side, first]).filter(sharesRow);
}

/** Returns undefined unless the results compare one cluster with one peer. */
export function onlyPairOf(results: Side): Pair | undefined {
  const [pair, ...others] = pairsOf(results);
  return others.length > 0 || results.some(({ varied }) => varied) ? undefined : pair;
}

const sharesRow = ([first, second]: Pair): boolean =>
  rowsOf(first).some(([run]) => second.some(({ row }) => row === run?.row));

/**
 * Runs with the same name and row count as rounds of one side. Where their settings differ, this
 * adds the differences to their names.
 */
export function separateBySettings(results: Side): Side {
  const labels = new Map(sidesOf(results).flatMap(labelsOf));
  return results.map((result) => ({ ...result, ...labels.get(result) }));
}

function labelsOf(side: Side): readonly (readonly [BenchResult, Label])[] {
  const hasSetups = side.every(({ setup, verb }) => setup !== undefined || verb === "start");
  const identities = new Map(side.map((result) => [result, identityOf(result, hasSetups)]));
  const valuesOf = (runs: Side, setting: string): readonly string[] => [
    ...new Set(runs.flatMap((run) => identities.get(run)?.get(setting) ?? [])),
  ];

  const all = new Set([...identities.values()].flatMap((identity) => [...identity.keys()]));
  const rows = rowsOf(side);
  const settings = [...all].filter((name) => rows.some((runs) => valuesOf(runs, name).length > 1));

  return side.flatMap((result) => {
    const parts = settings.flatMap((setting) =>
      valuesOf([result], setting).map((value) => textOf(setting, value, valuesOf(side, setting))),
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
function textOf(setting: string, value: string, values: readonly string[]): string {
  const sizeOf = (topology: string): string => /\d+ members?/.exec(topology)?.[0] ?? topology;
  const [, flag] = Object.entries(listFlags).find(([name]) => flagOf(name) === setting) ?? [];
  if (flag && Number(value) > 0) return flag.text(value);
  if (setting === "topology") {
    return new Set(values.map(sizeOf)).size === values.length ? sizeOf(value) : value;
  }
  if (setting !== "settings") return `${setting} ${value}`;

  const isCommon = (part: string): boolean => values.every((one) => one.split(", ").includes(part));
  const ownParts = value.split(", ").filter((part) => !isCommon(part));
  return ownParts.join(", ") || "default settings";
}
