// Observes the members during the measured part of one run, and explains its result. What cannot be
// observed becomes a note, and never fails the run.

import { randomBytes } from "node:crypto";
import { errorMessage } from "../../src/base/builtins.ts";
import { maxOf, minOf } from "../../src/base/collections/extremes.ts";
import { computeFailedShare, findStalls } from "../failures.ts";
import { meanAbove, restore } from "../load/histogram.ts";
import type { LoadResult } from "../load/loadTask.ts";
import type { SampledOperation } from "../load/operationSampler.ts";
import type { BenchOptions } from "../options.ts";
import type { BenchResult } from "../result.ts";
import type { Target } from "../targets/target.ts";
import { hasJobs } from "../workloads/workload.ts";
import { monotonicMs } from "./clock.ts";
import type { Evidence } from "./evidence.ts";
import type { MemberActivity, MemberEvidence, StageBreakdown } from "./explanation.ts";
import { findLimit } from "./limit.ts";
import { MemberRecording, type RecordedMember } from "./memberRecording.ts";
import { samplingIntervalUs, saveProfiles } from "./profiles.ts";
import { hasReachedRate } from "./rules.ts";
import {
  asOperation,
  breakDown,
  type DividedOperation,
  joinSamples,
  withLatency,
  withoutBacklog,
} from "./stages.ts";
import type { ProcessProfile, ThreadProfile } from "./threadProfiler.ts";

/** The initial sampling rate of unmarked requests, which seldom reaches the limit per report. */
const initialSamplesPerMillion = 250_000;

/** If compilations overlap more of the median operation, the members were not yet warm. */
const compilingShareMax = 0.25;
const injectedSyncMsMin = 1;

export class Observation {
  /** The name of the members' recordings; undefined if the client cannot mark its requests. */
  readonly marks: string | undefined;
  readonly #target: Target;
  readonly #options: BenchOptions;
  readonly #notes = new Set<string>();
  readonly #recordings = new Map<string, MemberRecording>();
  #members: readonly RecordedMember[] = [];
  #processes: readonly ProcessProfile[] = [];
  #startMs = 0;
  #lacksPermission = false;

  /** @param target must list all its endpoints, even if the load uses only the leader. */
  constructor(target: Target, options: BenchOptions) {
    const { client = "node", embedded, workload } = options;
    this.#target = target;
    this.#options = options;
    // Jobs share their requests.
    const canMark = client === "node" && !embedded && !target.generator && !hasJobs(workload);
    this.marks = canMark ? randomBytes(6).toString("hex") : undefined;
  }

