// What all members and clients of a run share.

import { unreachable } from "../base/assert.ts";
import type { Prng } from "../base/prng.ts";
import type { Doubles } from "./doubles.ts";
import type { EventQueue } from "./eventQueue.ts";
import type { Sites } from "./faults/sites.ts";
import type { SeedConfig } from "./seedConfig.ts";
import type { Trace } from "./trace.ts";

export interface World {
  readonly queue: EventQueue;
  readonly random: Prng;
  readonly trace: Trace;
  readonly sites: Sites;
  readonly config: SeedConfig;
  readonly doubles: Doubles;
}

/** @throws {AssertionFailure} if there are no values. */
export const anyOf = <T>({ random }: World, values: readonly T[]): T =>
  values[random.integer(values.length)] ?? unreachable("there is nothing to choose from");
