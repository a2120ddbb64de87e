// The fault schedule of `quorlet dev --chaos`: one member or proxy at a time, determined by the seed.
import { errorMessage } from "../base/builtins.ts";
import { Prng } from "../base/prng.ts";
import { pause } from "../client/connection/retry.ts";
import type { ClientProxy } from "./clientProxy.ts";
import type { Cluster } from "./cluster.ts";
import { pauseMsMax, requireLinks } from "./faultOptions.ts";

const kinds = [
  "kill",
  "pause",
  "slow-disk",
  "hang-disk",
  "fill-disk",
  "partition",
  "flap",
  "slow-link",
] as const;

const clientKinds = ["isolate-client", "delay-client", "reset-client", "lose-response"] as const;

interface ChaosStep {
  readonly kind: (typeof kinds | typeof clientKinds)[number];
  /** The name of a member or a proxy. */
  readonly target: string;
  /** Time without faults before this one. */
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
  const [random, clientRandom] = [new Prng(seed), new Prng(seed + 1)];
  // A single member has no links.
  const memberKinds = members.length > 1 ? kinds : kinds.slice(0, kinds.indexOf("partition"));
  for (;;) {
    yield stepOf(random, memberKinds, members);
    if (proxies().length > 0) yield stepOf(clientRandom, clientKinds, proxies());
  }
}

function stepOf(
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
    print(`chaos: ${kind} ${target}${isMomentary ? "" : ` for ${durationSec}s`}`);
    try {
      await inject(cluster, step);
      if (isMomentary) continue;
      await pause(1_000 * durationSec, signal);
      if (signal.aborted) return;
      const isUnused =
        kind === "lose-response" && cluster.faults.proxies.find(target).isLossPending;
      if (isUnused) print(`chaos: no response was lost, since ${target} wrote nothing`);
      cluster.faults.heal();
      if (kinds.some((each) => each === kind)) await cluster.member(target).restart();
      print(`chaos: healed ${target}`);
    } catch (error) {
      // For example, the member was removed, or the proxy has no connection.
      if (!signal.aborted) print(`chaos: skipped: ${errorMessage(error)}`);
    }
  }
}

async function inject({ faults, members }: Cluster, { kind, target }: ChaosStep): Promise<void> {
  const onLinks = (apply: (peer: string) => void): void => {
    requireLinks(kind, members);
    for (const { name } of members) if (name !== target) apply(name);
  };
  const proxy = (): ClientProxy => faults.proxies.find(target);
  const delay = { latencyMs: 100, jitterMs: 50 };
  const actions: Record<ChaosStep["kind"], () => unknown> = {
    kill: () => faults.kill(target),
    pause: () => faults.pause(target, pauseMsMax),
    "slow-disk": () => faults.slowDisk(target, 100),
    "hang-disk": () => faults.hangDisk(target),
    "fill-disk": () => faults.fillDisk(target),
    partition: () => onLinks((peer) => faults.partition(target, peer)),
    flap: () => onLinks((peer) => faults.flap(target, peer, 1_000)),
    "slow-link": () => onLinks((peer) => faults.slowLink(target, peer, delay)),
    "isolate-client": () => proxy().isolate(),
    "delay-client": () => proxy().delay(delay),
    "reset-client": () => proxy().reset(),
    "lose-response": () => proxy().loseResponse(),
  };
  await actions[kind]();
}
