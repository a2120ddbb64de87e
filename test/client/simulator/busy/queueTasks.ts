// The tasks of a busy program that use a queue and a semaphore.
import { utf8Text } from "../../../../src/base/bytes.ts";
import { StatusCode } from "../../../../src/base/errors.ts";
import { CallError } from "../../../../src/client/callError.ts";
import type { Client } from "../../../../src/client/client.ts";
import type { Codec } from "../../../../src/client/codecs/codec.ts";
import type { Lock } from "../../../../src/client/concurrency/lock.ts";
import type { Job } from "../../../../src/client/jobs/job.ts";
import { op } from "../../../../src/client/kv/txn.ts";
import { type Context, patient, runConcurrently } from "./context.ts";
import type { Change } from "./history.ts";

/** The first attempt of "returned" releases the job, and that of "lost" loses its claim. */
const values = ["returned", "invalid", "lost", "last"] as const;
const validValues = values.filter((value) => value !== "invalid");
const workerCount = 2;
const wait = { timeoutMs: patient.timeoutMs };

const codec: Codec<string> = {
  encode: (value) => value,
  decode: (bytes) => {
    if (utf8Text(bytes) === "invalid") throw new TypeError("the value is invalid");
    return utf8Text(bytes);
  },
};

/** A fault of the cluster rarely hits a given request, so this client loses responses itself. */
function createLossyNamespace({ client, draw, sleep, pauseMs }: Context, name: string): Client {
  const lossy = client.namespace(name);
  const createTxn = lossy.txn.bind(lossy);

  lossy.txn = () => {
    const txn = createTxn();
    const commit = txn.commit.bind(txn);
    txn.commit = async (options) => {
      const result = await commit(options);
      if (draw(6) > 0) return result;

      await sleep(draw(pauseMs));
      const details = { reason: "unavailable", maybeApplied: true } as const;
      throw new CallError(StatusCode.unavailable, "the response was lost", details);
    };
    return txn;
  };
  return lossy;
}

const isCreation = ({ revision, createRevision }: Change): boolean => revision === createRevision;

async function work(context: Context, name: string, job: Job<string>): Promise<void> {
  const { observer, outsider } = context;
  const claimKey = name + utf8Text(job.key).replace("/jobs/", "/claims/");
  const { value, attempts } = job;
  if (value === "returned" && attempts === 1) return;

  const isLost = value === "lost" && attempts === 1;
  if (isLost) await outsider.delete(claimKey);
  const failure = await job.done(op.put(`results/${value}`, `${attempts}`)).then(
    () => undefined,
    (error: CallError) => error,
  );
  observer.expectUnlessFault(`whether done fails for "${value}"`, failure !== undefined, isLost);

  observer.later(() => {
    const results = observer.history.listChanges(`${name}results/${value}`);
    const isCommitted = results.some((result) => result.value === `${attempts}`);
    if (!failure?.maybeApplied) observer.expect("the effect of done", isCommitted, !failure);

    const claims = observer.history.listChanges(claimKey).filter(isCreation);
    if (isCommitted) observer.expect("the attempts of a job", attempts, claims.length);
  });
}

function checkQueue({ observer }: Context, name: string): void {
  const list = (folder: string): Change[] => observer.history.listChanges(name + folder);
  const pathOf = ({ key }: Change): string => key.split("/").slice(-2).join("/");

  const pushed = list("queue/jobs/").filter(isCreation);
  const pushedValues = pushed.map(({ value }) => value);
  observer.expect("the pushed jobs", pushedValues, values);

  const claimed = new Set(list("queue/claims/").map(pathOf));
  observer.expect("the order of the first claims", [...claimed], pushed.map(pathOf));

  const results = list("results/").map(({ key }) => key.split("/").at(-1));
  observer.expect("the committed results", results.sort(), validValues.toSorted());

  const invalid = list("queue/invalid/").map(({ value }) => value);
  observer.expect("the jobs that were set aside", invalid, ["invalid"]);

  const left = observer.history.list((key) => key.startsWith(`${name}queue/jobs/`));
  observer.expect("the remaining jobs", left.map(pathOf), []);
}

export async function serveQueue(context: Context, name: string): Promise<void> {
  // The client of an earlier release may run for comparison.
  if (context.client.queue === undefined) return;

  const client = createLossyNamespace(context, name);
  const queue = client.queue("queue", codec);
  // From position 30, the jobs span two buckets.
  await context.outsider.put(`${name}queue/end`, "00000000001e");
  const { header } = await client.getAll("queue/end", { retryForMs: patient.timeoutMs });
  const end = new AbortController();
  const { signal } = end;

  const serve = async (): Promise<void> => {
    try {
      for await (const job of queue.jobs({ ...patient, signal })) await work(context, name, job);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  };

  const produce = async (): Promise<void> => {
    const [first, ...others] = values;
    await queue.push(first, wait);
    await Promise.all(others.map((value) => queue.push(value, wait)));

    // The invalid job has been claimed by then, but its worker may not have moved it yet.
    const awaited = new Set<string>(values);
    const from = header.revision + 1;
    for await (const { pair } of client.watch({ all: true }, { ...wait, from })) {
      const key = pair.keyText();
      if (key.startsWith("results/")) awaited.delete(key.slice("results/".length));
      if (key.startsWith("queue/invalid/")) awaited.delete("invalid");
      if (awaited.size === 0) return;
    }
  };

  await runConcurrently(1 + workerCount, (index) =>
    index === 0 ? produce().finally(() => end.abort()) : serve(),
  );
  context.observer.later(() => checkQueue(context, name));
}

/** The third holder stays until the fourth is admitted, so its admission must wake that one. */
export async function shareSemaphore(context: Context, name: string): Promise<void> {
  const { client, observer, sleep, draw, pauseMs } = context;
  if (client.semaphore === undefined) return;

  const limit = 2;
  const semaphore = client.semaphore(name, limit);
  const lastAdmitted = Promise.withResolvers<void>();
  let admittedCount = 0;

  const hold = async (lock: Lock): Promise<void> => {
    using _holding = observer.hold(utf8Text(lock.key), lock.revision, lock.lost);
    admittedCount++;
    const number = admittedCount;
    if (number === 2 * limit) lastAdmitted.resolve();

    const { revision } = (await client.put(`${name}admitted`, "")).header;
    observer.later(() => {
      const calls = observer.history.list((key) => key.startsWith(`${name}/`), revision);
      const older = calls.filter(({ createRevision }) => createRevision < lock.revision);
      observer.expect("whether a semaphore admits too many", older.length >= limit, false);
    });

    if (number === 1) {
      const attempt = client.semaphore(name, limit + 9).run(() => "admitted", patient);
      const outcome = await attempt.catch((error: CallError) => error.code);
      observer.expectUnlessFault("another limit", outcome, StatusCode.failedPrecondition);
    }
    await (number === limit + 1 ? lastAdmitted.promise : sleep(draw(pauseMs)));
  };

  await runConcurrently(2 * limit, () =>
    semaphore.run(hold, patient).catch((error: unknown) => {
      lastAdmitted.resolve();
      throw error;
    }),
  );
}
