// One load generator. In a closed loop, each client starts an operation when its last one
// completes. In an open loop, operations are due at a fixed rate, and latency counts from then.
import { type ELDHistogram, monitorEventLoopDelay, PerformanceObserver } from "node:perf_hooks";
import { setTimeout as delay } from "node:timers/promises";
import { failingMsMax, isPersistent } from "../../src/admin/check/loadErrors.ts";
import { Prng } from "../../src/base/prng.ts";
import { threadTotals } from "../../src/server/tracing/threadTotals.ts";
import { interruptedReason, unsentReason } from "../failures.ts";
import { sampleUsage } from "../measure/usage.ts";
import { WorkloadScenario } from "../workloads/scenario.ts";
import { type Caller, countStreamWaits, type OnReply } from "./caller.ts";
import { type Latencies, newLatencies, recordMs } from "./histogram.ts";
import type { LoadResult, LoadTask, LoadUsage } from "./loadTask.ts";
import { OperationSampler } from "./operationSampler.ts";
import { RateMeter } from "./rateMeter.ts";
import { KeyPicker } from "./scenarios/keys.ts";
import { kvScenario } from "./scenarios/kv.ts";
import { leaseScenario } from "./scenarios/leaseKeepAlive.ts";
import type { Recorder, Scenario, ScenarioParts } from "./scenarios/scenario.ts";
import { stmScenario } from "./scenarios/stm.ts";
import { watchScenario } from "./scenarios/watch.ts";
import { isClosed } from "./scope.ts";
import { hasEnded, passGate } from "./startGate.ts";
import { TimelineRecorder } from "./timeline.ts";

/** Further reasons are counted as "other". */
const errorKindsMax = 20;
/** An open loop may exceed its duration by this much to send overdue operations. */
const overrunMsMax = 2_000;
/** How often a waiting generator checks for an interrupt. */
const pollMs = 20;

/** Tests replace the clock by which operations are scheduled and timed. */
export interface LoadClock {
  /** The Unix time at which `now` was 0. */
  readonly originMs: number;
  now(): number;
  /** @returns a function that stops the timer. */
  every(ms: number, callback: () => void): () => void;
}

const systemClock: LoadClock = {
  originMs: performance.timeOrigin,
  now: () => performance.now(),
  every(ms, callback) {
    const timer = setInterval(callback, ms);
    return () => clearInterval(timer);
  },
};

/** Runs the task. Clients are assigned to the callers round-robin. */
export function runLoad(
  task: LoadTask,
  callers: readonly Caller[],
  clock = systemClock,
): Promise<LoadResult> {
  const generator = new Generator(task, callers, clock);
  return generator.run().finally(() => generator.close());
}

export function createScenario(parts: ScenarioParts): Scenario {
  const { verb, scenario } = parts.task;
  if (scenario.workload !== undefined) return new WorkloadScenario(scenario.workload, parts);
  if (verb === "stm") return stmScenario(parts);
  if (verb === "lease-keepalive") return leaseScenario(parts);
  return verb.startsWith("watch") ? watchScenario(parts) : kvScenario(parts);
}

/** Generators become ready at different times, so their phases refer to the system's clock. */
function timeUntilPhase({ ratePerSec, phase }: LoadTask, unixMs: number): number {
  if (ratePerSec === 0 || phase === undefined) return 0;

  const intervalMs = 1000 / ratePerSec;
  const passedMs = unixMs % intervalMs;
  return ((1 + phase) * intervalMs - passedMs) % intervalMs;
}

interface Client {
  readonly number: number;
  readonly caller: Caller;
  /** When its current operation was due. */
  dueMs: number;
  readonly onReply: OnReply;
}

class Generator implements Recorder {
  readonly #task: LoadTask;
  readonly #callers: readonly Caller[];
  readonly #clock: LoadClock;
  readonly #scenario: Scenario;

  readonly #latencies = newLatencies();
  readonly #sendDelays = newLatencies();
  readonly #operations = new Map<string, Latencies>();
  readonly #timeline = new TimelineRecorder();
  readonly #errors = new Map<string, number>();

  readonly #clients: readonly Client[];
  readonly #idle: Client[] = [];
  readonly #total: number;
  readonly #sampler: OperationSampler | undefined;
  readonly #rate: RateMeter;

  #startedMs = 0;
  #firstDueMs = 0;
  #deadlineMs = 0;
  #startedCount = 0;
  #activeCount: number;
  #lastSuccessMs = 0;
  /** Why the run ended early. Later responses are ignored. */
  #stopped: string | undefined;
  #onEnd: (() => void) | undefined;

