// Runs a workload in one generator: selects operations by weight and compacts periodically.
import { unreachable } from "../../src/base/assert.ts";
import { noLease } from "../../src/base/brand.ts";
import { emptyBytes } from "../../src/base/bytes.ts";
import { maxOf } from "../../src/base/collections/extremes.ts";
import { Prng } from "../../src/base/prng.ts";
import { encodeCompactionRequest } from "../../src/protocol/proto/encodeRequests.ts";
import type { Caller, OnReply } from "../load/caller.ts";
import { grantLease } from "../load/lease.ts";
import { callOnce, paths, writer } from "../load/requests.ts";
import type { Scenario, ScenarioParts } from "../load/scenarios/scenario.ts";
import { JobQueue } from "./jobQueue.ts";
import { KeySet } from "./keySet.ts";
import { type Operation, operations, type WorkloadClient } from "./operations.ts";
import { type Workload, weightedChoice } from "./workload.ts";

/** Compaction keeps at least this much history, which lists and watchers may still need. */
const historyMsMin = 2_000;

export class WorkloadScenario implements Scenario {
  readonly #workload: Workload;
  readonly #parts: ScenarioParts;
  readonly #sets = new Map<string, KeySet>();
  readonly #queues: JobQueue[] = [];
  readonly #choose: () => { readonly name: string; readonly run: Operation };
  #clients: readonly WorkloadClient[] = [];
  /** The next compaction removes the history before this point. */
  #checkpoint = { revision: 0, atMs: 0, operationsSince: 0 };
  #compaction: Promise<void> | undefined;

  constructor(workload: Workload, parts: ScenarioParts) {
    const { scope, seed = 0, generator } = parts.task;
    const random = new Prng(seed);
    this.#workload = workload;
    this.#parts = parts;

    // The order in which keys are drawn depends on timing. Operations have their own random
    // numbers, so that every server gets the same ones.
    const order = new Prng(random.bits32());
    for (const spec of workload.keys) {
      const directory = `${scope.prefix}${workload.name}/${spec.name}/${generator}/`;
      this.#sets.set(spec.name, new KeySet(spec, directory, random, parts));
    }

    const mix = workload.operations.map((spec) => {
      const set = this.#sets.get(spec.keys) ?? unreachable("the key set was validated");
      if (spec.type !== "job") {
        return { ...spec, run: operations[spec.type]({ spec, set, scope, random }) };
      }

      const queue = new JobQueue(spec, set, parts);
      this.#queues.push(queue);
      return { ...spec, run: () => queue.run() };
    });
    this.#choose = weightedChoice(mix, order);
  }

  async prepare(callers: readonly Caller[]): Promise<void> {
    const first = callers[0] ?? unreachable("there is a client");
    for (const set of this.#sets.values()) await set.prepare(first, callers);
    for (const queue of this.#queues) await queue.prepare(callers);

    const needsSession = this.#workload.operations.some(
      ({ type }) => type === "lock" || type === "keep-alive",
    );
    const { scope } = this.#parts.task;
    this.#clients = await Promise.all(
      callers.map(async (caller) => ({
        caller,
        session: needsSession ? await grantLease(caller, scope) : noLease,
      })),
    );
    this.#setCheckpoint();
  }

  run(client: number, caller: Caller, onReply: OnReply, dueMs: number): void {
    const { name, run } = this.#choose();
    const state = this.#clients[client] ?? unreachable("the client was prepared");
    state.caller = caller;

    run(state).then(
      () => {
        this.#parts.recorder.recordAs(name, performance.now() - dueMs);
        onReply(emptyBytes, "");
      },
      (error: Error) => onReply(undefined, error.message),
    );
    this.#compactIfDue(caller);
  }

  async finish(): Promise<void> {
    await this.#compaction;
    for (const set of this.#sets.values()) await set.watchers?.finish(this.#parts.task.timeoutMs);
  }

  close(): void {
    for (const queue of this.#queues) queue.close();
  }

  #setCheckpoint(): void {
    const revision = maxOf([...this.#sets.values()].map((set) => set.revision));
    this.#checkpoint = { revision, atMs: performance.now(), operationsSince: 0 };
  }

  #compactIfDue(caller: Caller): void {
    const { task, recorder } = this.#parts;
    const { compactEvery } = this.#workload;
    if (compactEvery === 0 || !task.scope.mayCompact || task.generator > 0) return;

    this.#checkpoint.operationsSince++;
    if (this.#checkpoint.operationsSince * task.generators < compactEvery) return;

    const { revision, atMs } = this.#checkpoint;
    const nowMs = performance.now();
    if (nowMs - atMs < historyMsMin) return;

    this.#setCheckpoint();
    const request = encodeCompactionRequest(writer, { revision, physical: false });
    this.#compaction = callOnce(caller, paths.compact, request).then(
      () => recorder.recordAs("(compaction)", performance.now() - nowMs),
      ({ message }: Error) => {
        if (!message.includes("has been compacted")) recorder.fail(message);
      },
    );
  }
}
