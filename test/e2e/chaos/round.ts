// Runs one seed on the cluster: load and faults, then healing, then verification.
import { setTimeout as wait } from "node:timers/promises";
import { Prng } from "../../../src/base/prng.ts";
import { check } from "../../../src/simulator/checkers/violation.ts";
import { type Call, isSamePair, type KeySpace, keySpace } from "./call.ts";
import type { Members } from "./checkers/members.ts";
import type { Settled } from "./checkers/settled.ts";
import { checkWatch } from "./checkers/watches.ts";
import type { ClusterHandle } from "./clusterHandle.ts";
import { makeHeavyCalls } from "./heavy.ts";
import { LeaseLoad } from "./leases.ts";
import { Load } from "./load.ts";
import { memberNames } from "./orders.ts";
import type { History, Probe } from "./probe.ts";
import { describeStep, drawSchedule, faultsMs, type Kind, type Step } from "./schedule.ts";
import { awaitProgress, checkHistory, keyCount, pollMs } from "./verdict.ts";
import { Watcher } from "./watcher.ts";

/** From the last write until all watchers have heard of it. */
const watchMsMax = 30_000;
/** A round of heavy calls is long, and its history must stay short enough to be checked. */
const heavyThinkMsMax = 200;

export interface RoundParts {
  readonly cluster: ClusterHandle;
  readonly probe: Probe;
  readonly settled: Settled;
  readonly members: Members;
  /** The fault kinds to inject; all of them by default. */
  readonly faultKinds?: readonly Kind[] | undefined;
  /** Replaces the faults with heavy calls over this many keys. */
  readonly heavyKeys?: number | undefined;
}

export interface RoundReport {
  readonly seed: number;
  readonly ms: number;
  /** Time from the heal command until all members responded. */
  readonly healMs: number;
  readonly calls: readonly Call[];
  /** What was done, to whom and when. */
  readonly protocol: readonly string[];
  readonly revisions: number;
  /** Events that watchers received, and the streams that they used. */
  readonly events: number;
  readonly streams: number;
  /** Responses about leases. */
  readonly leases?: number;
  /** Stores that were rebuilt during the faults. */
  readonly storeRebuilds?: number;
  readonly failure: Error | undefined;
}

export function runRound(seed: number, parts: RoundParts): Promise<RoundReport> {
  return new Round(seed, parts).run();
}

class Round {
  readonly #seed: number;
  readonly #parts: RoundParts;
  readonly #startMs = performance.now();
  readonly #protocol: string[] = [];
  readonly #watchers: Watcher[] = [];
  #load: Load | undefined;
  #leases: LeaseLoad | undefined;
  #healMs = 0;
  #revisions = 0;
  #storeRebuilds = 0;

  constructor(seed: number, parts: RoundParts) {
    this.#seed = seed;
    this.#parts = parts;
  }

  async run(): Promise<RoundReport> {
    const failure = await this.#play().then(
      () => undefined,
      (error: unknown) => (error instanceof Error ? error : new Error(String(error))),
    );
    await this.#load?.end().catch(() => {});
    await this.#leases?.end().catch(() => {});
    await Promise.all(this.#watchers.map((watcher) => watcher.end()));
    return {
      seed: this.#seed,
      ms: this.#nowMs(),
      healMs: this.#healMs,
      calls: this.#load?.calls ?? [],
      protocol: this.#protocol,
      revisions: this.#revisions,
      events: this.#watchers.reduce((sum, { events }) => sum + events.length, 0),
      streams: this.#watchers.reduce((sum, { streams }) => sum + streams, 0),
      leases: this.#leases?.checkedCount ?? 0,
      storeRebuilds: this.#storeRebuilds,
      failure,
    };
  }

