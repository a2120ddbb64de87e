// The task of a busy program that takes the jobs of a queue one at a time.
import { utf8Text } from "../../../../src/base/bytes.ts";
import type { CallError } from "../../../../src/client/callError.ts";
import type { Job } from "../../../../src/client/jobs/job.ts";
import { op } from "../../../../src/client/kv/txn.ts";
import { type Context, patient, runConcurrently } from "./context.ts";
import type { Change } from "./history.ts";
import { codec, createLossyNamespace, isCreation } from "./queueSupport.ts";

/** The first attempt of "returned" releases the job, and that of "lost" loses its claim. */
const values = ["returned", "invalid", "lost", "last"] as const;
const validValues = values.filter((value) => value !== "invalid");
const workerCount = 2;
const wait = { timeoutMs: patient.timeoutMs };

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
  const pathOf = ({ key }: Change): string => key.split("/").at(-1) ?? "";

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
  const { header } = await client.getAll("results/", { retryForMs: patient.timeoutMs });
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
