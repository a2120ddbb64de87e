// The fault schedule of `quorlet dev --chaos`. A seed chooses one member or proxy at a time.
import { errorMessage } from "../../base/builtins.ts";
import { Prng } from "../../base/prng.ts";
import { pause } from "../../client/connection/retry.ts";
import type { DashboardAction } from "../../protocol/faultActions.ts";
import type { Cluster } from "../cluster.ts";
import { executeAction } from "./actions.ts";
import { pauseMsMax } from "./faultOptions.ts";

const delay = { latencyMs: 100, jitterMs: 50, bytesPerSecond: 0 } as const;

// The faults by their printed names, without targets. Reordering them changes every schedule.
const memberFaults = {
  kill: { kind: "kill" },
  pause: { kind: "pause" },
  "slow-disk": { kind: "slowDisk", latencyMs: 100 },
  "hang-disk": { kind: "hangDisk" },
  "fill-disk": { kind: "fillDisk" },
  partition: { kind: "isolate" },
  flap: { kind: "flap", peer: "", periodMs: 1_000 },
  "slow-link": { kind: "slowLink", peer: "", ...delay },
} as const;
const clientFaults = {
  "isolate-client": { kind: "isolateClient" },
  "delay-client": { kind: "delayClient", ...delay },
  "reset-client": { kind: "resetClient" },
  "lose-response": { kind: "loseResponse" },
} as const;

const kinds = Object.keys(memberFaults) as readonly (keyof typeof memberFaults)[];
const clientKinds = Object.keys(clientFaults) as readonly (keyof typeof clientFaults)[];
const isMemberFault = (kind: string): kind is keyof typeof memberFaults => kind in memberFaults;

interface ChaosStep {
  readonly kind: (typeof kinds | typeof clientKinds)[number];
  /** The name of a member or a proxy. */
  readonly target: string;
  /** The time without faults before this one. */
  readonly waitSec: number;
  readonly durationSec: number;
}

/** While there are proxies, a client fault follows each member fault. */
export function* chaosSchedule(
  seed: number,
  members: readonly string[],
  proxies: () => readonly string[] = () => [],
): Generator<ChaosStep, never> {
  // Proxies do not change the member faults of a seed.
  const random = new Prng(seed);
  const clientRandom = new Prng(seed + 1);
  // A single member has no links, which "partition" and all later faults need.
  const memberKinds = members.length > 1 ? kinds : kinds.slice(0, kinds.indexOf("partition"));

  for (;;) {
    yield drawStep(random, memberKinds, members);
    if (proxies().length > 0) yield drawStep(clientRandom, clientKinds, proxies());
  }
}

function drawStep(
  random: Prng,
  choices: readonly ChaosStep["kind"][],
  targets: readonly string[],
): ChaosStep {
  return {
    kind: choices[random.integer(choices.length)] ?? "kill",
    target: targets[random.integer(targets.length)] ?? "",
    waitSec: 2 + random.integer(3),
    durationSec: 2 + random.integer(5),
  };
}

/** Runs until the signal is aborted. */
export async function runChaos(
  cluster: Cluster,
  seed: number,
  signal: AbortSignal,
  print: (line: string) => void,
): Promise<void> {
  const members = cluster.members.map(({ name }) => name);
  const proxies = (): readonly string[] => cluster.faults.proxies.all.map(({ name }) => name);

  for (const step of chaosSchedule(seed, members, proxies)) {
    await pause(1_000 * step.waitSec, signal);
    if (signal.aborted) return;

    const { kind, target, durationSec } = step;
    const isMomentary = kind === "reset-client";
    const duration = isMomentary ? "" : ` for ${durationSec}s`;
    print(`chaos: ${kind} ${target}${duration}`);

    try {
      await executeAction(cluster, toAction(cluster, step), pauseMsMax);
      if (isMomentary) continue;

      await pause(1_000 * durationSec, signal);
      if (signal.aborted) return;

      const isUnused =
        kind === "lose-response" && cluster.faults.proxies.find(target).isLossPending;
      if (isUnused) print(`chaos: no response was lost, since ${target} wrote nothing`);
      cluster.faults.heal();
      if (isMemberFault(kind)) await cluster.member(target).restart();
      print(`chaos: healed ${target}`);
    } catch (error) {
      // For example, the member was removed, or the proxy has no connection.
      if (!signal.aborted) print(`chaos: skipped: ${errorMessage(error)}`);
    }
  }
}

function toAction(cluster: Cluster, { kind, target }: ChaosStep): DashboardAction {
  return isMemberFault(kind)
    ? { ...memberFaults[kind], member: cluster.member(target).id.toString(16) }
    : { ...clientFaults[kind], proxy: target };
}
