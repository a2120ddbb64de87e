// The second part of some seeds: a busy program, alone on a new cluster whose members have keys.
import { noLease } from "../../../../src/base/brand.ts";
import { emptyBytes, fromLatin1 } from "../../../../src/base/bytes.ts";
import type { Prng } from "../../../../src/base/prng.ts";
import type { Client } from "../../../../src/client/client.ts";
import type { Side } from "../cluster.ts";
import { injectFault } from "../faults.ts";
import { Program, type ProgramListener } from "../program.ts";
import {
  type ClientSettings,
  drawScenario,
  type Episode,
  type Fault,
  pick,
  type Scenario,
  splitRandom,
} from "../scenario.ts";
import type { World } from "../world.ts";
import { BusyProgram } from "./busyProgram.ts";
import type { Context, Outsider } from "./context.ts";
import { type LoadName, loadNames, loads, transfers } from "./loads.ts";
import { Observer } from "./observer.ts";
import {
  createObstructedUpload,
  isObstacle,
  type Obstacle,
  obstacles,
  obstructedDialsMax,
} from "./obstacles.ts";
import { ModelStore } from "./store.ts";

const seedsPerBusyProgram = 10;
const seedsPerObstacle = 20;
const ttlSec = 3;
const bytesPerMs = 100;
const pauseMs = 500;
/** A lease expires between one and two of these intervals after its TTL. */
const expiryMs = 50;
/** A call whose token has expired on its way is sent again, so a token must outlast a transfer. */
const tokenTtlMs = 2_000 * ttlSec;
const faultMs = 2_000 * ttlSec;
/** This only detects a hang. */
const stepMsMax = 300_000;

/** With `none`, the packets of all the program's connections are delayed until the fault ends. */
const faults: readonly Fault[] = [
  "none",
  "none",
  "killed",
  "frozen",
  "cutOff",
  "reset",
  "stopping",
];

/** The observer checks a busy program, so nothing else listens to it. */
const noListener: ProgramListener = {
  onDial: () => {},
  onServed: () => {},
  onWatchAccepted: () => {},
  onClosed: () => {},
  onError: () => {},
  onWritten: () => {},
};

/** @returns undefined if the seed has no busy program. */
export function findLoadOfSeed(seed: number): LoadName | Obstacle | undefined {
  if (seed % seedsPerObstacle === 6) {
    return obstacles[Math.floor(seed / seedsPerObstacle) % obstacles.length];
  }
  if (seed % seedsPerBusyProgram !== 1) return undefined;
  return loadNames[Math.floor(seed / seedsPerBusyProgram) % loadNames.length];
}

export function drawBusyScenario(random: Prng, load: LoadName | Obstacle): Scenario {
  const scenario = drawScenario(random);
  const needsLogin = random.oneIn(2);
  const { platform } = scenario.clients[0] as ClientSettings;
  const plain = { timeoutMs: undefined, retryForMs: 0, isRepeatable: false, startsLate: false };
  const episode = { ...(scenario.episodes[0] as Episode), fault: pick(random, faults) };
  // With only its first connection, a program has no time for a login or a failover.
  const hasOtherFaults = !isObstacle(load);

  return {
    ...scenario,
    needsLogin,
    tokensExpire: needsLogin && hasOtherFaults,
    gatewayHasLogin: true,
    proxy: undefined,
    advertisedHost: undefined,
    hasStrayMember: scenario.route === "balancer" && hasOtherFaults,
    clients: [{ ...plain, platform, streamingMs: undefined }],
    episodes: random.oneIn(3) && hasOtherFaults ? [episode] : [],
  };
}

export class BusyRun {
  readonly #world: World;
  readonly #load: LoadName | Obstacle;
  readonly #random: Prng;
  readonly #store: ModelStore;
  readonly #observer: Observer;
  readonly #program: Program;
  #tokenExpiryCount = 0;

  constructor(world: World, load: LoadName | Obstacle) {
    const { time, scenario } = world;
    const { platform } = scenario.clients[0] as ClientSettings;
    const login = scenario.needsLogin ? ", login" : "";
    const fault = scenario.episodes.length > 0 ? ", fault" : "";
    const subject = `${load}, ${platform}, ${scenario.route}${login}${fault}`;
    const fail = (message: string): void => world.fail("Busy", `(${subject}) ${message}`);
    world.log(`a busy program begins (${subject})`);

    this.#world = world;
    this.#load = load;
    this.#random = world.createRandom();
    this.#store = new ModelStore(() => time.nowMs);
    this.#observer = new Observer(this.#store.history, fail);
    this.#program = new Program(world, 0, scenario.clients[0] as ClientSettings, noListener);
  }

