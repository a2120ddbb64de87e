// The input and the result of one load generator thread.
import type { RelatedPids, UsageWindow } from "../measure/usage.ts";
import type { LoadKind, ScenarioOptions } from "../options.ts";
import type { Access } from "./grpcConnection.ts";
import type { Latencies } from "./histogram.ts";
import type { SampledOperation } from "./operationSampler.ts";
import type { Scope } from "./scope.ts";
import type { StartGate } from "./startGate.ts";
import type { Timeline } from "./timeline.ts";

export interface LoadTask {
  readonly verb: LoadKind;
  readonly scenario: ScenarioOptions;
  /** Connections are assigned to them round-robin. */
  readonly endpoints: readonly string[];
  readonly access: Access;
  readonly scope: Scope;

  /** Server processes whose CPU time is measured. */
  readonly pids: readonly number[];
  /** The block device whose writes are measured. */
  readonly device?: string | undefined;
  readonly related?: RelatedPids;

  readonly conns: number;
  /** "ws" selects WebSockets. The other clients use gRPC. */
  readonly client: "node" | "ws" | "go";
  readonly clients: number;

  /** The run ends at whichever limit it reaches first. One may be infinite. */
  readonly total: number;
  readonly durationMs: number;
  /** The load continues after its duration until it has started this many operations. */
  readonly totalMin?: number | undefined;
  /** Unix time at which to start; by default, as soon as the generator is ready. */
  readonly startAtMs?: number | undefined;
  /** Longest wait for a response or a watch event. */
  readonly timeoutMs: number;

  /** The rate of this generator alone, or 0 for a closed loop. */
  readonly ratePerSec: number;
  /** When operations are due within their interval, from 0 to 1. Default: the first is due now. */
  readonly phase?: number | undefined;

  /** The seed of the key order. Without one, the keys are used in order, from `firstKey`. */
  readonly seed: number | undefined;
  readonly firstKey: number;

  readonly generator: number;
  readonly generators: number;
  /** Completed operations by generator, in shared memory. */
  readonly progress: Float64Array;

  /** The gate at which the generator waits after its preparation. */
  readonly gate?: StartGate | undefined;
  /** The recording for which requests are marked, with --explain. */
  readonly recording?: string | undefined;
  /** The run lasts until the gate ends it, even if all requests fail for a while. */
  readonly hasEvent?: boolean;
  /** Nothing is measured: the task writes the keys or warms up the servers. */
  readonly isWarmUp?: boolean;
}

export interface LoadResult {
  readonly latencies: Latencies;
  readonly operations: ReadonlyMap<string, Latencies>;
  readonly timeline: Timeline;
  readonly startedAtMs: number;
  /** Why the run ended early. */
  readonly stopped: string | undefined;
  /** Failed operations by reason. */
  readonly errors: ReadonlyMap<string, number>;

  readonly elapsedMs: number;
  /** Unlike `elapsedMs`, it excludes the wait for the last responses. */
  readonly perSec: number;
  readonly reachedStreamLimit?: boolean;

  readonly usage: LoadUsage;
  readonly window: UsageWindow;
  /** How late an open loop sent its requests although a client was idle. */
  readonly sendDelays: Latencies;
  /** Operations are sampled only if the task names a recording. */
  readonly sampled?: readonly SampledOperation[] | undefined;
}

/** The cost of the generator's own thread. */
export interface LoadUsage {
  readonly cpuMs: number;
  /** The time in which the thread was ready to run but had no processor; 0 if unknown. */
  readonly runQueueMs: number;
  readonly gcMs: number;
  readonly loopDelayP99Ms: number;
  readonly loopDelayMaxMs?: number;
}
