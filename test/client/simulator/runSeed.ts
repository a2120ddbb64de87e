// One run of the simulator: it plays the episodes of a seed, and tells the checkers what happens.
import { Prng } from "../../../src/base/prng.ts";
import { Checkers, progressMsMax } from "./checkers.ts";
import { longBytes } from "./memberSide.ts";
import { Program } from "./program.ts";
import {
  activities,
  drawScenario,
  type Episode,
  type Network,
  pick,
  type Scenario,
} from "./scenario.ts";
import { VirtualTime } from "./virtualTime.ts";
import { type Trace, type Violation, World } from "./world.ts";

interface SeedResult {
  readonly scenario: Scenario;
  readonly violation: Violation | undefined;
}

export async function runSeed(seed: number, trace?: Trace): Promise<SeedResult> {
  const random = new Prng(seed);
  const scenario = drawScenario(random);
  const time = new VirtualTime();
  const restoreTime = time.install(random);

  // Capturing the stacks of errors would take most of the time.
  const { stackTraceLimit } = Error;
  if (trace === undefined) Error.stackTraceLimit = 0;
  try {
    const world = new World(time, random, scenario, trace);
    await new Run(world).play();
    return { scenario, violation: world.violation };
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
    restoreTime();
  }
}

class Run {
  readonly #world: World;
  readonly #programs: readonly Program[];
  readonly #checkers: Checkers;

  constructor(world: World) {
    this.#world = world;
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
    const { time, random, scenario } = world;
    const { cluster } = world.routes;

    time.every(world.pauseMs, () => {
      const isLong = world.network.hasLongMessages && cluster.revision % 20 === 0;
      cluster.publish(isLong ? longBytes : 0);
    });
    time.every(500, () => this.#checkers.check());
    await time.pass(100);

    for (const episode of scenario.episodes) {
      if (world.violation !== undefined) return;
      this.#setNetwork(episode);
      for (const program of this.#programs) {
        if (program.activity === "idle" || random.oneIn(2)) this.#changeActivity(program);
      }

      await time.pass(1_000 + random.integer(2_000));
      await this.#playEpisode(episode);
    }
  }

  #changeActivity(program: Program): void {
    const activity = pick(this.#world.random, [...activities, "writing"] as const);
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
    const { time, random } = world;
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
