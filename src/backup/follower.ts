// Follows all changes of a cluster into a buffer, and notices when the history has a gap.
//
// The typed client's watch is not used, because it reconnects invisibly. A restored cluster can have
// the same ID and reuse revisions, so every new stream first repeats the last revisions, which must
// equal the recorded ones.
import { EtcdError, errMalformed, StatusCode } from "../base/errors.ts";
import { Backoff, errStreamEnded, pause } from "../client/connection/retry.ts";
import { messagesOf } from "../client/messages.ts";
import { Reader } from "../protocol/proto/reader.ts";
import { encodeWatchRequest } from "../protocol/proto/watchCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";
import { type ChangeBuffer, digestCount } from "./changeBuffer.ts";
import { changeOf, extendDigest } from "./events.ts";
import type { RevisionDigest } from "./format.ts";
import type { Head, Source } from "./source.ts";

const watchWindowBytes = 4 << 20;
/** Interval of the reads that show whether the watch is up to date. */
const headIntervalMs = 1_000;
const pollIntervalMs = 10;
/** Most reads that wait for the watch to reach their revision. Further ones replace the last. */
const headsMax = 10_000;
/** A stream that is behind and silent for this long is replaced. */
const stallTimeoutMs = 60_000;
/** How long to wait for repeated revisions that may not exist. etcd sends them within 100 ms. */
const replayTimeoutMs = 500;
/** How long to wait for the last recorded revision if the cluster is compacted up to it. */
const compactedReplayTimeoutMs = 10_000;

/** The recorded history cannot be continued. The message is the reason. */
export class HistoryGap extends Error {
  override readonly name = "HistoryGap";
}

const differentHistory = (revision: number): HistoryGap =>
  new HistoryGap(`the cluster was restored: its revision ${revision} differs from the backup`);

export interface FollowerOptions {
  readonly source: Source;
  readonly buffer: ChangeBuffer;
  readonly clusterId: string;
  /** Whether the period has a snapshot, on which later revisions build. */
  readonly hasSnapshot: () => boolean;
  /** Called when the buffer is full. The stream is paused until the result resolves. */
  readonly whenFull: () => Promise<void>;
  /** Reports a failed request, which is repeated unless this throws. */
  readonly onError: (error: EtcdError) => void;
}

export class Follower {
  readonly #options: FollowerOptions;
  readonly #buffer: ChangeBuffer;
  /** Reads whose revision the watch has not reached. */
  readonly #heads: Head[] = [];
  /** Whether a stream is open and is known to continue the recorded history. */
  #isVerified = false;
  /**
   * Set if a message exceeded the server's limit or did not arrive in time, until the watch has caught
   * up. etcd needs quadratic time to split a message with many small events, which can take minutes.
   */
  #wantsFragments = false;
  #compactRevision = 1;
  #lastMessageMs = 0;
  /** If no event has arrived at this time, the cluster lacks the last recorded revision. */
  #replayDueMs = Infinity;
  #stream: AbortController | undefined;

  constructor(options: FollowerOptions) {
    this.#options = options;
    this.#buffer = options.buffer;
  }