  /**
   * Creates an observation without a profiler. If the warm-up were not recorded, V8 would discard
   * the optimized request path at the first recorded request, and compile it during the
   * measurement.
   */
  forWarmUp(): Observation {
    const { profiler: _, ...target } = this.#target;
    return new Observation(target, this.#options);
  }

  async start(): Promise<void> {
    const { endpoints, profiler, generator } = this.#target;
    if (generator) this.#notes.add(`No stages: ${notQuorlet}.`);
    else await Promise.all(endpoints.map((endpoint) => this.#record(endpoint)));

    if (profiler === undefined) {
      this.#notes.add(
        "No CPU profile or compilations: only Quorlet members that the benchmark starts are profiled.",
      );
    }
    await profiler?.start(samplingIntervalUs(this.#options.duration)).catch(this.#onProfilerError);

    await Promise.all([...this.#recordings.values()].map((one) => one.resetTotals()));
    this.#startMs = monotonicMs();
  }

  async stop(): Promise<void> {
    const members = await Promise.all(
      [...this.#recordings].map(async ([endpoint, recording]) => {
        const member = await recording.stop();
        if (recording.failure !== undefined) {
          this.#notes.add(`The stages from ${endpoint} are incomplete: ${recording.failure}.`);
        }
        return member ?? [];
      }),
    );

    // Several endpoints may lead to one member, whose first recording then has all samples.
    const bySamples = members.flat().sort((a, b) => a.samples.length - b.samples.length);
    this.#members = [...new Map(bySamples.map((member) => [member.id, member])).values()];
    this.#processes = (await this.#target.profiler?.stop().catch(this.#onProfilerError)) ?? [];
  }

  /** Observes the whole run of an external load generator. */
  async around(run: () => Promise<BenchResult>): Promise<BenchResult> {
    await this.start();
    return this.explain(await run().finally(() => this.stop()), []);
  }

  explain(result: BenchResult, loads: readonly LoadResult[]): BenchResult {
    const threads = this.#processes.flatMap((process) => process.threads);
    const cpu = saveProfiles(threads, result, this.#options);
    const run = runEvidence(result, loads, this.#options);

    const sampled = loads.flatMap((load) => load.sampled ?? []);
    const fromStart = missesRate(run) ? withoutBacklog(sampled) : undefined;
    if (fromStart) this.#notes.add("The stages leave out the wait for a free client.");
    const operations = this.#operations(fromStart ?? sampled);
    const leader = this.#members.find(({ evidence }) => evidence.isLeader)?.evidence.name;
    const surroundings = { startMs: this.#startMs, activities: this.#activities(), leader };

    const observed = this.#evidenceOfMembers(threads);
    // In memory, a sync takes time only with `fault slow-disk`, which must still be found.
    const hasSyncs =
      !this.#target.setup.isInMemory ||
      observed.some(({ syncMs = 0 }) => syncMs >= injectedSyncMsMin);
    const members = observed.map(
      (member): MemberEvidence => ({
        ...member,
        ...(!hasSyncs && {
          syncMs: undefined,
          syncMsMin: undefined,
          logShare: undefined,
        }),
        stages: breakDown(
          operations.filter((one) => one.members.includes(member.name)),
          surroundings,
        ),
      }),
    );

    const stages = this.#forClient(breakDown(operations, surroundings), result);
    const limit = findLimit({
      ...run,
      isAboveCapacity: fromStart !== undefined,
      isCapacityStep: "steps" in this.#options,
      lacksPermission: this.#lacksPermission,
      members,
      stages,
      cpu,
    });

    const { activitiesMs, latencyMs = 0 } = stages?.median ?? {};
    if ((activitiesMs?.compilation ?? 0) > compilingShareMax * latencyMs) {
      this.#notes.add("The members were still compiling their code; see --warmup-time.");
    }
    if (this.#options.peer !== undefined && (stages || cpu)) {
      this.#notes.add("Profiling and tracing slow this server, so compare without --explain.");
    }

    const notes = [...this.#notes];
    const explanation = { limit, members, notes, ...(stages && { stages }), ...(cpu && { cpu }) };
    return { ...result, explanation };
  }

  readonly #onProfilerError = (error: unknown): undefined => {
    this.#notes.add(`No CPU profile: ${errorMessage(error)}`);
  };

  async #record(endpoint: string): Promise<void> {
    const request = {
      recording: this.marks ?? randomBytes(6).toString("hex"),
      samplesPerMillion: this.marks === undefined ? initialSamplesPerMillion : 0,
    };

    try {
      const access = await (this.#target.adminAccess ?? this.#target.access)();
      this.#recordings.set(endpoint, await MemberRecording.start(endpoint, access, request));
    } catch (error) {
      const reason = errorMessage(error);
      if (/permission denied|user name is empty/.test(reason)) {
        this.#lacksPermission = true;
        this.#notes.add("No stages: they require a user with the role root.");
      } else if (/unknown (method|service)/.test(reason)) {
        this.#notes.add(`No stages: ${notQuorlet}.`);
      } else {
        this.#notes.add(`No stages from ${endpoint}: ${reason}.`);
      }
    }
  }

  /** If the members could not be recorded, the profiler's figures are all there is. */
  #evidenceOfMembers(threads: readonly ThreadProfile[]): readonly MemberEvidence[] {
    const fromProfile = ({ name, profile, kernel }: ThreadProfile): MemberEvidence => {
      const wallMs = (profile.endTime - profile.startTime) / 1000;
      const share = (ms?: number) => (ms === undefined ? undefined : ms / wallMs);
      return { name, cpuShare: share(kernel?.cpuMs), runQueueShare: share(kernel?.runQueueMs) };
    };

    const recorded = this.#members.map(({ evidence }) => evidence);
    const members = recorded.length > 0 ? recorded : threads.map(fromProfile);
    return members.toSorted((a, b) => a.name.localeCompare(b.name));
  }

  #operations(sampled: readonly SampledOperation[]): readonly DividedOperation[] {
    const members = this.#members;
    const samples = members.flatMap(({ samples, evidence }) =>
      samples.map((sample) => ({ ...sample, member: evidence.name })),
    );
    // Members that sampled by themselves may have ended at different rates.
    const samplesPerMillion = minOf(members.map((member) => member.samplesPerMillion));
    return this.marks === undefined
      ? samples.filter(({ id }) => id < samplesPerMillion).map(asOperation)
      : joinSamples(sampled, samples);
  }

  /** Relates the stages to the latency that the client measured. */
  #forClient(stages: StageBreakdown | undefined, result: BenchResult): StageBreakdown | undefined {
    if (this.#members.length === 0) return undefined;
    if (stages === undefined) {
      this.#notes.add("No stages: members do not time the messages of streams.");
      return undefined;
    }
    if (result.verb.startsWith("watch")) {
      this.#notes.add("The stages are those of the puts. The delivery of events is not divided.");
      return stages;
    }
    if (this.marks !== undefined) return stages;

    this.#notes.add(
      "This client cannot mark its requests. The members sampled all clients' requests, and the time in the client and the network is unexplained.",
    );
    const { histogram, latencyMs } = result;
    const slowestMs = histogram ? meanAbove(restore(histogram), 0.99) : latencyMs.p99;
    return {
      ...stages,
      median: withLatency(stages.median, latencyMs.p50),
      slowest: withLatency(stages.slowest, slowestMs),
    };
  }

  #activities(): readonly MemberActivity[] {
    return [
      ...this.#members.flatMap(({ activities, evidence }) =>
        activities.map((activity) => ({ ...activity, member: evidence.name })),
      ),
      ...this.#processes.flatMap(({ threads, compilations }) => {
        const member = threads.length === 1 ? threads[0]?.name : undefined;
        return compilations.map((times) => ({ ...times, kind: "compilation" as const, member }));
      }),
    ];
  }
}

const missesRate = (run: Omit<Evidence, "members">): boolean =>
  run.rate > 0 && !hasReachedRate(run);

const notQuorlet = "they require Quorlet";

function runEvidence(
  result: BenchResult,
  loads: readonly LoadResult[],
  { rate, watchers, p99, workload }: BenchOptions,
): Omit<Evidence, "members"> {
  const { perSec, clients, load, server, foreignCores = 0, stealCores = 0 } = result;
  const runQueueShares = loads.map(({ usage, elapsedMs }) => usage.runQueueMs / elapsedMs);
  const targets = [
    { name: "p99", ms: result.latencyMs.p99, targetMs: p99 },
    ...(result.operations ?? []).map(({ name, latencyMs }) => ({
      name: `p99 of ${name}`,
      ms: latencyMs.p99,
      targetMs: workload?.operations.find((one) => one.name === name)?.p99Ms,
    })),
  ];

  return {
    targets: targets.flatMap(({ targetMs, ...figure }) =>
      targetMs ? { ...figure, targetMs } : [],
    ),
    hasStalled: findStalls(result).length > 0,
    // The result of a watch counts events, and the rate counts puts.
    perSec: result.verb.startsWith("watch") ? perSec / watchers : perSec,
    clients,
    rate,
    medianMs: result.latencyMs.p50,
    failedShare: computeFailedShare(result),
    generator: { cpuShare: load.busy, runQueueShare: maxOf([0, ...runQueueShares]) },
    machine: server && {
      cores: result.machine.cores,
      members: (server.cpuUs * perSec) / 1e6,
      generators: (load.cpuUs * perSec) / 1e6,
      others: foreignCores + stealCores,
    },
  };
}
