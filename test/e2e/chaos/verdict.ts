// What is asked of every history, whatever befell the cluster: it went on, kept its promises, and
// all members hold the same.
import { setTimeout as wait } from "node:timers/promises";
import { checkRegisters } from "../../../src/simulator/checkers/registerCalls.ts";
import { check } from "../../../src/simulator/checkers/violation.ts";
import type { KeySpace } from "./call.ts";
import { checkRevisions } from "./checkers/revisions.ts";
import type { Settled } from "./checkers/settled.ts";
import type { Load } from "./load.ts";
import type { History, Probe } from "./probe.ts";

export const keyCount = 6;
export const pollMs = 5;
/** Responses required after healing, to show that the cluster makes progress. */
const progressResponses = 30;
const progressTimeoutMs = 30_000;

/** Resolves when the clients have received more responses. */
export async function awaitProgress(load: Load): Promise<void> {
  const fromMs = performance.now();
  const wanted = load.responseCount + progressResponses;
  while (load.responseCount < wanted) {
    const waitedMs = Math.round(performance.now() - fromMs);
    if (waitedMs > progressTimeoutMs) throw new Error(`clients get no answers for ${waitedMs} ms`);
    await wait(pollMs);
  }
}

export interface VerdictParts {
  /** Members, as the probe counts them. */
  readonly names: readonly string[];
  readonly probe: Probe;
  readonly settled: Settled;
  readonly load: Load;
  readonly space: KeySpace;
  /** Revision before the first call. */
  readonly floor: number;
  /** The member that is asked for what is settled. */
  readonly referenceMember: number;
  /** Additional checks against the history. */
  readonly extraCheck?: (history: History) => Promise<void>;
}

/** @returns the last revision. @throws a violation of the first promise that was not kept. */
export async function checkHistory(parts: VerdictParts): Promise<number> {
  const { names, probe, settled, load, space, floor, referenceMember, extraCheck } = parts;
  const last = await probe.awaitAll();
  check(
    last >= load.revisionMax,
    "revisions",
    () => `the members are at ${last}, clients were told of ${load.revisionMax}`,
  );
  const hashes = await Promise.all(names.map((_, at) => probe.hash(at, last)));
  const history = await probe.history(space, { from: floor, last });
  await extraCheck?.(history);
  checkRevisions(load.calls, space, history);
  checkRegisters(load.calls, space.keys);
  check(
    hashes.every((hash) => hash === hashes[0]),
    "equalState",
    () => `hashes of ${names.join()} at ${last}: ${hashes.join()}`,
  );
  settled.check(await probe.range(referenceMember % names.length, "k", "l"));
  settled.add(space, history.states.at(-1) ?? new Map(), load.calls);
  return last;
}