  /** @throws {HistoryGap} */
  async watchChanges(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff();
    while (!signal.aborted) {
      const stream = new AbortController();
      const abort = (): void => stream.abort();
      signal.addEventListener("abort", abort);
      this.#stream = stream;
      let isOversized = false;
      try {
        await this.#readHead(signal);
        await this.#watch(stream.signal);
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        isOversized = error.code === StatusCode.resourceExhausted;
        if (this.#isVerified) backoff.succeeded();
        else if (!stream.signal.aborted) this.#options.onError(error);
      } finally {
        signal.removeEventListener("abort", abort);
        if (isOversized || stream.signal.aborted) this.#wantsFragments = true;
        else if (this.#isVerified && this.#heads.length === 0) this.#wantsFragments = false;
        this.#isVerified = false;
        this.#buffer.discardIncompleteRevision();
      }
      await pause(backoff.failed(), signal);
    }
  }

  /** Advances the confirmed time, also while nothing is written. @throws {HistoryGap} */
  async watchHead(signal: AbortSignal): Promise<void> {
    for (
      await pause(headIntervalMs, signal);
      !signal.aborted;
      await pause(headIntervalMs, signal)
    ) {
      if (performance.now() > this.#replayDueMs) throw differentHistory(this.#buffer.revision);
      const wasBehind = this.#heads.length > 0 && !this.#buffer.isFull;
      if (wasBehind && performance.now() - this.#lastMessageMs > stallTimeoutMs) {
        this.#stream?.abort();
      }
      await this.#readHead(signal).catch((error: unknown) => {
        if (!(error instanceof EtcdError)) throw error;
        if (!signal.aborted) this.#options.onError(error);
      });
    }
  }

  /**
   * Waits until the buffer has every write that was acknowledged before this call.
   * @returns false if the signal was aborted first.
   * @throws {HistoryGap | EtcdError}
   */
  async catchUp(signal: AbortSignal, { untilFull = false } = {}): Promise<boolean> {
    const { revision } = await this.#readHead(signal);
    while (!this.#isVerified || this.#buffer.revision < revision) {
      if (signal.aborted || (untilFull && this.#buffer.isFull)) return false;
      await pause(pollIntervalMs, signal);
    }
    return true;
  }

  async #readHead(signal: AbortSignal): Promise<Head> {
    const received = this.#buffer.revision;
    const head = await this.#options.source.head(signal);
    if (head.clusterId !== this.#options.clusterId) {
      throw new HistoryGap(`the cluster ID changed to ${head.clusterId}`);
    }
    if (head.revision < received) {
      throw new HistoryGap(
        `the cluster was restored: its revision fell from ${received} to ${head.revision}`,
      );
    }
    if (this.#heads.length >= headsMax) this.#heads.pop();
    if (this.#heads.length === 0) this.#lastMessageMs = performance.now();
    this.#heads.push(head);
    this.#confirm();
    return head;
  }

  #confirm(): void {
    const buffer = this.#buffer;
    while (this.#isVerified && (this.#heads[0]?.revision ?? Infinity) <= buffer.revision) {
      buffer.confirmedMs = Math.max(buffer.confirmedMs, this.#heads.shift()?.sentMs ?? 0);
    }
  }

  #markVerified(): void {
    this.#isVerified = true;
    this.#confirm();
  }

  /** Returns if the stream was aborted, or must be opened again at a later revision. */
  async #watch(signal: AbortSignal): Promise<void> {
    const buffer = this.#buffer;
    const recorded = buffer.digests();
    const lastRecorded = buffer.revision;
    const mustRepeatLast = recorded.at(-1)?.[0] === lastRecorded;
    // A bumped revision has no events. If it gains some, the cluster was restored once more.
    const mustLackLast = !mustRepeatLast && this.#options.hasSnapshot();
    const startRevision = Math.max(this.#compactRevision, lastRecorded - digestCount + 1);
    /** The revision whose events are arriving; 0 between revisions. */
    let current = 0;
    let repeated: RevisionDigest | undefined;
    let replayTimer: NodeJS.Timeout | undefined;

    const endRevision = (nowMs: number): void => {
      if (current > lastRecorded) {
        // If the watch is behind, a read has shown this revision earlier.
        buffer.completeRevision(Math.min(nowMs, this.#heads[0]?.receivedMs ?? nowMs));
        this.#confirm();
      } else if (repeated !== undefined) {
        const [, puts, deletes] = repeated;
        const expected = recorded.find(([revision]) => revision === current);
        // Older releases of etcd remove the deletions of the revision at which they compact.
        const mayLackDeletes = current === startRevision;
        if (current === lastRecorded && mustLackLast) throw differentHistory(current);
        if (expected === undefined) buffer.addEarlierDigest(repeated);
        else if (puts !== expected[1] || (deletes !== expected[2] && !mayLackDeletes)) {
          throw differentHistory(current);
        }
        if (current === lastRecorded) this.#markVerified();
      }
      current = 0;
      repeated = undefined;
    };
    const startNewRevision = (revision: number): void => {
      if (!this.#isVerified && mustRepeatLast) throw differentHistory(lastRecorded);
      if (revision !== buffer.revision + 1) {
        throw new HistoryGap(`the cluster has no events for revision ${buffer.revision + 1}`);
      }
      if (!this.#isVerified) this.#markVerified();
    };

    try {
      for await (const message of this.#open(startRevision, signal)) {
        const nowMs = Date.now();
        const response = decodeResponse(message);
        if (response.compactRevision > 0) return this.#onCompacted(response.compactRevision);
        if (response.isCanceled) {
          // etcd cancels a watch with an expired token, and keeps the stream open.
          this.#options.source.channel.logInAgain?.();
          throw new EtcdError(StatusCode.unavailable, `watch canceled: ${response.cancelReason}`);
        }
        if (response.isCreated && !mustRepeatLast) {
          const timeoutMs = lastRecorded === 1 ? 0 : replayTimeoutMs;
          replayTimer = setTimeout(() => this.#markVerified(), timeoutMs);
        } else if (response.isCreated && startRevision === lastRecorded) {
          this.#replayDueMs = performance.now() + compactedReplayTimeoutMs;
        }
        if (response.hasEvents) this.#replayDueMs = Infinity;
        for (const event of eventsOf(message)) {
          const change = changeOf(event);
          if (change.revision !== current) {
            endRevision(nowMs);
            // A message from etcd can contain 1,000 revisions of any size.
            if (buffer.isFull && !(await this.#waitForSpace(signal))) return;
            if (change.revision > lastRecorded) startNewRevision(change.revision);
            current = change.revision;
          }
          if (current > lastRecorded) buffer.add(event, change);
          else repeated = extendDigest(repeated, change);
        }
        if (!response.isFragment && response.hasEvents) endRevision(nowMs);
        if (buffer.isFull && !(await this.#waitForSpace(signal))) return;
        this.#lastMessageMs = performance.now();
      }
      throw errStreamEnded;
    } finally {
      clearTimeout(replayTimer);
      this.#replayDueMs = Infinity;
    }
  }

  /** @returns false if the stream was aborted meanwhile. */
  async #waitForSpace(signal: AbortSignal): Promise<boolean> {
    await this.#options.whenFull();
    this.#lastMessageMs = performance.now();
    return !signal.aborted;
  }

  #onCompacted(compactRevision: number): void {
    const { revision } = this.#buffer;
    // The last recorded revision must still exist, to be compared.
    if (compactRevision > revision) {
      throw new HistoryGap(
        `the history after revision ${revision} was compacted, or the cluster was restored`,
      );
    }
    this.#compactRevision = compactRevision;
  }

  #open(startRevision: number, signal: AbortSignal): AsyncIterable<Uint8Array> {
    const allKeys = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
    const unused = { progressNotify: false, filters: [], prevKv: false, watchId: 0 };
    const create = { ...allKeys, ...unused, startRevision, fragment: this.#wantsFragments };
    this.#lastMessageMs = performance.now();
    return messagesOf(this.#options.source.channel, {
      path: "/etcdserverpb.Watch/Watch",
      request: encodeWatchRequest(new Writer(), { kind: "create", create }),
      options: { signal, followsLeader: true, windowBytes: watchWindowBytes },
      onOpen: () => {},
    });
  }
}

interface Response {
  isCreated: boolean;
  isCanceled: boolean;
  isFragment: boolean;
  compactRevision: number;
  cancelReason: string;
  hasEvents: boolean;
}

const eventTag = 0x5a;

/** Yields the encoded events of a valid WatchResponse, which can have millions of them. */
function* eventsOf(message: Uint8Array): Generator<Uint8Array, void> {
  const reader = new Reader(message);
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === eventTag) yield reader.bytes();
    else reader.skip(tag, 0);
  }
}

/** Decodes a WatchResponse without its events. */
function decodeResponse(message: Uint8Array): Response {
  const response: Response = {
    isCreated: false,
    isCanceled: false,
    isFragment: false,
    compactRevision: 0,
    cancelReason: "",
    hasEvents: false,
  };
  const reader = new Reader(message);
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    response.hasEvents ||= tag === eventTag;
    if (tag === 0x18) response.isCreated = reader.bool();
    else if (tag === 0x20) response.isCanceled = reader.bool();
    else if (tag === 0x28) response.compactRevision = reader.int64();
    else if (tag === 0x32) response.cancelReason = reader.string();
    else if (tag === 0x38) response.isFragment = reader.bool();
    else reader.skip(tag, 0);
  }
  if (reader.fault !== undefined) throw errMalformed(reader.fault.reason);
  return response;
}