  async play(): Promise<void> {
    const { time, routes, scenario } = this.#world;
    const program = this.#program;
    this.#startCluster();
    program.link.bytesPerMs = bytesPerMs;

    const busy = new BusyProgram(this.#createContext(program.start()));
    await this.#complete(busy, busy.start());
    await time.pass(500);
    const { dialCount } = program;
    const connectionCount = program.listOpenConnections().length;

    routes.leadsToOtherCluster = scenario.hasStrayMember;
    const faultStartMs = 100 + this.#random.integer(1_000 * ttlSec);
    for (const episode of scenario.episodes) time.after(faultStartMs, () => this.#inject(episode));
    const name = this.#load;
    const load = isObstacle(name) ? createObstructedUpload(time, program, name) : loads[name];
    await this.#complete(busy, busy.runRound(name, load));
    if (scenario.episodes.length > 0) await time.pass(faultMs);

    await this.#complete(busy, busy.finish());
    await time.pass(1_000 * ttlSec);
    this.#checkConnections(program.dialCount - dialCount, connectionCount);
  }

  #startCluster(): void {
    const { time, routes, scenario } = this.#world;
    const { cluster, otherCluster } = routes;
    const store = this.#store;
    cluster.store = store;

    let publishedRevision = 0;
    store.history.onChange = (change) => {
      this.#observer.onChange(change);
      if (change.revision > publishedRevision) time.after(0, () => cluster.publish(0));
      publishedRevision = change.revision;
    };

    time.every(expiryMs, () => {
      if (cluster.hasLeader) store.expireLeases(expiryMs);
      else store.extendLeases();
    });
    // This lets the waiting requests time out.
    time.every(500, () => cluster.publish(0));

    const expireTokens = (): void => {
      this.#tokenExpiryCount++;
      cluster.expireTokens();
    };
    time.after(this.#random.integer(tokenTtlMs), () => {
      if (!scenario.tokensExpire) return;
      expireTokens();
      time.every(tokenTtlMs, expireTokens);
    });

    const onStray = ({ owner }: Side): void =>
      this.#observer.fail(`${owner} has sent a request to another cluster`);
    otherCluster.listener = { onRequest: onStray, onRenewal: onStray };
  }

  #createContext(client: Client): Context {
    const { time } = this.#world;
    const store = this.#store;
    const random = splitRandom(this.#random);
    const plain = { rangeEnd: emptyBytes, prevKv: false, ignoreValue: false, ignoreLease: false };

    const outsider: Outsider = {
      put: async (key, value) => {
        store.put({ ...plain, key: fromLatin1(key), value: fromLatin1(value), lease: noLease });
      },
      delete: async (key) => {
        store.deleteRange({ ...plain, key: fromLatin1(key) });
      },
      compact: async (revision) => {
        store.compactRevision = revision;
      },
      catchUp: async () => {},
    };

    return {
      client,
      observer: this.#observer,
      outsider,
      ttlSec,
      bytesPerMs,
      pauseMs,
      sleep: (delayMs) => time.sleep(delayMs),
      block: (durationMs) => {
        time.nowMs += durationMs;
      },
      draw: (below) => random.integer(below),
    };
  }

  #inject(episode: Episode): void {
    const world = this.#world;
    const { link } = this.#program;
    const isPartition = episode.fault === "none";
    world.log(isPartition ? "the program is cut off" : `member ${episode.victim + 1} fails`);
    this.#observer.hadFault = true;

    const heal = injectFault(world, episode, [this.#program]);
    const { delayMs } = link;
    if (isPartition) link.delayMs = faultMs;
    world.time.after(faultMs, () => {
      link.delayMs = delayMs;
      heal();
    });
  }

  /** Lets time pass until a step of the program has ended. */
  async #complete(busy: BusyProgram, step: Promise<void>): Promise<void> {
    const { time } = this.#world;
    const endMs = time.nowMs + stepMsMax;
    let hasEnded = false;
    void step.then(() => {
      hasEnded = true;
    });

    while (!hasEnded && time.nowMs < endMs) await time.pass(100);
    if (!hasEnded) this.#observer.fail(`these do not end: ${[...busy.running].join(", ")}`);
  }

  #checkConnections(dialCount: number, formerCount: number): void {
    const observer = this.#observer;
    // An expired token ends the stream of renewals, and with it the second connection.
    const openingsMax = 2 + this.#tokenExpiryCount;
    // A connection that leads to the stray member is refused, and another one is dialled.
    const transferDialsMax = openingsMax + (this.#world.scenario.hasStrayMember ? 10 : 0);
    let dialsMax = 0;
    if (isObstacle(this.#load)) dialsMax = obstructedDialsMax;
    else if (transfers.includes(this.#load)) dialsMax = transferDialsMax;
    if (dialCount > dialsMax) observer.failUnlessFault(`the client has dialled ${dialCount} times`);

    const count = this.#program.listOpenConnections().length;
    observer.expectUnlessFault("the connections after the last lease", count, formerCount);
  }
}
