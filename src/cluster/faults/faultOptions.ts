// Validates the durations and delays of injected faults.

import { checkBound, describe } from "../../client/numbers.ts";
import { type OptionsOf, rejectUnknownOptions } from "../../client/unknownOptions.ts";
import type { LinkConditions } from "../../protocol/linkConditions.ts";

/** The longest duration of a pause, a delay or a period. */
export const pauseMsMax = 60_000;
const bytesPerSecondMin = 100;

export const conditionOptions: OptionsOf<LinkConditions> = {
  latencyMs: true,
  jitterMs: true,
  bytesPerSecond: true,
};

export function checkDuration(name: string, ms: number, least: number): void {
  if (typeof ms === "number" && ms >= least && ms <= pauseMsMax) return;
  throw new RangeError(
    `${name} must be between ${least} and ${pauseMsMax} ms; received ${describe(ms)}`,
  );
}

/** @returns undefined if the options name no condition. */
export function parseLinkConditions(
  method: string,
  options: LinkConditions,
  known: OptionsOf<LinkConditions> = conditionOptions,
): LinkConditions | undefined {
  if (typeof options !== "object" || options === null) {
    throw new TypeError(
      `options must be an object such as { latencyMs: 40 }; received ${describe(options)}`,
    );
  }
  rejectUnknownOptions(method, options, known);

  const { latencyMs = 0, jitterMs = 0, bytesPerSecond = 0 } = options;
  checkDuration("latencyMs", latencyMs, 0);
  checkDuration("jitterMs", jitterMs, 0);
  if (bytesPerSecond !== 0) checkBound("bytesPerSecond", bytesPerSecond, bytesPerSecondMin);

  if ((options.latencyMs ?? options.jitterMs ?? options.bytesPerSecond) === undefined) {
    return undefined;
  }
  return { latencyMs, jitterMs, bytesPerSecond };
}

export const noConditionsError = (method: string): RangeError =>
  new RangeError(`${method} requires latencyMs, jitterMs or bytesPerSecond`);

/** @throws {RangeError} if the cluster has no links between members. */
export function requireLinks(fault: string, members: readonly unknown[]): void {
  if (members.length < 2) {
    throw new RangeError(
      `${fault} affects the links between members, but the cluster has only one member; start more members, or use a proxy for faults between a client and the cluster`,
    );
  }
}