  constructor(task: LoadTask, callers: readonly Caller[], clock: LoadClock) {
    this.#clock = clock;
    const { seed, scenario, ratePerSec, durationMs, recording } = task;
    const progress = (): number =>
      Math.max(this.#startedCount / task.total, (this.#clock.now() - this.#startedMs) / durationMs);
    this.#sampler = recording ? new OperationSampler({ ...task, recording, progress }) : undefined;
    this.#task = task;
    this.#callers = callers;

    const random = seed === undefined ? {} : { random: new Prng(seed) };
    const keys = new KeyPicker({ keySpace: scenario.keySpace, first: task.firstKey, ...random });
    this.#scenario = createScenario({ task, keys, recorder: this });

    this.#activeCount = task.clients;
    // The first operation is due at the start, and the last at the end.
    const scheduled = ratePerSec > 0 ? Math.floor((ratePerSec * durationMs) / 1000) + 1 : Infinity;
    this.#total = Math.min(task.total, scheduled);
    this.#rate = new RateMeter({ ratePerSec, durationMs, total: this.#total });

    const [first] = callers;
    if (first === undefined) throw new Error("the generator needs a connection");
    this.#clients = Array.from({ length: task.clients }, (_, i) =>
      this.#createClient(i, callers[i % callers.length] ?? first),
    );
  }

