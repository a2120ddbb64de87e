// Runs one action under load, then verifies the responses, the order per key, and convergence.
import { type Call, keySpace } from "../chaos/call.ts";
import type { Settled } from "../chaos/checkers/settled.ts";
import { Load } from "../chaos/load.ts";
import { Probe } from "../chaos/probe.ts";
import { describeFailure } from "../chaos/report.ts";
import { awaitProgress, checkHistory, keyCount } from "../chaos/verdict.ts";
import type { HostCluster } from "./hostCluster.ts";

/** Acts take many seconds; the history of each stays small enough to be searched. */
const thinkMsMax = 60;

export interface PhaseParts {
  readonly cluster: HostCluster;
  readonly settled: Settled;
  readonly seed: number;
  /** Notes down what is done. */
  readonly note: (what: string) => void;
}

export interface PhaseResult {
  readonly ms: number;
  readonly calls: number;
  readonly responseCount: number;
  readonly revisions: number;
  /** Longest interval without an acknowledged write. */
  readonly gapMs: number;
}

/** @throws with everything that is needed to understand it. */
export async function underLoad(
  { cluster, settled, seed, note }: PhaseParts,
  act: (note: (what: string) => void) => Promise<void>,
): Promise<PhaseResult> {
  const startMs = performance.now();
  const protocol: string[] = [];
  const noteHere = (what: string): void => {
    protocol.push(`${Math.round(performance.now() - startMs)} ms: ${what}`);
    note(what);
  };
  const space = keySpace(seed, keyCount);
  const before = new Probe(cluster.currentMembers());
  const floor = await before.awaitAll();
  before.close();
  const nowUs = (): number => Math.round((performance.now() - startMs) * 1000);
  const load = new Load({ seed, floor, space, cluster, nowUs, thinkMsMax });
  try {
    load.begin();
    await awaitProgress(load);
    await act(noteHere);
    const probe = new Probe(cluster.currentMembers());
    await probe.awaitAll();
    await awaitProgress(load);
    await load.end();
    const { names } = cluster.currentMembers();
    const last = await checkHistory({
      names,
      probe,
      settled,
      load,
      space,
      floor,
      referenceMember: seed,
    });
    probe.close();
    const { calls, responseCount } = load;
    const ms = performance.now() - startMs;
    return { ms, calls: calls.length, responseCount, revisions: last - floor, gapMs: gapMs(calls) };
  } catch (error) {
    await load.end().catch(() => {});
    const failure = error instanceof Error ? error : new Error(String(error));
    const { calls } = load;
    const report = { seed, ms: 0, healMs: 0, calls, protocol, revisions: 0, events: 0, streams: 0 };
    throw new Error(`${describeFailure({ ...report, failure })}\n${cluster.output}`, {
      cause: error,
    });
  }
}

function gapMs(calls: readonly Call[]): number {
  const writes = calls.filter(({ state, action }) => state === "done" && action.kind === "put");
  const times = writes.map(({ returnUs }) => returnUs).sort((a, b) => a - b);
  const gaps = times.map((time, i) => time - (times[i - 1] ?? time));
  return Math.max(0, ...gaps) / 1000;
}

export function describePhase({
  ms,
  calls,
  responseCount,
  revisions,
  gapMs: gap,
}: PhaseResult): string {
  const figures = [
    `${responseCount} of ${calls} calls answered`,
    `${revisions} revisions`,
    `no write answered for ${Math.round(gap)} ms at most`,
  ];
  return `${(ms / 1000).toFixed(1)} s, ${figures.join(", ")}`;
}
