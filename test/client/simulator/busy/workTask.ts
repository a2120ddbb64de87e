// The task of a busy program that runs two workers and an operator on a queue. Each job's value says
// how it is pushed, or what its handler does.
import { once } from "node:events";
import { utf8Text } from "../../../../src/base/bytes.ts";
import { CallError } from "../../../../src/client/callError.ts";
import type { Client } from "../../../../src/client/client.ts";
import type { Job } from "../../../../src/client/jobs/job.ts";
import type { Queue } from "../../../../src/client/jobs/queue.ts";
import { op } from "../../../../src/client/kv/txn.ts";
import { realTime } from "../../../../src/client/platform.ts";
import { type Context, patient, runConcurrently } from "./context.ts";
import type { Change } from "./history.ts";
import { codec, createLossyNamespace, isCreation } from "./queueSupport.ts";

const workerCount = 2;
const concurrency = 3;
const attemptsMax = 2;
const delay = 0.3;
const wait = { timeoutMs: patient.timeoutMs };

/** The model: the attempts with which the handler sees each job. */
const expectedAttempts: Readonly<Record<string, readonly number[]>> = {
  first: [1],
  second: [1],
  third: [1],
  slow: [1],
  chained: [1],
  delayed: [1],
  prepared: [1],
  transacted: [1],
  foreign: [1],
  postponed: [1, 1],
  throwing: [1, 2],
  lost: [1, 2],
  retried: [1, 2, 1],
  failing: [1, 2],
  returning: [1, 2],
  invalid: [],
};
const values = Object.keys(expectedAttempts);
/** The operator discards these, and retries the others. */
const discarded = ["failing", "invalid", "returning"];
/** These are pushed one after another by two producers, before any job can return. */
const ordered = ["first", "second", "third"];

class WorkRun {
  readonly #context: Context;
  readonly #name: string;
  readonly #client: Client;
  readonly #queue: Queue<string>;
  /** A claim that arrives late uses an attempt that no handler sees. */
  readonly #lateRequests: Promise<unknown>[] | undefined;
  readonly #attempts = new Map<string, number[]>(values.map((value) => [value, []]));
  readonly #notBeforeMs = new Map<string, number>();
  readonly #ids = new Map<string, string>();
  readonly #discarded: string[] = [];

  constructor(context: Context, name: string) {
    this.#context = context;
    this.#name = name;
    this.#lateRequests = context.draw(3) === 0 ? [] : undefined;
    this.#client = createLossyNamespace(context, name, this.#lateRequests);
    this.#queue = this.#client.queue("queue", codec);
  }

  async run(): Promise<void> {
    const end = new AbortController();
    await runConcurrently(1 + workerCount, (index) =>
      index === 0 ? this.#operate().finally(() => end.abort()) : this.#work(index, end.signal),
    );

    await Promise.all(this.#lateRequests ?? []);
    this.#context.observer.later(() => this.#check());
  }

  async #work(number: number, signal: AbortSignal): Promise<void> {
    const { observer } = this.#context;
    let runningCount = 0;
    const handle = async (job: Job<string>): Promise<void> => {
      runningCount++;
      observer.expect("whether too many handlers run", runningCount > concurrency, false);
      try {
        await this.#handle(job, signal);
      } finally {
        runningCount--;
      }
    };

    const onError = (error: Error): void => {
      const isExpected = error instanceof CallError || error.message === "thrown";
      if (!isExpected) observer.fail(`work reports "${error}"`);
    };
    const options = { ttl: patient.ttl, worker: `worker-${number}`, signal, onError };
    const queue = this.#client.queue("queue", codec);
    await queue.work(handle, { ...options, concurrency, attemptsMax });
    observer.expect("the handlers of a worker that has stopped", runningCount, 0);
  }

