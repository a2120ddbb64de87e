// Plants each cause of a limit in a real cluster, and checks that `bench --explain` names it. The
// results depend on timing, so this needs an idle machine and is not part of CI. Arguments select
// cases by name.
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import type { Cause } from "../../../bench/explain/explanation.ts";
import { projectRoot } from "../../support/paths.ts";
import { type Case, explain, isNamed } from "./case.ts";
import { existingClusterCases } from "./existingCluster.ts";

interface NewClusterCase {
  readonly name: string;
  readonly args: string;
  readonly cause: Cause;
  /** Must occur in the sentence or the advice. */
  readonly mentions?: string;
  readonly hasBusyLoop?: true;
}

/** On fewer cores, three busy members saturate the machine before any one thread. */
const threeBusyThreads: Cause = availableParallelism() > 3 ? "leader's thread" : "CPU limit";
/** V8 may count the time of `WriteTxn.put` for `putPlain`, into which it inlines it. */
const inPut = "CPU time is in put";

// biome-ignore format: one row per case
const newClusterCases: readonly NewClusterCase[] = [
  { name: "slow sync", args: "put --sync-delay 20ms", cause: "disk" },
  { name: "slow sync, one client", args: "put --sync-delay 10ms --clients 1", cause: "disk" },
  { name: "long round trip", args: "put --rtt 80ms", cause: "round trip" },
  { name: "busy loop", args: "put --members 1", cause: "leader's thread", mentions: inPut, hasBusyLoop: true },
  { name: "busy loop, three members", args: "put", cause: threeBusyThreads, mentions: inPut, hasBusyLoop: true },
  { name: "too few clients", args: "put --clients 1", cause: "number of clients" },
  { name: "saturated generator", args: "watch --members 1 --watchers 1000 --clients 10", cause: "load generator" },
  { name: "CPU limit, as root", args: "put --cpu-limit 0.25", cause: "CPU limit" },
];

const bundle = join(projectRoot, ".build", "bundle");

/** Copies the build, and makes its members spend some 300 µs on each put that they apply. */
function withBusyLoop(folder: string): string {
  cpSync(bundle, folder, { recursive: true, filter: (path) => !/\.(cache|map)$/.test(path) });
  const [name = ""] = readdirSync(folder).filter((file) => /^member-\w+\.cjs$/.test(file));
  const script = readFileSync(join(folder, name), "utf8");
  const loop = "{let n=0;for(let i=0;i<2e5;i++)n=n*31+i|0;globalThis.sum=n}";
  // On the same line, so that the index of source files stays valid.
  const planted = script.replace(
    /WriteTxn\s*=\s*class\s*\{.*?[;}\n]put\([^)]*\)\s*\{/s,
    `$&${loop}`,
  );
  if (planted === script) throw new Error(`${name} has no method WriteTxn.put`);
  writeFileSync(join(folder, name), planted);
  return folder;
}

const cases: readonly Case[] = [
  ...newClusterCases.map(({ name, args, cause, mentions, hasBusyLoop }) => ({
    name,
    causes: [cause],
    run: async () => {
      const entry = join(hasBusyLoop ? withBusyLoop(copy) : bundle, "main.js");
      return { ...(await explain(`${args} --duration 2s --warmup-time 3s`, entry)), mentions };
    },
  })),
  ...existingClusterCases,
];

const filters = process.argv.slice(2);
const selected = cases.filter(
  ({ name }) => filters.length === 0 || filters.some((text) => name.includes(text)),
);
if (selected.length === 0) throw new Error(`no case matches ${filters.join(" or ")}`);
// Within the project, so that the copy finds the installed packages.
const copy = mkdtempSync(join(projectRoot, ".build", "planted-"));
try {
  for (const one of selected) {
    if (!(await isNamed(one))) process.exitCode = 1;
  }
} finally {
  rmSync(copy, { recursive: true });
}
