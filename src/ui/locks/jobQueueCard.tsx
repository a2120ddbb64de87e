// A job queue: its counts, the holders of its active jobs, and the jobs that it no longer offers.

import { useMemo } from "preact/hooks";
import { fromLatin1, toLatin1, utf8Bytes } from "../../base/bytes.ts";
import { withPrefix } from "../../base/collections/intervals.ts";
import { fromPublicId } from "../../client/jobs/ids.ts";
import type { JobCounts, JobInfo } from "../../client/jobs/inspect.ts";
import type { Queue } from "../../client/jobs/queue.ts";
import { Button } from "../kit/inputs.tsx";
import { Card, ExactKey, type Parent, Problem, ShowMore } from "../kit/parts.tsx";
import { ask } from "../kit/question.tsx";
import { useKeptState } from "../kit/route.ts";
import { refreshMs, useAction, useLoaded } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";
import { shownKey } from "../text/byteText.ts";
import { clockText, counted, numberText } from "../text/numbers.ts";

const countedStates = ["waiting", "active", "delayed", "failed", "invalid"] as const;
const listedStates = ["active", "failed", "invalid"] as const;
type ListedState = (typeof listedStates)[number];
type Limits = Readonly<Record<ListedState, number>>;

const limitsAtFirst: Limits = { active: 5, failed: 5, invalid: 5 };
const tones = { active: "good", failed: "bad", invalid: "warn" } as const;
/** Without a limit, the calls of a queue wait until the cluster has a quorum again. */
const timeoutMs = 10_000;
const restMsPerJob = 5;

interface Contents {
  readonly counts: JobCounts;
  readonly lists: readonly { readonly state: ListedState; readonly jobs: readonly JobInfo[] }[];
}

interface JobQueueProps {
  readonly session: Session;
  /** A latin1 string. */
  readonly name: string;
}

export function JobQueueCard({ session, name }: JobQueueProps) {
  const queue = useMemo(() => session.client.queue(fromLatin1(name)), [session, name]);
  const [limits, setLimits] = useKeptState(`jobs ${name}`, limitsAtFirst);
  const { value, problem, reload } = useLoaded(
    (signal) => readContents(queue, limits, signal),
    [queue],
    (contents) => refreshMs + restMsPerJob * countListed(contents),
  );
  const action = useAction(shownKey(name), name);
  const mayWrite = session.writable.covers(withPrefix(`${name}/`));

  function extend(state: ListedState, limit: number): void {
    setLimits({ ...limits, [state]: limit });
    void reload();
  }

  async function change(method: "retry" | "discard", { id }: JobInfo): Promise<void> {
    const isFound = await queue[method](id, { timeoutMs });
    await reload();
    if (!isFound) throw new Error("Nothing was changed: the job was already retried or discarded.");
  }

  async function discard(job: JobInfo): Promise<void> {
    const text = (
      <>
        Discard the job <ExactKey name={fromPublicId(job.id)} />, and delete its value?
      </>
    );
    if (await ask({ text, verb: "discard" })) await change("discard", job);
  }

  const buttons = (job: JobInfo) => (
    <div class="row">
      <Button isDisabled={action.isBusy} onPress={() => action.run(() => change("retry", job))}>
        Retry
      </Button>
      <Button
        class="danger"
        isDisabled={action.isBusy}
        onPress={() => action.run(() => discard(job))}
      >
        Discard
      </Button>
    </div>
  );

  const idle = value && ` · ${counted(value.counts.idleWorkers, "idle worker")}`;
  return (
    <Card title={shownKey(name)} class="jobs" aside={`job queue${idle ?? ""}`}>
      <Problem text={problem} />
      <Problem text={action.problem} />
      {value && <Counts counts={value.counts} />}
      {value?.lists.map(({ state, jobs }) => (
        <ol key={state} class="stack" aria-label={`${state} jobs`}>
          {jobs.map((job) => (
            <JobItem key={job.id} job={job} state={state}>
              {mayWrite && state !== "active" && buttons(job)}
            </JobItem>
          ))}
          <ShowMore
            shown={jobs.length}
            total={value.counts[state]}
            onShow={(limit) => extend(state, limit)}
          />
        </ol>
      ))}
    </Card>
  );
}

function Counts({ counts }: { readonly counts: JobCounts }) {
  const states = countedStates.filter((state) => state !== "invalid" || counts.invalid > 0);
  return (
    <ul class="row counts">
      {states.map((state) => (
        <li key={state}>
          <b>{numberText(counts[state])}</b> <span class="muted">{state}</span>
        </li>
      ))}
    </ul>
  );
}

interface JobProps extends Parent {
  readonly job: JobInfo;
  readonly state: ListedState;
}

function JobItem({ job, state, children }: JobProps) {
  const { id, error, worker, since, attempts } = job;
  const details: string[] = [];
  if (worker) details.push(`held by ${shownKey(toLatin1(utf8Bytes(worker)))}`);
  if (since !== undefined) details.push(`since ${clockText(since)}`);
  if (attempts > 0) details.push(counted(attempts, "attempt"));
  if (state === "invalid") details.push("a worker could not decode it");

  return (
    <li class="stack">
      <div class="row">
        <span class={`tag ${tones[state]}`}>{state}</span>
        <code>{shownKey(fromPublicId(id))}</code>
      </div>
      <small class="muted">{details.join(" · ")}</small>
      {error && <p class="error">{error}</p>}
      {children}
    </li>
  );
}

const countListed = (contents: Contents | undefined): number =>
  contents?.lists.flatMap(({ jobs }) => jobs).length ?? 0;

async function readContents(
  queue: Queue<string>,
  limits: Limits,
  signal: AbortSignal,
): Promise<Contents> {
  const counts = await queue.counts({ signal, timeoutMs });
  const lists = listedStates
    .filter((state) => counts[state] > 0)
    .map(async (state) => {
      const jobs = await queue.list(state, { limit: limits[state], signal, timeoutMs });
      return { state, jobs };
    });
  return { counts, lists: await Promise.all(lists) };
}
