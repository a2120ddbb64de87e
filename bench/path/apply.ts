// apply: encoded commands into the state machine of one member and the store behind it. No network, no
// log. A turn applies one entry, as a member does, and hands what waits to the store as a member does.

import { PerformanceObserver } from "node:perf_hooks";
import { LogIndex, Term } from "../../src/base/brand.ts";
import { systemClock } from "../../src/base/system.ts";
import { flushRows, StoreWriter } from "../../src/member/store/storeWriter.ts";
import { EntryKind } from "../../src/raft/types.ts";
import { Applier } from "../../src/state/apply/applier.ts";
import type { Engine } from "../../src/storage/engine.ts";
import { defaultMapBytes, LmdbEngine } from "../../src/storage/lmdb/lmdbEngine.ts";
import { MemoryEngine } from "../../src/storage/memory/memoryEngine.ts";
import { samplingIntervalUs } from "../explain/profiles.ts";
import { profileOwnThread, type ThreadProfile } from "../explain/threadProfiler.ts";
import { removeDir, tempDir } from "../harness/tempDir.ts";
import { coarseBuckets, latencyMs, newLatencies, recordMs } from "../load/histogram.ts";
import { timelineMs } from "../load/timeline.ts";
import { machineFacts } from "../measure/machine.ts";
import { machineUsage, ownUsage } from "../measure/usage.ts";
import type { ApplyOptions } from "../options.ts";
import type { BenchResult } from "../result.ts";
import { warningsOf } from "../warnings.ts";
import { atRandom, eachOnce, stamp } from "./entries.ts";

/** Commands made beforehand and applied again and again; new keys need one each. */
const ringCommandsMax = 200_000;
/** Rows that wait for a slow store; then nothing is applied until it has caught up. */
const waitingRowsMax = 16 * flushRows;

/** The profile is present with --explain. */
export type ApplyResult = readonly [BenchResult, ThreadProfile?];

export async function runApply(options: ApplyOptions, round: number): Promise<ApplyResult> {
  const store = openStore(options);
  try {
    const path = new ApplyPath(store.engine, options.wanted);
    if (!options.newKeys) {
      await path.applyAll(eachOnce(options, options.keySpace), options.keySpace);
      await path.drain();
    }
    const { newKeys, total } = options;
    const entries = newKeys
      ? eachOnce(options, total)
      : atRandom(options, Math.min(total, ringCommandsMax));
    const identity = { round, machine: machineFacts() };
    globalThis.gc?.();
    const measure = () => measured(path, entries, options, identity);
    return options.explain
      ? await profileOwnThread("m1", samplingIntervalUs(), measure)
      : [await measure()];
  } finally {
    await store.close();
  }
}

/** State machine and store as a member has them. */
class ApplyPath {
  readonly #applier: Applier;
  readonly #writer: StoreWriter | undefined;
  readonly #needsResults: boolean;
  readonly latencies = newLatencies();
  readonly timeline: number[] = [];
  #sequence = 0;
  #fault: Error | undefined;

