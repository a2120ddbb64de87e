// The second part of some seeds: one program, alone on a new cluster whose members have keys, is in
// one of the situations of `waitingSituations.ts`.
import type { Prng } from "../../../src/base/prng.ts";
import { ModelStore } from "./busy/store.ts";
import { Program, type ProgramListener } from "./program.ts";
import { type ClientSettings, drawScenario, pick, type Scenario } from "./scenario.ts";
import { type Situation, situations } from "./waitingSituations.ts";
import type { World } from "./world.ts";

const seedsPerSituation = 10;
const expiryMs = 500;
/** This only detects a hang. */
const runMsMax = 200_000;

const noListener: ProgramListener = {
  onDial: () => {},
  onServed: () => {},
  onWatchAccepted: () => {},
  onClosed: () => {},
  onError: () => {},
  onWritten: () => {},
};

export function findSituationOfSeed(seed: number): Situation | undefined {
  if (seed % seedsPerSituation !== 3) return undefined;
  return situations[Math.floor(seed / seedsPerSituation) % situations.length];
}

export function drawWaitingScenario(random: Prng, { proxy }: Situation): Scenario {
  const scenario = drawScenario(random);
  const platform = proxy ? "grpc" : (scenario.clients[0] as ClientSettings).platform;
  const plain = { timeoutMs: undefined, retryForMs: 0, isRepeatable: false, startsLate: false };

  return {
    ...scenario,
    route: pick(random, ["balancer", "endpoints"] as const),
    tokensExpire: false,
    proxy,
    advertisedHost: undefined,
    hasStrayMember: false,
    clients: [{ ...plain, platform, streamingMs: undefined }],
    episodes: [],
  };
}

export async function playSituation(world: World, { name, play }: Situation): Promise<void> {
  const { time, scenario } = world;
  const { cluster } = world.routes;
  const fail = (message: string): void => world.fail("Waiting", `(${name}) ${message}`);
  world.log(`a program waits (${name})`);

  const store = new ModelStore(() => time.nowMs);
  cluster.store = store;
  let isPublishing = false;
  store.history.onChange = () => {
    if (isPublishing) return;
    isPublishing = true;
    time.after(0, () => {
      isPublishing = false;
      cluster.publish(0);
    });
  };
  time.every(expiryMs, () => {
    if (cluster.hasLeader) store.expireLeases(expiryMs);
    else store.extendLeases();
    cluster.publish(0);
  });

  const program = new Program(world, 0, scenario.clients[0] as ClientSettings, noListener);
  const random = world.createRandom();
  let hasEnded = false;
  play({ time, cluster, store, program, random, fail })
    .catch((error: unknown) => fail(`a call fails with "${error}"`))
    .finally(() => {
      hasEnded = true;
    });

  const endMs = time.nowMs + runMsMax;
  while (!hasEnded && time.nowMs < endMs) await time.pass(100);
  if (!hasEnded) fail("a call does not end");
}
