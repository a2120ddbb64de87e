// One run of the simulator: it plays the episodes of a seed, and tells the checkers what happens.
import { Prng } from "../../../src/base/prng.ts";
import { Checkers, progressMsMax } from "./checkers.ts";
import { longBytes } from "./memberSide.ts";
import type { Sample } from "./meter.ts";
import { Program } from "./program.ts";
import {
  activities,
  drawScenario,
  type Episode,
  type Network,
  pick,
  type Scenario,
  splitRandom,
} from "./scenario.ts";
import { VirtualTime } from "./virtualTime.ts";
import { type Trace, type Violation, World } from "./world.ts";

export interface SeedResult {
  readonly scenario: Scenario;
  readonly violation: Violation | undefined;
  readonly samples: readonly Sample[];
}

interface SeedOptions {
  readonly trace?: Trace | undefined;
  /** Changes the random numbers of the client and the gateway, and nothing else. */
  readonly variant?: number;
}

export type RunSeed = typeof runSeed;

export async function runSeed(seed: number, options: SeedOptions = {}): Promise<SeedResult> {
  const { trace, variant = 0 } = options;
  const random = new Prng(seed);
  const scenario = drawScenario(random);
  const time = new VirtualTime();
  const restoreTime = time.install(new Prng(random.bits32() + variant));

  // Capturing the stacks of errors would take most of the time.
  const { stackTraceLimit } = Error;
  if (trace === undefined) Error.stackTraceLimit = 0;
  try {
    const world = new World(time, splitRandom(random), scenario, trace);
    await new Run(world).play();
    const samples = world.meters.flatMap((meter) => meter.samples);
    return { scenario, violation: world.violation, samples };
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
    restoreTime();
  }
}

class Run {
  readonly #world: World;
  readonly #random: Prng;
  readonly #programs: readonly Program[];
  readonly #checkers: Checkers;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.createRandom();
    this.#programs = world.scenario.platforms.map(
      (platform, i) =>
        new Program(world, `${platform}-${i}`, platform, (program, error) =>
          this.#checkers.onError(program, error),
        ),
    );
    this.#checkers = new Checkers(world, this.#programs);
  }

  async play(): Promise<void> {
    const world = this.#world;
    const random = this.#random;
    const { time, scenario } = world;
    const { cluster } = world.routes;

    time.every(world.pauseMs, () => {
      const isLong = world.network.hasLongMessages && cluster.revision % 20 === 0;
      cluster.publish(isLong ? longBytes : 0);
    });
    time.every(500, () => this.#checkers.check());
    await time.pass(100);

    for (const [index, episode] of scenario.episodes.entries()) {
      this.#setNetwork(episode);
      for (const program of this.#programs) {
        if (program.activity === "idle" || random.oneIn(2)) this.#changeActivity(program);
      }

      await time.pass(1_000 + random.integer(2_000));
      await this.#playEpisode(episode);
      for (const meter of world.meters) meter.split({ episode: index + 1 });
    }
  }

  #changeActivity(program: Program): void {
    const activity = pick(this.#random, [...activities, "writing"] as const);
    this.#world.log(`${program.name} is ${activity}`);
    program.begin(activity);
  }

  #setNetwork(network: Network): void {
    const { delayMs, bytesPerMs, handshakeMs } = network;
    this.#world.network = network;
    this.#world.routes.handshakeMs = handshakeMs;
    for (const { link } of this.#programs) Object.assign(link, { delayMs, bytesPerMs });
  }

  async #playEpisode(episode: Episode): Promise<void> {
    const world = this.#world;
    const random = this.#random;
    const { time } = world;
    const durationMs = episode.isLong ? progressMsMax + 5_000 : 200 + random.integer(5_000);

    world.log(`fault ${episode.fault} of member ${episode.victim + 1}`);
    this.#checkers.onFault(episode);
    const heal = this.#inject(episode);
    const changing = pick(random, this.#programs);
    time.after(random.integer(durationMs), () => this.#changeActivity(changing));
    if (episode.hasLateReset) {
      time.after(durationMs - 4_000, () => {
        this.#checkers.onLateReset();
        world.routes.resetConnections();
      });
    }
    await time.pass(durationMs);

    world.log("the fault ends");
    this.#checkers.onHealed();
    heal();
    await time.pass(3_000);
  }

  /** @returns a function that ends the fault. */
  #inject({ fault, victim }: Episode): () => void {
    const { routes, time, scenario } = this.#world;
    const { cluster, stranger, hosts } = routes;
    const member = cluster.members[victim];
    const other = stranger.members[victim];
    if (fault === "none" || member === undefined || other === undefined) return () => {};

    if (fault === "reset") {
      routes.resetConnections();
      return () => {};
    }

    if (fault === "alarm") {
      cluster.hasAlarm = true;
      return () => {
        cluster.hasAlarm = false;
      };
    }

    routes.leadsToStranger = scenario.hasStranger;
    cluster.setCondition(member, fault === "replaced" ? "killed" : fault);
    const replacement = time.after(1_500, () => {
      if (fault === "replaced") hosts[victim] = other;
    });

    return () => {
      replacement.run = undefined;
      routes.leadsToStranger = false;
      if (hosts[victim] === other) {
        for (const side of [...other.sides]) side.reset();
      }
      hosts[victim] = member;
      cluster.setCondition(member, "healthy");
    };
  }
}
