// What the parts of one run share: the clock, the random numbers, the members and the result.
import type { Prng } from "../../../src/base/prng.ts";
import { Meter } from "./meter.ts";
import { Routes } from "./routes.ts";
import {
  crowdSizeMin,
  fastBytesPerMs,
  type Network,
  type Scenario,
  splitRandom,
} from "./scenario.ts";
import type { VirtualTime } from "./virtualTime.ts";

export interface Violation {
  readonly property: "Progress" | "Calm" | "Order" | "Identity" | "Busy" | "Waiting" | "simulator";
  readonly message: string;
  readonly atMs: number;
}

export type Trace = (line: string) => void;

export class World {
  readonly time: VirtualTime;
  readonly scenario: Scenario;
  readonly routes: Routes;
  readonly meters: Meter[] = [];
  /** The average time between two requests of a program, and between two events. */
  readonly pauseMs: number;
  network: Network = {
    delayMs: 1,
    bytesPerMs: fastBytesPerMs,
    handshakeMs: 0,
    hasLongMessages: false,
  };
  violation: Violation | undefined;

  readonly #random: Prng;
  readonly #trace: Trace | undefined;

  constructor(time: VirtualTime, random: Prng, scenario: Scenario, trace?: Trace) {
    this.time = time;
    this.#random = random;
    this.scenario = scenario;
    this.#trace = trace;
    this.pauseMs = scenario.clients.length >= crowdSizeMin ? 2_000 : 500;
    this.routes = new Routes(this);
  }

  /** Whether the route is a gateway that can check the members. */
  get isObserved(): boolean {
    return this.scenario.route === "follow" && this.scenario.gatewayHasLogin;
  }

  /** The names of programs end with their index. */
  isProgram(owner: string): boolean {
    return /-\d+$/.test(owner);
  }

  /** Each part of a run has its own numbers, so that the client's behaviour cannot shift them. */
  createRandom(): Prng {
    return splitRandom(this.#random);
  }

  createMeter(traits: readonly string[], activity: string): Meter {
    const meter = new Meter(this.time, traits, activity);
    this.meters.push(meter);
    return meter;
  }

  log(line: string): void {
    this.#trace?.(`${(this.time.nowMs / 1_000).toFixed(3)} ${line}`);
  }

  /** Only the first violation is kept. */
  fail(property: Violation["property"], message: string): void {
    this.log(`${property}: ${message}`);
    this.violation ??= { property, message, atMs: this.time.nowMs };
  }
}
