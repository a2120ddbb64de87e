// Finds and lists the job queues, locks, elections and semaphores.

import { toLatin1 } from "../../base/bytes.ts";
import { type ReadKey, recognizeQueue } from "../../client/jobs/recognize.ts";
import { Card, Empty, Problem } from "../kit/parts.tsx";
import { useKeptState } from "../kit/route.ts";
import { refreshMs, useLoaded } from "../kit/tasks.ts";
import { gather } from "../live/inspect.ts";
import type { Session, ViewProps } from "../live/session.ts";
import { JobQueueCard } from "./jobQueueCard.tsx";
import { findJobQueues } from "./jobQueues.ts";
import { LineCard } from "./lineCard.tsx";
import { type Line, readLines } from "./lines.ts";

const listedAtOnce = 50;
const restMsPerCall = 150;
const restMsPerKey = 0.1;
const placesAtFirst = 20;

/** How many names are listed, and how many places of each line that the user has extended. */
interface Limits {
  readonly queues: number;
  readonly places: readonly (readonly [name: string, limit: number])[];
}

interface Lines {
  readonly lines: readonly Line[];
  readonly hasMore: boolean;
  /** Finding lines among very many leases takes many calls. The member rests for each of them. */
  readonly pauseMs: number;
}

export function LocksView({ session }: ViewProps) {
  const [limits, setLimits] = useKeptState<Limits>("limits", { queues: listedAtOnce, places: [] });
  const { value, problem, reload } = useLoaded(
    (signal) => findLines(session, limits, signal),
    [session],
    (lines) => refreshMs + (lines?.pauseMs ?? 0),
  );

  // This search visits all keys, so the locks do not wait for it.
  const search = useLoaded(
    (signal) => findJobQueues(session, limits.queues, signal),
    [session],
    (found) => refreshMs + (found?.calls ?? 0) * restMsPerCall,
  );
  const jobQueues = search.value?.names ?? [];

  function extend(change: Partial<Limits>): void {
    setLimits({ ...limits, ...change });
    void reload();
    if (change.queues !== undefined) void search.reload();
  }

  return (
    <>
      <Problem text={problem ?? search.problem} />
      {value?.lines.length === 0 && search.value?.names.length === 0 && (
        <Card title="Locks">
          <Empty>No job queues, locks, elections or semaphores to show.</Empty>
        </Card>
      )}
      {jobQueues.length > 0 && (
        <div class="tiles">
          {jobQueues.map((name) => (
            <JobQueueCard key={name} session={session} name={name} />
          ))}
        </div>
      )}
      <div class="tiles">
        {value?.lines.map((line) => (
          <LineCard
            key={`${line.limit} ${line.name}`}
            line={line}
            onShow={(limit) => extend({ places: [...limits.places, [line.name, limit]] })}
          />
        ))}
      </div>
      {!search.value && !search.problem && <p class="muted">Searching for job queues…</p>}
      {search.value?.isCutShort && (
        <p class="note">
          Job queues may be missing, because too many other keys have names like theirs.
        </p>
      )}
      {(value?.hasMore || search.value?.hasMore) && (
        <button type="button" onClick={() => extend({ queues: 2 * limits.queues })}>
          Show more
        </button>
      )}
    </>
  );
}

async function findLines(session: Session, limits: Limits, signal: AbortSignal): Promise<Lines> {
  const count = limits.queues;
  const places = new Map(limits.places);
  let pauseMs = 0;
  function list(from: number) {
    pauseMs += restMsPerCall;
    return session.request("Queues", { from });
  }
  const { items, next } = await gather(list, { from: 0, count, signal });
  const names = [...new Set(items)].sort();

  const read = names.slice(0, count).map((name) => {
    const placesMax = places.get(name) ?? placesAtFirst;
    return readLines(session.client, { name, placesMax, signal });
  });
  const found = (await Promise.all(read)).flat();

  // The keys of a job queue's producers have the form of a lock's.
  const readKey: ReadKey = (key) => session.client.get(key, { serializable: true, signal });
  const lines: Line[] = [];
  for (const line of found) {
    const key = line.places[0]?.pair.key;
    const isOfJobQueue = key && (await recognizeQueue(toLatin1(key), readKey));
    if (!isOfJobQueue) lines.push(line);
  }

  for (const { examinedKeys } of lines) pauseMs += examinedKeys * restMsPerKey;
  return { lines, pauseMs, hasMore: next !== undefined || names.length > count };
}
