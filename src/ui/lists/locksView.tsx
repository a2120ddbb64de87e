// Locks and elections, with their holders and waiters. Both are queues of keys, the oldest first.

import { fromLatin1, toLatin1 } from "../../base/bytes.ts";
import { pause } from "../../client/connection/retry.ts";
import type { RangeResult } from "../../client/kv/results.ts";
import { Card, Empty, Omitted, Problem } from "../kit/parts.tsx";
import { formatHref, useKeptState } from "../kit/route.ts";
import { refreshMs, useLoaded } from "../kit/tasks.ts";
import { gather } from "../live/inspect.ts";
import type { Session, ViewProps } from "../live/session.ts";
import { shownKey, shownValue } from "../text/byteText.ts";
import { numberText } from "../text/numbers.ts";

const listedAtOnce = 50;
const restMsPerCall = 150;
const placesShownMax = 20;

interface Queue extends RangeResult {
  readonly name: string;
}

interface Queues {
  readonly queues: readonly Queue[];
  readonly hasMore: boolean;
  /** Finding queues among very many leases takes many calls. The member rests for each of them. */
  readonly pauseMs: number;
}

export function LocksView({ session }: ViewProps) {
  const [count, setCount] = useKeptState("count", listedAtOnce);
  const { value, problem } = useLoaded(
    async (signal, known: Queues | undefined) => {
      await pause(known?.pauseMs ?? 0, signal);
      return readQueues(session, count, signal);
    },
    [session, count],
    refreshMs,
  );

  return (
    <>
      <Problem text={problem} />
      {value?.queues.length === 0 && (
        <Card title="Locks and elections">
          <Empty>No locks or elections to show.</Empty>
        </Card>
      )}
      <div class="tiles">
        {value?.queues.map((queue) => (
          <QueueCard key={queue.name} queue={queue} />
        ))}
      </div>
      {value?.hasMore && (
        <button type="button" onClick={() => setCount(2 * count)}>
          Show more
        </button>
      )}
    </>
  );
}

function QueueCard({ queue: { name, pairs, count } }: { readonly queue: Queue }) {
  // Service registrations can have the same keys and values as candidates, so the user decides.
  const isLock = pairs.every(({ value }) => value.length === 0);
  const [isElection, setIsElection] = useKeptState(`election ${name}`, false);
  const isQueue = isLock || isElection;

  const kind = isLock ? "lock" : "election";
  const first = isLock ? "holder" : "leader";
  const summary = isQueue
    ? `${kind} · ${numberText(count - 1)} waiting`
    : `${numberText(count)} registered`;

  return (
    <Card title={shownKey(name)} aside={summary}>
      <ol class="stack">
        {pairs.map(({ key, value, lease, createRevision }, i) => (
          <li key={toLatin1(key)} class="row">
            {isQueue && (
              <span class={i === 0 ? "tag good" : "tag"}>{i === 0 ? first : "waiting"}</span>
            )}
            <a class="code" href={formatHref("keys", toLatin1(key))}>
              {shownValue(value) || lease.toString(16)}
            </a>
            <small class="muted apart">revision {numberText(createRevision)}</small>
          </li>
        ))}
        <Omitted count={count - pairs.length} />
      </ol>
      {!isLock && (
        <button type="button" onClick={() => setIsElection(!isElection)}>
          {isElection ? "Show as registrations" : "Show as election"}
        </button>
      )}
    </Card>
  );
}

async function readQueues(session: Session, count: number, signal: AbortSignal): Promise<Queues> {
  let pauseMs = 0;
  function list(from: number) {
    pauseMs += restMsPerCall;
    return session.request("Queues", { from });
  }
  const { items, next } = await gather(list, { from: 0, count, signal });
  const names = [...new Set(items)].sort();

  const oldestFirst = {
    sortBy: "create",
    order: "ascend",
    limit: placesShownMax,
    serializable: true,
    signal,
  } as const;
  const read = names.slice(0, count).map(
    async (name): Promise<Queue> => ({
      name,
      ...(await session.client.getAll({ prefix: fromLatin1(`${name}/`) }, oldestFirst)),
    }),
  );

  const queues = (await Promise.all(read)).filter(({ pairs }) => pairs.length > 0);
  return { queues, pauseMs, hasMore: next !== undefined || names.length > count };
}
