// Reads the retained changes of one key by replaying a watch, which also finds deletions.

import { EtcdError, StatusCode } from "../../base/errors.ts";
import type { WatchResponse } from "../../protocol/proto/watch.ts";
import { decodeWatchResponse, encodeWatchRequest } from "../../protocol/proto/watchCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { Channel, ClientStream } from "../connection/channel.ts";
import { errStreamEnded, retryTransient, type WaitOptions } from "../connection/retry.ts";
import { readServerStream } from "../messages.ts";
import { checkBound } from "../numbers.ts";
import { timer } from "../platform.ts";
import { unaryCall } from "../unaryCall.ts";
import { CompactedError, toEvent, type WatchEvent } from "../watch/watchEvent.ts";
import type { KeyScope } from "./keyScope.ts";
import { type KeyRange, parseKeyRange } from "./requests.ts";
import { parsed } from "./results.ts";
import { fetchRevisionTimes } from "./times.ts";

export interface HistoryOptions extends WaitOptions {
  /** The maximum number of changes, at least 1. The most recent ones are returned. Default: all. */
  readonly limit?: number | undefined;
}

/** A past put or deletion of the key. */
export interface HistoryEvent extends WatchEvent {
  /** When the change was written, to within a second; undefined if the server does not know. */
  readonly time: Date | undefined;
}

export interface HistorySource {
  readonly channel: Channel;
  readonly scope: KeyScope;
  readonly store: Pick<KeyStore, "getAll">;
}

interface Replay extends Pick<WaitOptions, "signal"> {
  readonly range: KeyRange;
  readonly filters?: readonly number[];
  readonly from: number;
  readonly to: number;
  /** Whether the range has an event at `to`. Otherwise only a progress response marks the end. */
  readonly endsWithEvent: boolean;
}

/** etcd ignores progress requests while a watch is catching up. */
const progressIntervalMs = 50;

export async function readHistory(
  source: HistorySource,
  key: Uint8Array,
  options: HistoryOptions,
): Promise<readonly HistoryEvent[]> {
  const { signal } = options;
  const events = await readEvents(source, key, options);

  const times = await fetchRevisionTimes(
    (path, request) =>
      retryTransient(
        () => unaryCall(source.channel, { path, name: "history" }, request, signal && { signal }),
        signal,
      ),
    events.map(({ pair }) => pair.modRevision),
  );
  return events.map((event) => {
    const { kind, pair, previous } = event;
    return { kind, pair, previous, time: times.get(pair.modRevision) };
  });
}

async function readEvents(
  source: HistorySource,
  key: Uint8Array,
  { limit = Number.POSITIVE_INFINITY, signal }: HistoryOptions,
): Promise<readonly WatchEvent[]> {
  checkBound("limit", limit);

  const wait = signal ? { signal } : {};
  const { header, pairs: currentPairs } = await source.store.getAll(key, {
    keysOnly: true,
    ...wait,
  });
  const [current] = currentPairs;
  const to = current?.modRevision ?? header.revision;
  const wanted = { range: key, to, endsWithEvent: current !== undefined, ...wait };

  let retained: readonly WatchEvent[] = [];
  let from = 1;
  while (from <= to) {
    try {
      const events = await retryTransient(
        () => readLast(source, { ...wanted, from }, limit),
        signal,
      );
      return [...retained, ...events].slice(-limit);
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;

      // A compaction keeps the value that was current at its revision.
      const { pairs } = await source.store.getAll(key, {
        revision: error.compactRevision,
        ...wait,
      });
      retained = pairs.map((pair) => ({ kind: "put", pair, previous: undefined }));
      from = error.compactRevision + 1;
    }
  }
  return retained;
}

/** @returns at least the last `limit` events, if there are that many. */
async function readLast(
  source: HistorySource,
  replay: Replay,
  limit: number,
): Promise<readonly WatchEvent[]> {
  const events: WatchEvent[] = [];
  await replayEvents(source, replay, (event) => {
    events.push(event);
    if (events.length > 2 * limit) events.splice(0, events.length - limit);
  });
  return events;
}

/** Passes the events of the revisions `from` to `to` to `onEvent`, in their order. */
export async function replayEvents(
  { channel, scope }: HistorySource,
  { range, filters = [], from, to, endsWithEvent, ...wait }: Replay,
  onEvent: (event: WatchEvent) => void,
): Promise<void> {
  /** @returns whether the replay is complete. */
  function receive(response: WatchResponse): boolean {
    if (response.compactRevision > 0) throw new CompactedError(response.compactRevision);
    if (response.canceled) throw new EtcdError(StatusCode.unknown, response.cancelReason);

    let reached = response.created || response.events.length > 0 ? 0 : response.header.revision;
    for (const message of response.events) {
      const event = toEvent(message, scope);
      reached = event.pair.modRevision;
      if (reached <= to) onEvent(event);
    }
    return reached >= to;
  }

  let progressTimer: { stop(): void } | undefined;
  function requestProgressLater(stream: ClientStream): void {
    progressTimer = timer(() => {
      requestProgressLater(stream);
      stream.send(encodeWatchRequest(new Writer(), { kind: "progress" }));
    }, progressIntervalMs);
  }

  const create = {
    ...scope.keys(parseKeyRange(range)),
    startRevision: from,
    progressNotify: false,
    filters,
    prevKv: false,
    watchId: 0,
    fragment: false,
  };
  const messages = readServerStream(channel, {
    path: "/etcdserverpb.Watch/Watch",
    request: encodeWatchRequest(new Writer(), { kind: "create", create }),
    options: { followsLeader: true, ...wait },
    onOpen: endsWithEvent ? () => {} : requestProgressLater,
  });

  try {
    for await (const message of messages) {
      if (receive(parsed(decodeWatchResponse(message)))) return;
    }
    throw errStreamEnded;
  } finally {
    progressTimer?.stop();
  }
}
