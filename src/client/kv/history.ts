// Reads the retained changes of one key by replaying a watch, which also finds deletions.

import { emptyBytes, toLatin1 } from "../../base/bytes.ts";
import { contains } from "../../base/collections/intervals.ts";
import { EtcdError, errPermissionDenied, StatusCode } from "../../base/errors.ts";
import {
  EventType,
  type WatchEventMessage,
  WatchFilter,
  type WatchResponse,
} from "../../protocol/proto/watch.ts";
import { decodeWatchResponse, encodeWatchRequest } from "../../protocol/proto/watchCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { refused } from "../callError.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { Channel, ClientStream } from "../connection/channel.ts";
import { errStreamEnded, pause, retryTransient, type WaitOptions } from "../connection/retry.ts";
import { readServerStream } from "../messages.ts";
import { checkBound } from "../numbers.ts";
import { timer } from "../platform.ts";
import { anyOf } from "../signals.ts";
import { parseKeyInterval } from "../transaction/writeSet.ts";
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

interface BoundedWatch extends Omit<Replay, "range"> {
  /** The range with the prefix of the namespace. */
  readonly keys: ReturnType<typeof parseKeyRange>;
}

/** etcd ignores progress requests while a watch is catching up. */
const progressIntervalMs = 50;
/** Most replays have ended after this time, and need no test for a proxy. */
const probeDelayMs = 500;
const probeRounds = 20;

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
  source: HistorySource,
  replay: Replay,
  onEvent: (event: WatchEvent) => void,
): Promise<void> {
  const { channel, scope } = source;
  const keys = scope.keys(parseKeyRange(replay.range));
  let passed = 0;
  const pass = (event: WatchEventMessage): void => {
    passed++;
    onEvent(toEvent(event, scope));
  };
  if (replay.endsWithEvent) return await watchUntil(channel, { ...replay, keys }, pass);

  const settled = new AbortController();
  const ended = anyOf([replay.signal, settled.signal]);
  const { signal } = ended;
  const watched = watchUntil(channel, { ...replay, keys, signal }, pass);
  try {
    const isStuck = await Promise.race([watched, ignoresProgress(source, replay.range, signal)]);
    if (!isStuck) return await watched;
  } finally {
    settled.abort();
    ended.dispose();
  }

  // A watch of all keys needs no progress response, because it has an event at every revision.
  await watched.catch(() => {});
  let repeated = passed;
  const { filters = [] } = replay;
  const interval = parseKeyInterval(keys);
  const whole = { ...replay, keys: parseKeyRange({ all: true }), filters: [], endsWithEvent: true };
  await watchUntil(channel, whole, (event) => {
    const filter = event.type === EventType.delete ? WatchFilter.noDelete : WatchFilter.noPut;
    if (filters.includes(filter) || !contains(interval, toLatin1(event.kv?.key ?? emptyBytes))) {
      return;
    }
    if (repeated > 0) repeated--;
    else pass(event);
  }).catch((error: unknown) => {
    throw explainDenial(error);
  });
}

function explainDenial(error: unknown): unknown {
  if (!(error instanceof EtcdError)) return error;
  if (!error.message.endsWith(errPermissionDenied.message)) return error;
  return refused(
    StatusCode.permissionDenied,
    "the server does not report the progress of a watch, as with etcd grpc-proxy: connect to a member, or as a user who may read all keys",
  );
}

/**
 * Recognizes etcd's gRPC proxy, by a watch that has nothing to catch up with. Completed reads
 * measure the wait, so that a slow server gets more time.
 */
async function ignoresProgress(
  { channel, scope, store }: HistorySource,
  range: KeyRange,
  signal: AbortSignal,
): Promise<boolean> {
  await pause(probeDelayMs, signal);
  if (signal.aborted) return false;

  const parsedRange = parseKeyRange(range);
  const filters = [WatchFilter.noPut, WatchFilter.noDelete];
  const probe = { keys: scope.keys(parsedRange), filters, from: 0, to: 1, endsWithEvent: false };
  let isSilent = true;
  const onEnd = (): void => {
    isSilent = false;
  };
  const watch = (): Promise<void> => watchUntil(channel, { ...probe, signal }, () => {});
  retryTransient(watch, signal).then(onEnd, onEnd);

  const read = (): Promise<unknown> => store.getAll(parsedRange.key, { countOnly: true, signal });
  for (let round = 0; round < probeRounds && isSilent; round++) {
    await pause(progressIntervalMs, signal);
    await retryTransient(read, signal).catch(onEnd);
  }
  return isSilent;
}

async function watchUntil(
  channel: Channel,
  { keys, filters = [], from, to, endsWithEvent, signal }: BoundedWatch,
  onEvent: (event: WatchEventMessage) => void,
): Promise<void> {
  /** @returns whether the replay is complete. */
  function receive(response: WatchResponse): boolean {
    if (response.compactRevision > 0) throw new CompactedError(response.compactRevision);
    if (response.canceled) throw new EtcdError(StatusCode.unknown, response.cancelReason);

    let reached = response.created || response.events.length > 0 ? 0 : response.header.revision;
    for (const event of response.events) {
      reached = event.kv?.modRevision ?? 0;
      if (reached <= to) onEvent(event);
    }
    return reached >= to && !response.fragment;
  }

  let progressTimer: { stop(): void } | undefined;
  function requestProgressLater(stream: ClientStream): void {
    progressTimer = timer(() => {
      requestProgressLater(stream);
      stream.send(encodeWatchRequest(new Writer(), { kind: "progress" }));
    }, progressIntervalMs);
  }

  const create = {
    ...keys,
    startRevision: from,
    progressNotify: false,
    filters,
    prevKv: false,
    watchId: 0,
    fragment: true,
  };
  const messages = readServerStream(channel, {
    path: "/etcdserverpb.Watch/Watch",
    request: encodeWatchRequest(new Writer(), { kind: "create", create }),
    options: { followsLeader: true, signal },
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