  async #handle(job: Job<string>, stopped: AbortSignal): Promise<void> {
    const { observer, outsider, sleep, pauseMs } = this.#context;
    const { value, id } = job;
    const runCount = this.#attempts.get(value)?.push(job.attempts) ?? 0;
    const isEarly = realTime.wallMs() < (this.#notBeforeMs.get(value) ?? 0);
    observer.expectUnlessFault(`whether "${value}" is offered early`, isEarly, false);
    if (this.#ids.has(value)) observer.expect("the ID of a job", id, this.#ids.get(value));

    const claimKey = `${this.#name}queue/claims/${id}`;
    const result = op.put(`results/${value}`, "");
    if (value === "lost" && runCount === 1) {
      await outsider.delete(claimKey);
      if (this.#context.draw(2) === 0) await job.done(op.put("results/of a lost claim", ""));
      if (!job.lost.aborted) await once(job.lost, "abort");
      return;
    }

    if (value === "returning") {
      await sleep(this.#context.draw(pauseMs));
      observer.expectUnlessFault("whether a claim is lost", job.lost.aborted, false);
      return await job.release();
    }
    if (value === "failing" || (value === "retried" && runCount <= attemptsMax)) {
      return await job.fail(value, { delay: 0 });
    }
    if (value === "throwing" && runCount === 1) {
      // After a late claim, this is the last attempt, and the operator retries the job at once.
      if (job.attempts < attemptsMax) this.#expectDelay(value, 1);
      throw new Error("thrown");
    }
    if (value === "postponed" && runCount === 1) {
      this.#expectDelay(value, delay);
      return await job.release({ delay });
    }

    if (value === "slow") {
      using _holding = observer.hold(claimKey, Number(job.held.operand?.value), job.lost);
      await sleep(pauseMs);
    }
    const next = value === "slow" ? [await this.#queue.preparePush("chained", wait)] : [];
    await job.done(result, ...next);

    // The worker must wait for this handler when it is stopped.
    if (value === "foreign" && !stopped.aborted) await once(stopped, "abort");
    if (value === "foreign") await sleep(pauseMs);
  }

  #expectDelay(value: string, seconds: number): void {
    this.#notBeforeMs.set(value, realTime.wallMs() + 1_000 * seconds - 1);
  }

  async #operate(): Promise<void> {
    const { observer, sleep, pauseMs } = this.#context;
    const queue = this.#queue;
    await this.#pushAll();

    for (;;) {
      const { idleWorkers: _, ...counts } = await queue.counts(wait);
      if (Object.values(counts).every((count) => count === 0)) return;

      const options = { ...wait, values: true };
      const failed = counts.failed > 0 ? await queue.list("failed", options) : [];
      const invalid = counts.invalid > 0 ? await queue.list("invalid", options) : [];
      for (const { id, value = Uint8Array.of() } of [...failed, ...invalid]) {
        const isDiscarded = discarded.includes(utf8Text(value));
        if (isDiscarded) this.#discarded.push(utf8Text(value));
        const isFound = await (isDiscarded ? queue.discard(id, wait) : queue.retry(id, wait));
        observer.expect("whether a listed job is found", isFound, true);
      }
      await sleep(pauseMs);
    }
  }

  async #pushAll(): Promise<void> {
    const { client, outsider } = this.#context;
    const queue = this.#queue;
    const push = async (value: string, options = {}): Promise<void> => {
      this.#ids.set(value, await queue.push(value, { ...wait, ...options }));
    };

    // The program's own transactions are not repeated, so their responses must not be lost.
    const reliable = client.namespace(this.#name);
    const other = reliable.queue("queue", codec);
    await push("first");
    await reliable
      .txn()
      .then(await other.preparePush("second", wait))
      .commit(wait);
    await push("third");

    this.#expectDelay("delayed", delay);
    const plain = ["slow", "postponed", "throwing", "lost", "retried", ...discarded];
    const pushes = [...plain.map((value) => push(value)), push("delayed", { delay })];
    await runConcurrently(pushes.length, async (index) => await pushes[index]);

    this.#expectDelay("prepared", delay);
    await reliable
      .txn()
      .then(await other.preparePush("prepared", { ...wait, delay }))
      .commit(wait);
    await reliable.transaction((tx) => tx.push(other, "transacted"), wait);
    await outsider.put(`${this.#name}queue/jobs/foreign`, "foreign");
  }

  #check(): void {
    const { observer } = this.#context;
    const list = (folder: string): Change[] => observer.history.listChanges(this.#name + folder);
    const lastPart = ({ key }: Change): string => key.split("/").at(-1) ?? "";

    const finished = values.filter((value) => !discarded.includes(value));
    observer.expect(
      "the committed results",
      list("results/").map(lastPart).sort(),
      finished.sort(),
    );
    observer.expect("the discarded jobs", this.#discarded.sort(), discarded);

    const isLasting = (key: string): boolean =>
      key.startsWith(`${this.#name}queue/`) &&
      !/\/(producers|quota-reserve|claims|idle-workers)\//.test(key);
    observer.expect("the remaining keys", observer.history.list(isLasting).map(lastPart), []);

    const jobs = list("queue/jobs/").filter(({ value = "" }) => ordered.includes(value));
    // A push need not follow the ID of a job that is already finished.
    for (const job of jobs) {
      const isEarlier = (key: string): boolean =>
        jobs.some((other) => other.key === key && other.revision < job.revision);
      const overtaken = observer.history
        .list(isEarlier, job.revision)
        .filter(({ key }) => key > job.key);
      observer.expect(`the jobs that "${job.value}" has overtaken`, overtaken.map(lastPart), []);
    }

    const claims = list("queue/claims/").filter(isCreation);
    const revisions = jobs.map(
      (job) => claims.find((one) => lastPart(one) === lastPart(job))?.revision ?? 0,
    );
    observer.expect(
      "the order of the first claims",
      revisions,
      revisions.toSorted((a, b) => a - b),
    );

    if (this.#lateRequests !== undefined) return;
    for (const [value, attempts] of this.#attempts) {
      observer.expectUnlessFault(`the attempts of "${value}"`, attempts, expectedAttempts[value]);
    }
    this.#checkClaimCounts(list("queue/claims/"));
  }

  /** A worker that has replaced its lease may still be deleting the claims of jobs that have ended. */
  #checkClaimCounts(changes: readonly Change[]): void {
    const holders = new Map<string, bigint>();
    for (const ofRevision of Map.groupBy(changes, ({ revision }) => revision).values()) {
      for (const { key, value, lease } of ofRevision) {
        if (value === undefined) holders.delete(key);
        else holders.set(key, lease);
      }

      const byLease = [...Map.groupBy(holders.values(), (lease) => lease).values()];
      const hasTooMany = byLease.some(({ length }) => length > concurrency);
      this.#context.observer.expectUnlessFault(
        "whether a lease has too many claims",
        hasTooMany,
        false,
      );
    }
  }
}

export async function workOnQueue(context: Context, name: string): Promise<void> {
  // The client of an earlier release may run for comparison.
  if (context.client.queue(name).work !== undefined) await new WorkRun(context, name).run();
}