  async #play(): Promise<void> {
    const { cluster, probe, heavyKeys } = this.#parts;
    const space = keySpace(this.#seed, keyCount);
    const floor = await probe.awaitAll();
    const terms = heavyKeys === undefined ? "" : await probe.terms();
    const nowUs = (): number => Math.round(this.#nowMs() * 1000);
    const pace = heavyKeys === undefined ? {} : { thinkMsMax: heavyThinkMsMax };
    const load = new Load({ seed: this.#seed, floor, space, cluster, nowUs, ...pace });
    const leases = new LeaseLoad({ seed: this.#seed, cluster, nowUs });
    this.#load = load;
    this.#leases = leases;
    this.#watch(space, floor);
    load.begin();
    leases.begin();
    const compaction = this.#compact(floor);
    const defragmenting = this.#defragment();
    await (heavyKeys === undefined ? this.#injectFaults() : this.#runHeavyCalls(heavyKeys));
    await this.#heal(load);
    await compaction;
    await defragmenting;
    await load.end();
    await leases.end();
    await this.#check(load, floor);
    if (heavyKeys !== undefined) await this.#checkTerms(terms);
    await this.#shrink();
  }

  /** Remove added members, so that every round starts alike. */
  async #shrink(): Promise<void> {
    const { cluster, probe, members } = this.#parts;
    members.agree(await probe.lists());
    const target = await cluster.order({ kind: "shrink" });
    this.#protocol.push(`${Math.round(this.#nowMs())} ms: remove ${target}`);
    members.settled(await probe.lists());
  }

  #watch({ from, to, keys }: KeySpace, after: number): void {
    const { cluster } = this.#parts;
    const [key = from] = keys;
    const ranges = [
      { from, to, prevKv: true, isSlow: false },
      { from, to, prevKv: false, isSlow: false },
      { from: key, to: undefined, prevKv: false, isSlow: false },
      { from, to, prevKv: true, isSlow: true },
    ];
    for (const [i, range] of ranges.entries()) {
      const random = new Prng(this.#seed * 100 + 50 + i);
      const watcher = new Watcher({ range, after, cluster, random });
      this.#watchers.push(watcher);
      watcher.begin();
    }
  }

  /** Compact the history before the round while it runs. The checkers need the rest. */
  async #compact(floor: number): Promise<void> {
    const random = new Prng(this.#seed * 100 + 70);
    await wait(random.integer(faultsMs));
    const at = random.integer(memberNames.length);
    await this.#parts.probe.compact(at, floor);
    this.#protocol.push(`${Math.round(this.#nowMs())} ms: compact ${floor} at ${memberNames[at]}`);
  }

  /** In every other round one member builds its store anew again and again, killed or not. */
  async #defragment(): Promise<void> {
    const random = new Prng(this.#seed * 100 + 80);
    if (random.oneIn(2)) return;
    const at = random.integer(memberNames.length);
    while (this.#nowMs() < faultsMs) {
      if (await this.#parts.probe.defragment(at)) this.#storeRebuilds++;
      else await wait(pollMs);
    }
    this.#protocol.push(`${memberNames[at]} built its store anew ${this.#storeRebuilds} times`);
  }

  /** Steps do not wait for each other: a kill may still be under way when the next one comes. */
  async #injectFaults(): Promise<void> {
    const underWay: Promise<void>[] = [];
    for (const step of drawSchedule(this.#seed, this.#parts.faultKinds)) {
      await wait(Math.max(0, step.atMs - this.#nowMs()));
      underWay.push(this.#act(step));
    }
    await wait(Math.max(0, faultsMs - this.#nowMs()));
    await Promise.all(underWay);
  }

  async #runHeavyCalls(keys: number): Promise<void> {
    const { endpoints } = this.#parts.cluster;
    await makeHeavyCalls({ seed: this.#seed, endpoints, keys }, (line) =>
      this.#protocol.push(`${Math.round(this.#nowMs())} ms: ${line}`),
    );
  }

  async #act(step: Step): Promise<void> {
    const { cluster } = this.#parts;
    const { act } = step;
    const fromMs = Math.round(this.#nowMs());
    let met: string;
    try {
      met = await (act.kind === "killProcess" ? cluster.killProcess() : cluster.order(act));
    } catch (error) {
      if (act.kind === "killProcess") throw error;
      met = `not done: ${error instanceof Error ? error.message : error}`;
    }
    const toMs = Math.round(this.#nowMs());
    this.#protocol.push(`${fromMs} to ${toMs} ms: ${describeStep(step)} (${met})`);
  }

  async #heal(load: Load): Promise<void> {
    const { cluster, probe } = this.#parts;
    const fromMs = this.#nowMs();
    const target = await cluster.order({ kind: "heal" });
    await probe.awaitAll();
    this.#healMs = this.#nowMs() - fromMs;
    this.#protocol.push(
      `${Math.round(fromMs)} to ${Math.round(this.#nowMs())} ms: heal (${target})`,
    );
    await awaitProgress(load);
  }

  async #check(load: Load, floor: number): Promise<void> {
    const { cluster, probe, settled } = this.#parts;
    const [accident] = cluster.unexpectedFailures;
    check(accident === undefined, "accidents", () => accident ?? "");
    const last = await checkHistory({
      names: cluster.names,
      probe,
      settled,
      load,
      floor,
      space: keySpace(this.#seed, keyCount),
      referenceMember: this.#seed,
      extraCheck: (history) => this.#checkWatches(keySpace(this.#seed, keyCount), history),
    });
    this.#revisions = last - floor;
  }

  async #checkTerms(before: string): Promise<void> {
    const after = await this.#parts.probe.terms();
    check(after === before, "term", () => `terms went from ${before} to ${after} without a fault`);
  }

  async #checkWatches({ keys }: KeySpace, history: History): Promise<void> {
    const fromMs = this.#nowMs();
    for (const watcher of this.#watchers) watcher.stopStalling();
    for (const watcher of this.#watchers) {
      const { range } = watcher;
      const last = lastChange(history, range.to === undefined ? [range.from] : keys);
      while (watcher.fault === undefined && watcher.confirmedRevision < last) {
        // The checker reports what is missing.
        if (this.#nowMs() - fromMs > watchMsMax) break;
        await wait(pollMs);
      }
      if (watcher.fault !== undefined) throw watcher.fault;
      checkWatch(watcher.events, range, { keys, history });
    }
  }

  #nowMs(): number {
    return performance.now() - this.#startMs;
  }
}

/** Highest revision that changed one of `keys`; 0 for none. */
function lastChange({ from, states }: History, keys: readonly string[]): number {
  for (let i = states.length - 1; i > 0; i--) {
    const before = states[i - 1];
    const after = states[i];
    if (keys.some((key) => !isSamePair(before?.get(key), after?.get(key)))) return from + i;
  }
  return 0;
}