  /** @param engine undefined: batches are taken and thrown away. */
  constructor(engine: Engine | undefined, wanted: boolean) {
    this.#needsResults = wanted;
    const behind = engine ?? new MemoryEngine({ defer: (run) => void setImmediate(run) });
    this.#applier = Applier.open(behind);
    if (engine === undefined) return;
    const onDone = (error: Error | undefined): void => {
      this.#fault ??= error;
    };
    this.#writer = new StoreWriter({
      log: { appliedIndex: 0, durableIndex: 0 },
      clock: systemClock,
      engine,
      source: this.#applier,
      onDone,
    });
  }

  get revision(): number {
    return this.#applier.revision;
  }

  async applyAll(entries: readonly Uint8Array[], total: number): Promise<number> {
    const startedMs = performance.now();
    const from = this.revision;
    for (let at = 0; this.revision - from < total; at = (at + 1) % entries.length) {
      const entry = entries[at];
      if (entry === undefined) break;
      const beganMs = performance.now();
      this.#apply(entry);
      const nowMs = performance.now();
      recordMs(this.latencies, nowMs - beganMs);
      const slot = Math.floor((nowMs - startedMs) / timelineMs);
      this.timeline[slot] = this.revision - from;
      await this.#turn();
    }
    return this.revision - from;
  }

  /** Until the store holds everything. */
  async drain(): Promise<void> {
    if (this.#writer === undefined) return;
    while (this.#applier.unflushedRows > 0 || this.#isWriting) await this.#turn();
  }

  #apply(data: Uint8Array): void {
    const index = LogIndex(this.#applier.applied + 1);
    stamp(data, ++this.#sequence);
    this.#applier.apply({ term: Term(1), index, kind: EntryKind.normal, data }, this.#needsResults);
  }

  get #isWriting(): boolean {
    return this.#writer !== undefined && this.#writer.taken > this.#writer.written;
  }

  async #turn(): Promise<void> {
    do {
      if (this.#writer === undefined) this.#discardRows();
      else this.#writer.turn();
      await new Promise((resolve) => setImmediate(resolve));
      if (this.#fault !== undefined) throw this.#fault;
    } while (this.#applier.unflushedRows > waitingRowsMax);
  }

  #discardRows(): void {
    if (this.#applier.unflushedRows < flushRows) return;
    if (this.#applier.takeBatch() !== undefined) this.#applier.batchWritten();
  }
}

async function measured(
  path: ApplyPath,
  entries: readonly Uint8Array[],
  options: ApplyOptions,
  { round, machine }: Pick<BenchResult, "round" | "machine">,
): Promise<BenchResult> {
  path.latencies.counts.fill(0);
  Object.assign(path.latencies, { count: 0, sumMs: 0, maxMs: 0 });
  path.timeline.length = 0;
  let gcMs = 0;
  const observer = new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) gcMs += duration;
  });
  observer.observe({ entryTypes: ["gc"] });
  const before = { own: ownUsage(), machine: machineUsage(), atMs: performance.now() };
  const done = await path.applyAll(entries, options.total);
  await path.drain();
  const after = { own: ownUsage(), machine: machineUsage(), atMs: performance.now() };
  observer.disconnect();
  const wallMs = after.atMs - before.atMs;
  const systemMs = after.own.systemMs - before.own.systemMs;
  const cpuMs = after.own.userMs - before.own.userMs + systemMs;
  const busyMs = after.machine.busyMs - before.machine.busyMs;
  const result = {
    name: "quorlet",
    row: rowOf(options),
    verb: "apply" as const,
    round,
    done,
    clients: 0,
    conns: 0,
    errors: {},
    elapsedSec: wallMs / 1000,
    perSec: (done * 1000) / wallMs,
    // Of an entry with all its commands.
    latencyMs: latencyMs(path.latencies),
    buckets: coarseBuckets(path.latencies),
    timeline: { everyMs: timelineMs, counts: differences(path.timeline) },
    server: {
      cpuUs: (cpuMs * 1000) / done,
      systemUs: (systemMs * 1000) / done,
      rssMiB: after.own.rssMiB,
      anonMiB: after.own.anonMiB,
      gcMs,
      opsPerEntry: options.batch,
    },
    load: { cpuUs: 0, busy: 0 },
    foreignCores: Math.max(0, busyMs - cpuMs) / wallMs,
    stealCores: (after.machine.stealMs - before.machine.stealMs) / wallMs,
    options,
    machine,
  };
  return { ...result, warnings: warningsOf(result, { total: options.total, rate: 0 }) };
}

function rowOf({ newKeys, keySpace, valSize, store, wanted }: ApplyOptions): string {
  const keys = newKeys ? "new keys" : `${keySpace} keys`;
  return `apply ${keys}, ${valSize} B, store ${store}${wanted ? ", answered" : ""}`;
}

/** Counts in each slot from running totals; a slot without an entry repeats the one before. */
function differences(totals: readonly number[]): readonly number[] {
  let before = 0;
  return Array.from(totals, (total) => {
    const count = Math.max(0, (total ?? before) - before);
    before += count;
    return count;
  });
}

function openStore({ store, dataDir }: ApplyOptions): {
  readonly engine: Engine | undefined;
  close(): Promise<void>;
} {
  if (store === "none") return { engine: undefined, close: () => Promise.resolve() };
  if (store === "memory") {
    const engine = new MemoryEngine({ defer: (run) => void setImmediate(run) });
    return { engine, close: () => engine.close() };
  }
  const directory = tempDir(dataDir);
  const engine = new LmdbEngine({ directory, mapBytes: defaultMapBytes });
  return {
    engine,
    close: async () => {
      await engine.close();
      removeDir(directory);
    },
  };
}
