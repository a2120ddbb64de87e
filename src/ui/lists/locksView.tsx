// Locks and elections, with their holders and waiters. Both are queues of keys, the oldest first.

import { fromLatin1, toLatin1 } from "../../base/bytes.ts";
import { leaseIdText } from "../../base/text/leaseIdText.ts";
import type { RangeResult } from "../../client/kv/results.ts";
import { Card, Empty, Problem, ShowMore } from "../kit/parts.tsx";
import { formatHref, useKeptState } from "../kit/route.ts";
import { refreshMs, useLoaded } from "../kit/tasks.ts";
import { gather } from "../live/inspect.ts";
import type { Session, ViewProps } from "../live/session.ts";
import { shownKey, shownValue } from "../text/byteText.ts";
import { numberText } from "../text/numbers.ts";

const listedAtOnce = 50;
const restMsPerCall = 150;
const placesAtFirst = 20;

/** How many queues are listed, and how many places of each queue that the user has extended. */
interface Limits {
  readonly queues: number;
  readonly places: readonly (readonly [name: string, limit: number])[];
}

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
  const [limits, setLimits] = useKeptState<Limits>("limits", { queues: listedAtOnce, places: [] });
  const { value, problem, reload } = useLoaded(
    (signal) => readQueues(session, limits, signal),
    [session],
    (queues) => refreshMs + (queues?.pauseMs ?? 0),
  );

  function extend(change: Partial<Limits>): void {
    setLimits({ ...limits, ...change });
    void reload();
  }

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
          <QueueCard
            key={queue.name}
            queue={queue}
            onShow={(limit) => extend({ places: [...limits.places, [queue.name, limit]] })}
          />
        ))}
      </div>
      {value?.hasMore && (
        <button type="button" onClick={() => extend({ queues: 2 * limits.queues })}>
          Show more
        </button>
      )}
    </>
  );
}

interface QueueProps {
  readonly queue: Queue;
  readonly onShow: (limit: number) => void;
}

function QueueCard({ queue: { name, pairs, count }, onShow }: QueueProps) {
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
              {shownValue(value) || leaseIdText(lease)}
            </a>
            <small class="muted apart">revision {numberText(createRevision)}</small>
          </li>
        ))}
        <ShowMore shown={pairs.length} total={count} onShow={onShow} />
      </ol>
      {!isLock && (
        <button type="button" onClick={() => setIsElection(!isElection)}>
          {isElection ? "Show as registrations" : "Show as election"}
        </button>
      )}
    </Card>
  );
}

async function readQueues(session: Session, limits: Limits, signal: AbortSignal): Promise<Queues> {
  const count = limits.queues;
  const places = new Map(limits.places);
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
    serializable: true,
    signal,
  } as const;
  const read = names.slice(0, count).map(async (name): Promise<Queue> => {
    const options = { ...oldestFirst, limit: places.get(name) ?? placesAtFirst };
    return { name, ...(await session.client.getAll({ prefix: fromLatin1(`${name}/`) }, options)) };
  });

  const queues = (await Promise.all(read)).filter(({ pairs }) => pairs.length > 0);
  return { queues, pauseMs, hasMore: next !== undefined || names.length > count };
}
