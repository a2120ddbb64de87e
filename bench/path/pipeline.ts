// pipeline: propose, durable on a majority, applied, completed; over member threads, without a listener. The
// callers live in the leader's thread.

import { join } from "node:path";
import { MessageChannel, Worker } from "node:worker_threads";
import { samplingIntervalUs, withProfiles } from "../explain/profiles.ts";
import { MemberThreadProfiler } from "../explain/threadProfiler.ts";
import { removeDir, tempDir } from "../harness/tempDir.ts";
import { coarseBuckets, latencyMs } from "../load/histogram.ts";
import { timelineMs } from "../load/timeline.ts";
import { machineFacts } from "../measure/machine.ts";
import { machineUsage, ownUsage } from "../measure/usage.ts";
import type { BenchOptions } from "../options.ts";
import type { BenchResult } from "../result.ts";
import { warningsOf } from "../warnings.ts";
import type {
  FromPipelineThread,
  PipelineResult,
  PipelineThreadData,
  ToPipelineThread,
} from "./pipelineThread.ts";

type PipelineOptions = Omit<BenchOptions, "connection">;

export async function runPipeline(options: PipelineOptions, round: number): Promise<BenchResult> {
  const { memory, dataDir } = options;
  const folder = memory ? undefined : tempDir(dataDir);
  const members = startMembers(options.members, folder);
  try {
    await Promise.all(members.map((member) => member.received("started")));
    joinAll(members);
    const [leader] = members;
    if (leader === undefined) throw new Error("no member");
    leader.post({ kind: "campaign" });
    await leader.received("leader");
    if (options.warmup > 0) await loaded(leader, { ...options, total: options.warmup });
    const profiler = options.explain ? new MemberThreadProfiler() : undefined;
    await profiler?.start(samplingIntervalUs());
    const before = { own: ownUsage(), machine: machineUsage(), atMs: performance.now() };
    const result = summary(options, round, await loaded(leader, options), before);
    const [profiles] = (await profiler?.stop()) ?? [];
    return profiles === undefined ? result : withProfiles(result, profiles.threads, options);
  } finally {
    await Promise.all(members.map((member) => member.stop()));
    if (folder !== undefined) removeDir(folder);
  }
}

async function loaded(leader: MemberOfPipeline, options: PipelineOptions): Promise<PipelineResult> {
  const { clients, total, keySize, valSize, keySpace, seed } = options;
  leader.post({ kind: "load", load: { clients, total, keySize, valSize, keySpace, seed } });
  const message = await leader.received("done");
  if (message.kind !== "done") throw new Error(message.kind);
  return message.result;
}

class MemberOfPipeline {
  readonly id: bigint;
  readonly #worker: Worker;
  readonly #received: FromPipelineThread[] = [];
  #wake: () => void = () => {};
  #ended = false;

  constructor(data: PipelineThreadData) {
    this.id = data.id;
    this.#worker = new Worker(new URL("./pipelineThread.js", import.meta.url), {
      workerData: data,
      name: `m${data.id}`,
    });
    this.#worker.on("message", (message: FromPipelineThread) => this.#onMessage(message));
    this.#worker.on("error", (error) =>
      this.#onMessage({ kind: "failed", reason: `${error.stack}` }),
    );
    this.#worker.on("exit", () => {
      this.#ended = true;
      this.#wake();
    });
  }

  post(message: ToPipelineThread): void {
    const ports = message.kind === "peer" ? [message.port] : [];
    this.#worker.postMessage(message, ports);
  }

  /** @throws when the member fails before. */
  async received(kind: FromPipelineThread["kind"]): Promise<FromPipelineThread> {
    for (;;) {
      const message = this.#received.shift();
      if (message?.kind === kind) return message;
      if (message?.kind === "failed") throw new Error(message.reason);
      if (message !== undefined) continue;
      if (this.#ended) throw new Error(`member ${this.id} ended`);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  async stop(): Promise<void> {
    if (this.#ended) return;
    this.post({ kind: "stop" });
    await this.received("stopped").catch(() => undefined);
    while (!this.#ended) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  #onMessage(message: FromPipelineThread): void {
    this.#received.push(message);
    this.#wake();
  }
}

function startMembers(count: number, folder: string | undefined): readonly MemberOfPipeline[] {
  const ids = Array.from({ length: count }, (_, i) => BigInt(i + 1));
  return ids.map(
    (id) => new MemberOfPipeline({ id, ids, folder: folder && join(folder, `m${id}`) }),
  );
}

/** A port between each two. */
function joinAll(members: readonly MemberOfPipeline[]): void {
  for (const [i, one] of members.entries()) {
    for (const two of members.slice(i + 1)) {
      const { port1, port2 } = new MessageChannel();
      one.post({ kind: "peer", peer: two.id, port: port1 });
      two.post({ kind: "peer", peer: one.id, port: port2 });
    }
  }
}

function summary(
  options: PipelineOptions,
  round: number,
  found: PipelineResult,
  before: {
    own: ReturnType<typeof ownUsage>;
    machine: ReturnType<typeof machineUsage>;
    atMs: number;
  },
): BenchResult {
  const { clients, members, memory } = options;
  const after = { own: ownUsage(), machine: machineUsage(), atMs: performance.now() };
  const wallMs = after.atMs - before.atMs;
  const systemMs = after.own.systemMs - before.own.systemMs;
  const cpuMs = after.own.userMs - before.own.userMs + systemMs;
  const busyMs = after.machine.busyMs - before.machine.busyMs;
  const done = found.latencies.count;
  const result = {
    name: options.label ?? "quorlet",
    verb: "pipeline" as const,
    round,
    done,
    clients,
    row: `pipeline ${members} members${memory ? " in memory" : ""} × ${clients}`,
    conns: 0,
    errors: found.rejected > 0 ? { refused: found.rejected } : {},
    elapsedSec: found.elapsedMs / 1000,
    perSec: (done * 1000) / found.elapsedMs,
    latencyMs: latencyMs(found.latencies),
    buckets: coarseBuckets(found.latencies),
    timeline: { everyMs: timelineMs, counts: found.timeline },
    server: {
      cpuUs: (cpuMs * 1000) / done,
      systemUs: (systemMs * 1000) / done,
      rssMiB: after.own.rssMiB,
      anonMiB: after.own.anonMiB,
      opsPerEntry: done / found.entries,
    },
    // The callers are part of the leader.
    load: { cpuUs: 0, busy: 0 },
    foreignCores: Math.max(0, busyMs - cpuMs) / wallMs,
    stealCores: (after.machine.stealMs - before.machine.stealMs) / wallMs,
    options,
    machine: machineFacts(),
  };
  return { ...result, warnings: warningsOf(result, { total: options.total, rate: 0 }) };
}