  async run(): Promise<LoadResult> {
    const {
      ratePerSec,
      durationMs,
      pids,
      related,
      device,
      scope,
      gate,
      startAtMs = 0,
    } = this.#task;

    await this.#scenario.prepare?.(this.#clients.map(({ caller }) => caller));
    if (gate !== undefined) await passGate(gate);
    while (Date.now() < startAtMs && !isClosed(scope)) {
      await delay(Math.min(pollMs, startAtMs - Date.now()));
    }

    const earlierStreamWaits = countStreamWaits(this.#callers);
    const before = sampleUsage(pids, related, device);
    const usage = new UsageMonitor(this.#task.hasEvent ? 1 : 10);
    const startedAtMs = Date.now();
    this.#startedMs = this.#clock.now();
    this.#lastSuccessMs = this.#startedMs;
    this.#firstDueMs =
      this.#startedMs + timeUntilPhase(this.#task, this.#clock.originMs + this.#startedMs);
    this.#deadlineMs = this.#firstDueMs + durationMs + (ratePerSec > 0 ? overrunMsMax : 0);

    const stopTimer = this.#clock.every(ratePerSec > 0 ? 1 : pollMs, () => this.#onTimer());
    await new Promise<void>((resolve) => {
      this.#onEnd = resolve;
      for (const client of this.#clients) this.#next(client, this.#startedMs);
      this.#flush();
    });

    const unsent = this.#total - this.#startedCount;
    if (unsent > 0 && unsent < Infinity && !this.#task.isWarmUp) this.fail(unsentReason, unsent);
    if (this.#stopped === undefined) {
      await new Promise<void>((resolve, reject) => {
        this.#onEnd = resolve;
        Promise.resolve(this.#scenario.finish?.()).then(resolve, reject);
      });
    }
    stopTimer();

    const elapsedMs = this.#clock.now() - this.#startedMs;
    const hasPlannedEnd = this.#stopped === undefined && !this.#task.hasEvent;
    return {
      latencies: this.#latencies,
      operations: this.#operations,
      timeline: this.#timeline.end(elapsedMs),
      startedAtMs,
      stopped: this.#stopped,
      errors: this.#errors,
      elapsedMs,
      perSec: hasPlannedEnd ? this.#rate.end() : (1000 * this.#latencies.count) / elapsedMs,
      reachedStreamLimit: countStreamWaits(this.#callers) > earlierStreamWaits,
      usage: usage.end(),
      window: { before, after: sampleUsage(pids, related, device) },
      sendDelays: this.#sendDelays,
      sampled: this.#sampler?.operations,
    };
  }

  close(): void {
    this.#scenario.close?.();
  }

  record(latencyMs: number, nowMs: number): void {
    if (this.#stopped !== undefined) return;

    this.#timeline.record(nowMs - this.#startedMs, recordMs(this.#latencies, latencyMs));
    this.#rate.onCompletion(nowMs - this.#firstDueMs, latencyMs);
    this.#task.progress[this.#task.generator] = this.#latencies.count;
  }

  recordAs(operation: string, latencyMs: number): void {
    if (this.#stopped !== undefined) return;

    const latencies = this.#operations.get(operation) ?? newLatencies();
    if (latencies.count === 0) this.#operations.set(operation, latencies);
    recordMs(latencies, latencyMs);
  }

  fail(reason: string, count = 1): void {
    // Ctrl-C also ends the servers that the benchmark started.
    if (this.#hasStopped()) return;

    this.#timeline.fail(this.#clock.now() - this.#startedMs, count);
    const kind = this.#errors.has(reason) || this.#errors.size < errorKindsMax ? reason : "other";
    this.#errors.set(kind, (this.#errors.get(kind) ?? 0) + count);
  }

  #createClient(number: number, caller: Caller): Client {
    const onReply: OnReply = (reply, reason) => {
      const nowMs = this.#clock.now();
      if (reply === undefined) {
        this.#onFailure(reason, nowMs);
      } else {
        this.#lastSuccessMs = nowMs;
        if (!this.#scenario.recordsItself) this.record(nowMs - client.dueMs, nowMs);
      }
      this.#next(client, nowMs);
    };

    const client: Client = { number, caller, dueMs: 0, onReply };
    return client;
  }

  #onFailure(reason: string, nowMs: number): void {
    this.fail(reason);
    const mayRecover = this.#task.hasEvent || nowMs - this.#lastSuccessMs <= failingMsMax;
    if (!isPersistent(reason) && mayRecover) return;

    const waiting = this.#activeCount - this.#idle.length - 1;
    if (waiting > 0) this.fail("still in progress when the run ended", waiting);
    this.#stop(reason);
  }

  /** Ends the run without waiting for responses, which a server that hangs would not send. */
  #stop(reason: string): void {
    this.#stopped ??= reason;
    this.#onEnd?.();
  }

  #hasStopped(): boolean {
    if (isClosed(this.#task.scope)) this.#stop(interruptedReason);
    return this.#stopped !== undefined;
  }

  /** Starts the client's next operation, or leaves it idle until one is due. */
  #next(client: Client, nowMs: number): void {
    const dueMs = this.#task.ratePerSec > 0 ? this.#nextDueMs() : nowMs;
    if (this.#isOver(nowMs)) {
      this.#activeCount--;
      if (this.#activeCount === 0) this.#onEnd?.();
    } else if (dueMs > nowMs) {
      this.#idle.push(client);
    } else {
      // With idle clients, a delay is the generator's fault and not the server's.
      if (this.#idle.length > 0) recordMs(this.#sendDelays, nowMs - dueMs);
      this.#startedCount++;
      // The first operation starts before the other clients have become idle.
      const idleClients = this.#startedCount === 1 ? this.#task.clients - 1 : this.#idle.length;
      this.#rate.onSend(nowMs - this.#firstDueMs, idleClients);

      client.dueMs = dueMs;
      const { caller, onReply } =
        this.#sampler?.begin(client.caller, client.onReply, dueMs) ?? client;
      this.#scenario.run(client.number, caller, onReply, dueMs);
    }
  }

  #isOver(nowMs: number): boolean {
    if (this.#hasStopped() || this.#startedCount >= this.#total) return true;

    const { gate, hasEvent, totalMin = 0 } = this.#task;
    const isTimeUp = hasEvent && gate ? hasEnded(gate) : nowMs >= this.#deadlineMs;
    return isTimeUp && this.#startedCount >= totalMin;
  }

  #nextDueMs(): number {
    return this.#firstDueMs + (this.#startedCount * 1000) / this.#task.ratePerSec;
  }

  #onTimer(): void {
    if (this.#hasStopped() || this.#task.ratePerSec === 0) return;

    const nowMs = this.#clock.now();
    while (this.#isOver(nowMs) || this.#nextDueMs() <= nowMs) {
      // First in, first out, so that a low rate also uses every connection.
      const client = this.#idle.shift();
      if (client === undefined) break;
      this.#next(client, nowMs);
    }
    this.#flush();
  }

  #flush(): void {
    for (const caller of this.#callers) caller.flush();
  }
}

/** Measures this thread from construction until `end`. */
class UsageMonitor {
  readonly #before = threadTotals();
  readonly #delay: ELDHistogram;
  readonly #resolutionMs: number;
  readonly #observer: PerformanceObserver;
  #gcMs = 0;

  constructor(resolutionMs: number) {
    this.#resolutionMs = resolutionMs;
    this.#delay = monitorEventLoopDelay({ resolution: resolutionMs });
    this.#delay.enable();
    this.#observer = new PerformanceObserver((entries) => {
      for (const { duration } of entries.getEntries()) this.#gcMs += duration;
    });
    this.#observer.observe({ entryTypes: ["gc"] });
  }

  end(): LoadUsage {
    this.#delay.disable();
    this.#observer.disconnect();

    // The histogram holds whole timer periods.
    const delayMs = (periodNs: number): number => Math.max(0, periodNs / 1e6 - this.#resolutionMs);
    const before = this.#before;
    const after = threadTotals();
    return {
      // Without Linux's count, busy time approximates CPU time.
      cpuMs: (after.cpuMs ?? after.activeMs) - (before.cpuMs ?? before.activeMs),
      runQueueMs: (after.runQueueMs ?? 0) - (before.runQueueMs ?? 0),
      gcMs: this.#gcMs,
      loopDelayP99Ms: delayMs(this.#delay.percentile(99)),
      loopDelayMaxMs: delayMs(this.#delay.max),
    };
  }
}
