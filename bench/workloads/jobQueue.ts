// The operation `job`: the typed client pushes a job, and a worker of the same generator finishes it.

import { randomBytes } from "node:crypto";
import { isPersistent } from "../../src/admin/check/loadErrors.ts";
import { unreachable } from "../../src/base/assert.ts";
import { asBuffer } from "../../src/base/bytes.ts";
import { Client } from "../../src/client/client.ts";
import { within } from "../../src/client/connection/retry.ts";
import type { Job } from "../../src/client/jobs/job.ts";
import type { Queue } from "../../src/client/jobs/queue.ts";
import type { Caller } from "../load/caller.ts";
import { CallerChannel } from "../load/callerChannel.ts";
import { verificationFailed } from "../load/requests.ts";
import type { ScenarioParts } from "../load/scenarios/scenario.ts";
import type { KeySet } from "./keySet.ts";
import type { OperationSpec } from "./workload.ts";

/** The jobs that each worker holds at a time. */
const concurrency = 32;

const bytesCodec = {
  encode: (value: Uint8Array) => value,
  decode: (bytes: Uint8Array) => bytes,
};

export class JobQueue {
  readonly #spec: OperationSpec;
  readonly #set: KeySet;
  readonly #parts: ScenarioParts;
  /** Each run has a new queue, so that it gets no job of a run that was stopped. */
  readonly #name: string;
  readonly #clients: Client[] = [];
  /** There is one for each connection. */
  #producers: readonly Queue<Uint8Array>[] = [];
  /** The jobs that are not done, by the number at the start of their values. */
  readonly #unfinished = new Map<number, PromiseWithResolvers<void>>();
  #pushedCount = 0;
  /** The error that has stopped a worker. */
  #failure: Error | undefined;

  constructor(spec: OperationSpec, set: KeySet, parts: ScenarioParts) {
    this.#spec = spec;
    this.#set = set;
    this.#parts = parts;
    this.#name = `${set.directory.slice(0, -1)}-queues/${randomBytes(4).toString("hex")}`;
  }

  async prepare(callers: readonly Caller[]): Promise<void> {
    const connections = [...new Set(callers)];
    this.#producers = connections.map((caller) => this.#open(caller));

    const stop = (error: Error): void => this.#stop(error);
    const onError = (error: Error): void => {
      if (isPersistent(error.message)) stop(error);
    };
    for (let i = 0; i < this.#spec.workers; i++) {
      const queue = this.#open(connections[i % connections.length] ?? unreachable("a client"));
      queue.work((job) => this.#finish(job), { concurrency, onError }).catch(stop);
    }

    // The first push of a client also grants a lease, which must not count in the latency.
    await Promise.all(connections.map(() => this.run()));
  }

  /** Resolves when the job is done. */
  async run(): Promise<void> {
    if (this.#failure) throw this.#failure;

    const number = this.#pushedCount >>> 0;
    this.#pushedCount++;
    const done = Promise.withResolvers<void>();
    this.#unfinished.set(number, done);

    const queue = this.#producers[number % this.#producers.length] ?? unreachable("a producer");
    const wait = { timeoutMs: this.#parts.task.timeoutMs };
    const pushed = queue.push(this.#set.putRequest(number).value, wait);
    await within(Promise.all([pushed, done.promise]), wait);
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }

  #open(caller: Caller): Queue<Uint8Array> {
    const client = new Client(new CallerChannel(caller, this.#parts.task.scope));
    this.#clients.push(client);
    return client.queue(this.#name, bytesCodec);
  }

  async #finish(job: Job<Uint8Array>): Promise<void> {
    await job.done();

    const number = job.value.length < 4 ? -1 : asBuffer(job.value).readUInt32BE();
    this.#unfinished.get(number)?.resolve();
    if (this.#unfinished.delete(number)) return;
    this.#parts.recorder.fail(`${verificationFailed}: a job was done twice, or has a wrong value`);
  }

  #stop(error: Error): void {
    this.#failure ??= error;
    for (const { reject } of this.#unfinished.values()) reject(error);
  }
}
