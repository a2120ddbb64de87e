// One run of the simulator: it plays the episodes of a seed, and tells the checkers what happens.
import { Prng } from "../../../src/base/prng.ts";
import { BusyRun, drawBusyScenario, findLoadOfSeed } from "./busy/busyRun.ts";
import { Checkers, progressMsMax, silentLossMs } from "./checkers.ts";
import { injectFault } from "./faults.ts";
import { longBytes } from "./memberSide.ts";
import type { Sample } from "./meter.ts";
import { Program } from "./program.ts";
import { drawScenarioOfSeed } from "./rareSituations.ts";
import {
  activities,
  type Episode,
  lacksQuorum,
  type Network,
  pick,
  type Scenario,
  splitRandom,
} from "./scenario.ts";
import { VirtualTime } from "./virtualTime.ts";
import { drawWaitingScenario, findSituationOfSeed, playSituation } from "./waitingRun.ts";
import { type Trace, type Violation, World } from "./world.ts";

/** Tokens also expire when a fault begins. */
const tokenTtlMs = 12_000;
/** The effects of an earlier activity or fault have ended after this time. */
const idleSettlingMs = 15_000;

export interface SeedResult {
  readonly scenario: Scenario;
  readonly violation: Violation | undefined;
  readonly samples: readonly Sample[];
}

interface SeedOptions {
  readonly trace?: Trace | undefined;
  /** Changes the random numbers of the client, the gateway and a balancer, and nothing else. */
  readonly variant?: number;
}

export type RunSeed = typeof runSeed;

export async function runSeed(seed: number, options: SeedOptions = {}): Promise<SeedResult> {
  const random = new Prng(seed);
  const scenario = drawScenarioOfSeed(seed, random);
  const { violation, meters } = await simulate(scenario, random, options, (world) =>
    new Run(world, options.variant ?? 0).play(),
  );
  const samples = meters.flatMap((meter) => meter.samples);

  if (violation !== undefined) return { scenario, violation, samples };

  const situation = findSituationOfSeed(seed);
  if (situation !== undefined) {
    const waiting = await simulate(
      drawWaitingScenario(random, situation),
      random,
      options,
      (world) => playSituation(world, situation),
    );
    return { scenario, violation: waiting.violation, samples };
  }

  const load = findLoadOfSeed(seed);
  if (load === undefined) return { scenario, violation, samples };

  const busy = await simulate(drawBusyScenario(random, load), random, options, (world) =>
    new BusyRun(world, load).play(),
  );
  return { scenario, violation: busy.violation, samples };
}

async function simulate(
  scenario: Scenario,
  random: Prng,
  { trace, variant = 0 }: SeedOptions,
  play: (world: World) => Promise<void>,
): Promise<World> {
  const time = new VirtualTime();
  const restoreTime = time.install(new Prng(random.bits32() + variant));

  // Capturing the stacks of errors would take most of the time.
  const { stackTraceLimit } = Error;
  if (trace === undefined) Error.stackTraceLimit = 0;
  try {
    const world = new World(time, splitRandom(random), scenario, trace);
    await play(world);
    return world;
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
    restoreTime();
  }
}

class Run {
  readonly #world: World;
  readonly #random: Prng;
  readonly #checkers: Checkers;
  readonly #programs: readonly Program[];

  constructor(world: World, variant: number) {
    const programs: Program[] = [];
    this.#world = world;
    this.#random = world.createRandom();
    this.#checkers = new Checkers(world, programs);
    this.#programs = programs;

    for (const [index, settings] of world.scenario.clients.entries()) {
      const program = new Program(world, index, settings, this.#checkers);
      for (let i = 0; i < variant % 16; i++) program.routeRandom.bits32();
      programs.push(program);
      if (!settings.startsLate) program.start();
    }
  }

  async play(): Promise<void> {
    const world = this.#world;
    const { time, scenario, routes } = world;

    time.every(world.pauseMs, () => {
      const isLong = world.network.hasLongMessages && routes.cluster.revision % 20 === 0;
      routes.cluster.publish(isLong ? longBytes : 0);
    });
    if (scenario.tokensExpire) time.every(tokenTtlMs, () => routes.cluster.expireTokens());
    time.every(500, () => this.#checkers.check());
    await time.pass(100);

    for (const [index, episode] of scenario.episodes.entries()) {
      await this.#prepare(episode);
      await this.#playFault(episode);
      for (const meter of world.meters) meter.split({ episode: index + 1 });
    }
  }

  #changeActivity(program: Program): void {
    const choices = program.settings.activities ?? ([...activities, "writing"] as const);
    const activity = pick(this.#random, choices);
    program.begin(program.settings.streamingMs === undefined ? activity : "streaming");
  }

  #setNetwork(network: Network): void {
    const { delayMs, bytesPerMs, handshakeMs } = network;
    this.#world.network = network;
    this.#world.routes.handshakeMs = handshakeMs;
    for (const link of this.#programs.flatMap(({ link, farLink }) => [link, farLink])) {
      Object.assign(link, { delayMs, bytesPerMs });
    }
  }

  async #prepare(episode: Episode): Promise<void> {
    const { time } = this.#world;
    const random = this.#random;
    this.#setNetwork(episode);

    if (episode.hasLongIdleTime) {
      for (const program of this.#programs) program.begin("idle");
      await time.pass(idleSettlingMs);
      this.#checkers.onIdleTimeBegun();
      await time.pass(45_000 + random.integer(30_000));
      this.#checkers.onIdleTimeEnded();
    }

    for (const program of this.#programs) {
      if (program.activity === "idle" || random.oneIn(2)) this.#changeActivity(program);
    }
    await time.pass(1_000 + random.integer(2_000));
  }

  async #playFault(episode: Episode): Promise<void> {
    const world = this.#world;
    const random = this.#random;
    const { time, routes, scenario } = world;
    const longMs =
      progressMsMax + 5_000 + (episode.fault === "restoredAfterSilence" ? silentLossMs : 0);
    const durationMs = episode.isLong ? longMs : 200 + random.integer(5_000);

    world.log(`fault ${episode.fault} of member ${episode.victim + 1}`);
    this.#checkers.onFault(episode);
    if (scenario.tokensExpire) routes.cluster.expireTokens();
    const heal = injectFault(world, episode, this.#programs);
    routes.cluster.failingFenceCount = episode.failingFenceCount;

    // Most happens before the clients have left the faulty member.
    const drawDelayMs = (): number =>
      random.integer(Math.min(durationMs, pick(random, [1_000, 4_000, durationMs])));
    const changing = pick(random, this.#programs);
    time.after(drawDelayMs(), () => this.#changeActivity(changing));

    for (const program of this.#programs) {
      if (program.hasStarted || episode !== scenario.episodes.at(-1)) continue;
      time.after(drawDelayMs(), () => {
        program.start();
        this.#changeActivity(program);
      });
    }

    if (episode.hasLateReset) {
      time.after(durationMs - 4_000, () => {
        this.#checkers.onLateReset();
        routes.resetConnections();
      });
    }
    await time.pass(durationMs);

    world.log("the fault ends");
    this.#checkers.onHealed();
    heal();
    // Without a quorum, the clients' progress can only be checked afterwards.
    await time.pass(lacksQuorum(episode.fault) ? progressMsMax + 1_000 : 3_000);
  }
}
