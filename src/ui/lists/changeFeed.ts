// Follows the changes of a prefix. After Back or a reload, it reads the shown ones again from the
// cluster's history, so that the browser stores no values and the user's permissions apply.
import { fromLatin1 } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import type { Watch } from "../../client/watch/watch.ts";
import { CompactedError, type WatchBatch, type WatchEvent } from "../../client/watch/watchEvent.ts";

export const shownMax = 50;
/** Events are drawn together at this interval, however many arrive. */
const drawMs = 250;

/** A point in the sequence of a watch's events. */
export interface FeedPosition {
  readonly revision: number;
  /** The number of events before that revision. */
  readonly count: number;
}

export interface Feed {
  /** The latest events, newest first, each with the position of its revision. */
  readonly events: readonly (WatchEvent & FeedPosition)[];
  readonly count: number;
  /** The position from which a watch would receive `events` again. */
  readonly start: FeedPosition;
  /** If the requested start was compacted, the revision from which the events are complete. */
  readonly compactedAt?: number;
}

interface FeedRequest {
  readonly prefix: string;
  /** Default: the next revision. */
  readonly start: FeedPosition | undefined;
  /** The revision of the last event to read, or infinity. */
  readonly until: number;
  readonly signal: AbortSignal;
}

export async function followChanges(
  client: Client,
  request: FeedRequest,
  draw: (feed: Feed) => void,
): Promise<void> {
  const { until } = request;
  const opened = await openWatch(client, request);
  let { feed } = opened;
  // A finite feed is drawn once, when it is complete.
  const timer = Number.isFinite(until) ? undefined : setInterval(() => draw(feed), drawMs);

  try {
    if (feed.start.revision > until) return;
    for await (const batch of opened.watch.batches()) {
      if (batch.revision <= until) feed = addBatch(feed, batch);
      if (batch.revision >= until) return;
    }
  } finally {
    clearInterval(timer);
    opened.watch.close();
    draw(feed);
  }
}

async function openWatch(
  client: Client,
  request: FeedRequest,
): Promise<{ readonly watch: Watch; readonly feed: Feed }> {
  const { prefix, start, signal } = request;
  const { revision: from = 0, count = 0 } = start ?? {};
  const watch = client.watch({ prefix: fromLatin1(prefix) }, { from, signal, previous: true });

  try {
    const revision = await watch.ready();
    return { watch, feed: { events: [], count, start: { revision: from || revision, count } } };
  } catch (error) {
    if (!(error instanceof CompactedError) || error.compactRevision <= from) throw error;

    const revision = error.compactRevision;
    const later = await openWatch(client, { ...request, start: { revision, count: 0 } });
    return { ...later, feed: { compactedAt: revision, ...later.feed } };
  }
}

function addBatch(feed: Feed, { revision, events }: WatchBatch): Feed {
  const added = events.slice(-shownMax).map((event) => ({ ...event, revision, count: feed.count }));
  const shown = [...added.reverse(), ...feed.events].slice(0, shownMax);
  const oldest = shown.at(-1) ?? feed.start;

  return {
    ...feed,
    events: shown,
    count: feed.count + events.length,
    start: { revision: oldest.revision, count: oldest.count },
  };
}
