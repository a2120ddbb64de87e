// Generates the raw results of a command with lists, with a peer, failures, warnings and noise.
import type { BenchResult } from "../../../bench/result.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { resultOf } from "../support.ts";

export type ListName = "rate" | "clients" | "valSize" | "members" | "transport";
export type Values = Readonly<Partial<Record<ListName, number | string>>>;

export interface Point {
  readonly server: string;
  /** The values of the lists. */
  readonly values: Values;
  readonly runs: readonly BenchResult[];
}

export interface Experiment {
  /** The first list is the axis of the curve. */
  readonly lists: readonly ListName[];
  readonly own: readonly Point[];
  /** Either empty, or the counterpart of each own point, in the same order. */
  readonly peers: readonly Point[];
  readonly results: readonly BenchResult[];
}

const choices: Readonly<Record<ListName, readonly (number | string)[]>> = {
  rate: [1_000, 1_020, 4_000, 16_000],
  clients: [10, 12, 100, 1_000],
  valSize: [256, 1_024, 4_096],
  members: [1, 3, 5],
  transport: ["port", "ws-threads", "ws"],
};

export function nameValue(list: ListName, value: number | string | undefined): string {
  const names = {
    rate: `${value}/s`,
    clients: `${value} clients`,
    valSize: `${value} B`,
    members: value === 1 ? "1 member" : `${value} members`,
    transport: `${value}`,
  };
  return names[list];
}

export const nameValues = (values: Values): string =>
  Object.entries(values)
    .map(([list, value]) => nameValue(list as ListName, value))
    .join(", ");

export function generateExperiment(prng: Prng): Experiment {
  const fraction = (): number => prng.bits32() / 2 ** 32;
  const pick = <Item>(items: readonly Item[]): Item => items[prng.integer(items.length)] as Item;
  const sample = <Item>(items: readonly Item[], count: number): readonly Item[] => {
    const kept = [...items];
    while (kept.length > count) kept.splice(prng.integer(kept.length), 1);
    return kept;
  };

  const lists = sample(Object.keys(choices) as ListName[], pick([1, 1, 2, 2, 2, 3]));
  let combinations: readonly Values[] = [{}];
  for (const list of lists) {
    const values = sample(choices[list], pick(lists.length === 1 ? [2, 3, 4] : [2, 2, 3]));
    combinations = combinations.flatMap((one) =>
      values.map((value) => ({ ...one, [list]: value })),
    );
  }

  const rounds = pick([1, 3, 3, 5]);
  const noise = pick([0.005, 0.03, 0.3]);
  const failureShare = pick([0, 0, 0.2, 0.7]);
  const warningShare = pick([0, 0, 0.2]);
  const fixedRate = pick([0, 0, 0, 1_000]);
  const factors = pick([[1], [1, 1, 1.03, 1.3], [0.2, 0.5, 1, 1, 2, 4]]);

  const generatePoint = (server: string, values: Values): Point => {
    const [capacity = 0, p50 = 0, p99 = 0, cpuUs = 0, rssMiB = 0] = [5_000, 2, 40, 50, 200].map(
      (typical) => typical * pick(factors),
    );
    const fate = fraction() < failureShare ? pick(["some fail", "all fail"]) : "none fail";
    const load = {
      cpuUs: 5,
      busy: fraction() < 0.05 ? 0.95 : 0.4,
      reachedStreamLimit: fraction() < 0.05,
    };
    const disturb = (value: number): number => value * (1 + noise * (2 * fraction() - 1));

    const runs = Array.from({ length: rounds }, (_, round) => {
      const identity = identify(server, { rate: fixedRate, ...values });
      const offered = Number(values.rate ?? fixedRate) || Number.POSITIVE_INFINITY;
      const fails = fate === "all fail" || (fate === "some fail" && round === 0);
      return resultOf({
        ...identity,
        round,
        load,
        perSec: Math.min(disturb(capacity), offered * (1 - fraction() / 25)),
        latencyMs: { ...resultOf().latencyMs, p50: disturb(p50), p99: disturb(p99) },
        server: { cpuUs: disturb(cpuUs), systemUs: 1, rssMiB: disturb(rssMiB) },
        errors: fails ? { timeout: 2 + prng.integer(9) } : {},
        warnings: fraction() < warningShare ? ["the run was short"] : [],
        ...(fate === "all fail" && { done: 0, perSec: 0, server: undefined }),
      });
    });
    return { server, values, runs };
  };

  const own = combinations.map((values) => generatePoint("quorlet", values));
  const peers = pick([[], combinations]).map((values) => generatePoint("etcd", values));
  const results = own.flatMap((point, at) => [...point.runs, ...(peers[at]?.runs ?? [])]);
  return { lists, own, peers, results };
}

/** The fields by which the benchmark records a point. */
function identify(server: string, values: Values): Partial<BenchResult> {
  const options = { clients: 100, valSize: 256, members: 3, transport: "port", ...values };
  const { clients, valSize, rate, members, transport } = options;

  const row = ["put"];
  if (valSize !== 256) row.push(`${valSize} B`);
  if (rate) row.push(`${rate}/s`);
  row.push(`× ${clients}`);

  const varied = (["members", "transport"] as const).filter((list) => list in values);
  const text = varied.map((list) => nameValue(list, values[list])).join(", ");
  const settings = ["topology", ...varied.map((list) => `--${list}`)];

  return {
    name: text ? `${server} (${text})` : server,
    row: row.join(" "),
    clients: Number(clients),
    options,
    setup: { version: server, topology: `${members} over ${transport}`, settings: "on disk" },
    ...(text && { varied: { settings, text } }),
  };
}
