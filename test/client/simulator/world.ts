// What the parts of one run share: the clock, the random numbers, the members and the result.
import type { Prng } from "../../../src/base/prng.ts";
import { Routes } from "./routes.ts";
import { crowdSizeMin, type Network, type Scenario } from "./scenario.ts";
import type { VirtualTime } from "./virtualTime.ts";

export interface Violation {
  readonly property: "Progress" | "Calm" | "Order" | "Identity" | "simulator";
  readonly message: string;
  readonly atMs: number;
}

export type Trace = (line: string) => void;

export class World {
  readonly time: VirtualTime;
  readonly random: Prng;
  readonly scenario: Scenario;
  readonly routes: Routes;
  /** The average time between two requests of a program, and between two events. */
  readonly pauseMs: number;
  network: Network = { delayMs: 1, bytesPerMs: 100_000, handshakeMs: 0, hasLongMessages: false };
  violation: Violation | undefined;

  readonly #trace: Trace | undefined;

  constructor(time: VirtualTime, random: Prng, scenario: Scenario, trace?: Trace) {
    this.time = time;
    this.random = random;
    this.scenario = scenario;
    this.#trace = trace;
    this.pauseMs = scenario.platforms.length >= crowdSizeMin ? 2_000 : 500;
    this.routes = new Routes(time, random, scenario, (line) => this.log(line));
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
