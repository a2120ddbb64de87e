// The fault schedule of `quorlet dev --chaos`: one member at a time, determined by the seed.
import { Prng } from "../base/prng.ts";
import { pause } from "../client/connection/retry.ts";
import type { Cluster } from "./cluster.ts";
import { pauseMsMax } from "./faults.ts";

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

interface ChaosStep {
  readonly kind: (typeof kinds)[number];
  readonly member: string;
  /** Time without faults before this one. */
  readonly waitSec: number;
  readonly durationSec: number;
}

export function* chaosSchedule(
  seed: number,
  members: readonly string[],
): Generator<ChaosStep, never> {
  const random = new Prng(seed);
  // A single member has no links.
  const kindCount = members.length > 1 ? kinds.length : kinds.indexOf("partition");
  for (;;) {
    yield {
      kind: kinds[random.integer(kindCount)] ?? "kill",
      member: members[random.integer(members.length)] ?? "",
      waitSec: 2 + random.integer(3),
      durationSec: 2 + random.integer(5),
    };
  }
}

/** Runs until the signal is aborted. */
export async function runChaos(
  cluster: Cluster,
  seed: number,
  signal: AbortSignal,
  print: (line: string) => void,
): Promise<void> {
  for (const step of chaosSchedule(
    seed,
    cluster.members.map(({ name }) => name),
  )) {
    await pause(1_000 * step.waitSec, signal);
    if (signal.aborted) return;
    print(`chaos: ${step.kind} ${step.member} for ${step.durationSec}s`);
    try {
      await inject(cluster, step);
      await pause(1_000 * step.durationSec, signal);
      if (signal.aborted) return;
      cluster.faults.heal();
      await cluster.member(step.member).restart();
      print(`chaos: healed ${step.member}`);
    } catch (error) {
      // For example, the member was removed.
      if (!signal.aborted) print(`chaos: ${error}`);
    }
  }
}

async function inject({ faults, members }: Cluster, { kind, member }: ChaosStep): Promise<void> {
  const onLinks = (apply: (peer: string) => void): void => {
    for (const { name } of members) if (name !== member) apply(name);
  };
  const actions: Record<ChaosStep["kind"], () => unknown> = {
    kill: () => faults.kill(member),
    pause: () => faults.pause(member, pauseMsMax),
    "slow-disk": () => faults.slowDisk(member, 100),
    "hang-disk": () => faults.hangDisk(member),
    "fill-disk": () => faults.fillDisk(member),
    partition: () => onLinks((peer) => faults.partition(member, peer)),
    flap: () => onLinks((peer) => faults.flap(member, peer, 1_000)),
    "slow-link": () =>
      onLinks((peer) => faults.slowLink(member, peer, { latencyMs: 100, jitterMs: 50 })),
  };
  await actions[kind]();
}
