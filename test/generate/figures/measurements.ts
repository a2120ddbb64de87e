// The commands behind the published figures. Each has a file of results in bench/results.
import { join } from "node:path";
import { unsentReason } from "../../../bench/failures.ts";
import type { BenchResult } from "../../../bench/result.ts";
import { projectRoot } from "../../support/paths.ts";

/** Each run of a command starts new clusters. */
export const repetitions = 5;

export interface Measurement {
  /** The variable that names the folder with `etcd`. Default: `QUORLET_ETCD_3_7`. */
  readonly etcdVariable?: string;
  /** The arguments of `quorlet bench`. */
  readonly commands: readonly string[];
}

const headline = "headline --peer etcd --rounds 1 --duration 3s";
const besideEtcd = "--peer etcd --transport ws --rounds 1";
const goPuts = `put ${besideEtcd} --client go`;
const goCommands = [
  `${goPuts} --warmup 0 --clients 1 --conns 1 --total 1500`,
  `${goPuts} --warmup 0 --total 15000`,
];
const warmGoCommands = [
  `${goPuts} --warmup 20000 --clients 1 --conns 1 --total 3000`,
  `${goPuts} --warmup 60000 --total 30000`,
];
const firstPuts = `put ${besideEtcd} --rate 200 --warmup 0 --duration 2s`;

export const gatewayFaults = [
  "gateway-leader-killed",
  "gateway-leader-cut-off",
  "gateway-follower-cut-off",
  "gateway-leader-frozen",
  "gateway-follower-frozen",
] as const;

export const measurements = {
  layers: { commands: ["layers --rounds 1"] },
  headline: { commands: [headline] },
  "long-load": {
    commands: [
      "conditions --peer etcd --conditions local --loads small-puts --rounds 1 --duration 15s --time-limit 1s",
    ],
  },
  "headline-etcd-3.5": {
    etcdVariable: "QUORLET_ETCD",
    commands: [headline],
  },
  curve: {
    commands: ["put --clients 1,10,100,1000 --peer etcd --rounds 1 --warmup-time 3s --duration 2s"],
  },
  "go-client": { commands: goCommands },
  "go-client-warm": { commands: warmGoCommands },
  "slow-disk": { commands: [`${firstPuts} --sync-delay 10ms`] },
  "small-cpu": { commands: [`${firstPuts} --cpu-limit 0.25`] },
  failover: {
    commands: ["failover leader-killed leader-unreachable --peer etcd --repetitions 1"],
  },
  "one-address": {
    commands: [`failover ${gatewayFaults.join(" ")} --peer etcd --repetitions 1`],
  },
  maintenance: {
    commands: [
      "scale-restart --maintenance --shuffled --keys 25000 --value-bytes 1024 --settle 500 --peer etcd",
    ],
  },
  tunnel: { commands: ["tunnel --rounds 1 --ms 2000"] },
} satisfies Record<string, Measurement>;

export type MeasurementName = keyof typeof measurements;

export const isMeasurementName = (name: string): name is MeasurementName =>
  Object.hasOwn(measurements, name);

/** The commands of one repetition, counted from 1. The servers take turns at being first. */
export function listCommands(name: MeasurementName, repetition: number): readonly string[] {
  const { commands }: Measurement = measurements[name];
  return commands.map((command) => {
    // `failover` observes both servers at the same time.
    const hasOrder = command.includes("--peer etcd") && !command.startsWith("failover");
    return hasOrder && repetition % 2 === 0 ? `${command} --peer-first` : command;
  });
}

export const isEtcd = ({ name }: { readonly name: string }): boolean => name.startsWith("etcd");

const splitLines = (output: string): readonly string[] => output.match(/.+\n/g) ?? [];

/**
 * On a slow machine, etcd cannot keep up with a fixed rate. The command then fails, but its results
 * are complete.
 */
export function hasOnlyEtcdMissedRate(stdout: string, stderr: string): boolean {
  // The command prints this line only after its last run.
  if (!stderr.endsWith(": operations failed\n")) return false;

  return splitLines(stdout).every((line) => {
    const result: BenchResult = JSON.parse(line);
    return Object.keys(result.errors).every((reason) => isEtcd(result) && reason === unsentReason);
  });
}

/** Sorts the JSON lines of a run, because charts take the first server as the one under test. */
export function moveEtcdLast(output: string): string {
  const lines = splitLines(output);
  const rank = (line: string): number => Number(isEtcd(JSON.parse(line)));
  return lines.toSorted((a, b) => rank(a) - rank(b)).join("");
}

export const resultPath = (name: MeasurementName): string =>
  join(projectRoot, "bench/results", `${name}.jsonl`);
