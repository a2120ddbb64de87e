// Follows all changes of a cluster into a buffer, and notices when the history has a gap.
//
// The typed client's watch is not used, because it reconnects invisibly. A restored cluster can
// have the same ID and reuse revisions, and a copy of a cluster even has the same history ID. Every
// new stream therefore first repeats the last revisions, which must equal the recorded ones.
// Compacted revisions are not repeated. The last recorded revision must be repeated, or must still
// have no events if it was bumped.

import { EtcdError, errMalformed, StatusCode } from "../base/errors.ts";
import { callAborted, isTooLarge } from "../client/callError.ts";
import { Backoff, errStreamEnded } from "../client/connection/retry.ts";
import { readServerStream } from "../client/messages.ts";
import { backupWatchId } from "../protocol/backupWatch.ts";
import { Malformed } from "../protocol/proto/reader.ts";
import {
  decodeWatchHead,
  encodeWatchRequest,
  readEncodedEvents,
} from "../protocol/proto/watchCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";
import { ChangeBuffer, digestCount } from "./changeBuffer.ts";
import type { Runtime } from "./clocks.ts";
import { decodeEventChange, extendDigest } from "./events.ts";
import type { Period, RevisionDigest } from "./format.ts";
import type { Head, Source } from "./source.ts";

const watchWindowBytes = 4 << 20;
/** Interval of the reads that show whether the watch is up to date. */
const headIntervalMs = 1_000;
const pollIntervalMs = 10;
/** At most this many reads wait for the watch to reach them. A further one replaces the last. */
const headsMax = 10_000;
/** A stream that is behind and silent for this long is replaced. */
const stallTimeoutMs = 60_000;
/** How long to wait for repeated revisions that may not exist. etcd sends them within 100 ms. */
const replayTimeoutMs = 500;
/** How long to wait for the last recorded revision if the cluster is compacted up to it. */
const compactedReplayTimeoutMs = 10_000;
/** A stream that is up to date for this long has worked, even if nothing was written. */
const stableStreamMs = 2_000;
/** A segment has whole revisions and is built in memory. A snapshot replaces a longer revision. */
const revisionBytesMax = 1 << 30;

const errStalled = new EtcdError(
  StatusCode.unavailable,
  `the watch is behind, and has received nothing for ${stallTimeoutMs / 1_000} s`,
);

/** The recorded history cannot be continued. The message is the reason. */
export class HistoryGap extends Error {
  override readonly name = "HistoryGap";
  /** False only if the cluster is known to have the same history. */
  readonly mayBeReset: boolean;

  constructor(reason: string, { mayBeReset = true } = {}) {
    super(reason);
    this.mayBeReset = mayBeReset;
  }
}

type RecordedHistory = Pick<Period, "clusterId" | "historyId"> & {
  readonly end: { readonly revision: number };
};

/** Finds the gaps that one read can show. An unknown history ID matches every other. */
export function gapInHead(recorded: RecordedHistory, head: Head): HistoryGap | undefined {
  const { clusterId, historyId, end } = recorded;
  if (head.clusterId !== clusterId) {
    return new HistoryGap(`cluster ${head.clusterId} replaced cluster ${clusterId}`);
  }
  if (historyId && head.historyId && head.historyId !== historyId) {
    return new HistoryGap(
      `the cluster was emptied or restored: its history ID changed from ${historyId} to ${head.historyId}`,
    );
  }
  if (head.revision >= end.revision) return undefined;
  return new HistoryGap(
    `the cluster was restored: its revision fell from ${end.revision} to ${head.revision}`,
  );
}

/**
 * Compares the cluster with the end of a period, without recording anything.
 * @throws {EtcdError}
 */
export async function findGap(
  source: Source,
  period: Period,
  signal: AbortSignal,
): Promise<HistoryGap | undefined> {
  const done = new AbortController();
  const stop = (): void => done.abort();
  let isVerified = false;
  const follower = new Follower({
    source,
    buffer: new ChangeBuffer({ leaseTtl: async () => 0 }, period.end),
    period: () => period,
    whenFull: async () => stop(),
    onVerified: () => {
      isVerified = true;
      stop();
    },
    onError: (error) => {
      throw error;
    },
  });

  signal.addEventListener("abort", stop);
  if (signal.aborted) stop();
  const loops = [follower.watchChanges(done.signal), follower.watchHead(done.signal)];
  try {
    await Promise.race(loops);
  } catch (error) {
    if (error instanceof HistoryGap) return error;
    throw error;
  } finally {
    stop();
    signal.removeEventListener("abort", stop);
    await Promise.allSettled(loops);
  }

  if (!isVerified) throw callAborted(signal);
  return undefined;
}

const differentHistory = (revision: number): HistoryGap =>
  new HistoryGap(`the cluster was restored: its revision ${revision} differs from the backup`);

export interface FollowerOptions {
  readonly source: Source;
  readonly buffer: ChangeBuffer;
  /** The period that the buffer continues. */
  readonly period: () => Period;
  /** Called when a new stream is known to continue the period. */
  readonly onVerified?: () => void;
  /** Called with each read of the cluster's revision. */
  readonly onHead?: (head: Head) => void;
  /** Called when the buffer is full. The stream is paused until the result resolves. */
  readonly whenFull: () => Promise<void>;
  /** Reports a failed request, which is repeated unless this throws. */
  readonly onError: (error: EtcdError) => void;
}

export class Follower {
  readonly #options: FollowerOptions;
  readonly #runtime: Runtime;
  readonly #buffer: ChangeBuffer;
  /** Reads whose revision the watch has not reached. */
  readonly #heads: Head[] = [];

  /** Whether a stream is open and is known to continue the recorded history. */
  #isVerified = false;
  /**
   * Fragments are requested only after a message exceeded the server's limit or did not arrive in
   * time, and until the watch has caught up. etcd needs quadratic time to split a message with many
   * small events, which can take minutes.
   */
  #wantsFragments = false;
  /** Earlier revisions are compacted, or too large to be repeated. */
  #startRevisionMin = 1;
  /** The first revision that the current stream has not completed. */
  #nextRevision = 0;
  #lastMessageMs = 0;
  /** If no event has arrived at this time, the cluster lacks the last recorded revision. */
  #replayDueMs = Infinity;
  #stream: AbortController | undefined;
  /** The history ID that the cluster reported directly before the stream was opened. */
  #streamHistoryId: string | undefined;
  /** The period's history ID. A period without one adopts that of a cluster that continues it. */
  historyId: string | undefined;

  constructor(options: FollowerOptions) {
    this.#options = options;
    this.#runtime = options.source.runtime;
    this.#buffer = options.buffer;
    this.historyId = options.period().historyId;
  }

  /** @throws {HistoryGap} */
  async watchChanges(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff();
    while (!signal.aborted) {
      const stream = new AbortController();
      const abort = (): void => stream.abort();
      signal.addEventListener("abort", abort);
      this.#stream = stream;

      const startMs = this.#runtime.uptimeMs();
      const startRevision = this.#buffer.revision;
      let failure: EtcdError | undefined;
      try {
        this.#streamHistoryId = (await this.#readHead(signal)).historyId;
        await this.#watch(stream.signal);
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        if (!stream.signal.aborted) failure = error;
      } finally {
        signal.removeEventListener("abort", abort);
        this.#buffer.discardIncompleteRevision();
      }

      const isCurrent = this.#isVerified && this.#heads.length === 0;
      const isStable = isCurrent && this.#runtime.uptimeMs() - startMs >= stableStreamMs;
      const hasWorked = isStable || this.#buffer.revision > startRevision;
      if (hasWorked) backoff.succeeded();
      if (hasWorked && isCurrent) this.#wantsFragments = false;

      if (stream.signal.reason === errStalled) failure = errStalled;
      const isAdapted = failure !== undefined && this.#adaptRequest(failure);
      this.#isVerified = false;
      if (failure && !isAdapted && !hasWorked) this.#options.onError(failure);
      await this.#runtime.pause(backoff.failed(), signal);
    }
  }

  /**
   * Changes the next request, if the size of a message has caused the failure.
   * @returns false if the same request will be repeated.
   * @throws {HistoryGap} if a revision that the backup needs cannot be received.
   */
  #adaptRequest(error: EtcdError): boolean {
    const isLarge = isTooLarge(error);
    const mayBeLarge = error === errStalled || error.code === StatusCode.resourceExhausted;
    if (!this.#wantsFragments && (isLarge || mayBeLarge)) {
      this.#wantsFragments = true;
      return true;
    }
    if (!isLarge) return false;

    const revision = this.#nextRevision;
    // The last recorded revision must be compared, unless only a snapshot has recorded it.
    if (revision > this.#buffer.revision || this.#buffer.digests().at(-1)?.[0] === revision) {
      throw this.#gap(`revision ${revision} cannot be received (${error.message})`);
    }
    this.#startRevisionMin = revision + 1;
    return true;
  }

  #gap(reason: string): HistoryGap {
    const isSameId = Boolean(this.historyId) && this.historyId === this.#streamHistoryId;
    const mayBeReset = !this.#isVerified && !isSameId;
    return new HistoryGap(mayBeReset ? `${reason}, or the cluster was restored` : reason, {
      mayBeReset,
    });
  }

  /**
   * Advances the confirmed time, even while nothing is written.
   * @throws {HistoryGap}
   */
  async watchHead(signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#runtime.pause(headIntervalMs, signal);
      if (signal.aborted) return;

      if (this.#runtime.uptimeMs() > this.#replayDueMs) {
        throw differentHistory(this.#buffer.revision);
      }
      const wasBehind = this.#heads.length > 0 && !this.#buffer.isFull;
      if (wasBehind && this.#runtime.uptimeMs() - this.#lastMessageMs > stallTimeoutMs) {
        this.#stream?.abort(errStalled);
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
      await this.#runtime.pause(pollIntervalMs, signal);
    }
    return true;
  }

  async #readHead(signal: AbortSignal): Promise<Head> {
    const end = { revision: this.#buffer.revision };
    const head = await this.#options.source.head(signal);
    const { historyId } = this;
    const gap = gapInHead({ clusterId: this.#options.period().clusterId, historyId, end }, head);
    if (gap !== undefined) throw gap;
    // The cluster was upgraded or replaced. A new stream shows which.
    if (this.#isVerified && head.historyId && !historyId) this.#stream?.abort();

    if (this.#heads.length >= headsMax) this.#heads.pop();
    if (this.#heads.length === 0) this.#lastMessageMs = this.#runtime.uptimeMs();
    this.#heads.push(head);
    this.#confirm();
    this.#options.onHead?.(head);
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
    this.historyId ??= this.#streamHistoryId;
    this.#confirm();
    this.#options.onVerified?.();
  }

  /** Returns if the stream was aborted, or must be opened again at a later revision. */
  async #watch(signal: AbortSignal): Promise<void> {
    const buffer = this.#buffer;
    const recorded = buffer.digests();
    const lastRecorded = buffer.revision;
    const mustRepeatLast = recorded.at(-1)?.[0] === lastRecorded;
    // A bumped revision has no events. If it gains some, the cluster was restored once more.
    const mustLackLast = !mustRepeatLast && this.#options.period().snapshots.length > 0;
    const startRevision = Math.max(this.#startRevisionMin, lastRecorded - digestCount + 1);
    this.#nextRevision = startRevision;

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
        if (expected === undefined) {
          buffer.addEarlierDigest(repeated);
        } else if (puts !== expected[1] || (deletes !== expected[2] && !mayLackDeletes)) {
          throw differentHistory(current);
        }
        if (current === lastRecorded) this.#markVerified();
      }

      if (current > 0) this.#nextRevision = current + 1;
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
        const nowMs = this.#options.source.nowMs();
        const response = decodeWatchHead(message);
        if (response instanceof Malformed) throw errMalformed(response.reason);
        if (response.compactRevision > 0) return this.#onCompacted(response.compactRevision);
        if (response.canceled) {
          // etcd cancels a watch with an expired token, and keeps the stream open.
          this.#options.source.channel.logInAgain?.();
          throw new EtcdError(StatusCode.unavailable, `watch canceled: ${response.cancelReason}`);
        }

        if (response.created && !mustRepeatLast) {
          const timeoutMs = lastRecorded === 1 ? 0 : replayTimeoutMs;
          replayTimer = setTimeout(() => this.#markVerified(), timeoutMs);
        } else if (response.created && startRevision === lastRecorded) {
          this.#replayDueMs = this.#runtime.uptimeMs() + compactedReplayTimeoutMs;
        }
        if (response.hasEvents) this.#replayDueMs = Infinity;

        for (const event of readEncodedEvents(message)) {
          const change = decodeEventChange(event);
          if (change.revision !== current) {
            endRevision(nowMs);
            // A message from etcd can contain 1,000 revisions of any size.
            if (buffer.isFull && !(await this.#waitForSpace(signal))) return;
            if (change.revision > lastRecorded) startNewRevision(change.revision);
            current = change.revision;
          }

          if (current > lastRecorded) buffer.add(event, change);
          else repeated = extendDigest(repeated, change);
          if (buffer.incompleteBytes > revisionBytesMax) {
            throw this.#gap(`revision ${current} has more than ${revisionBytesMax} bytes`);
          }
        }

        if (!response.fragment && response.hasEvents) endRevision(nowMs);
        if (buffer.isFull && !(await this.#waitForSpace(signal))) return;
        this.#lastMessageMs = this.#runtime.uptimeMs();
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
    this.#lastMessageMs = this.#runtime.uptimeMs();
    return !signal.aborted;
  }

  #onCompacted(compactRevision: number): void {
    const { revision } = this.#buffer;
    // The last recorded revision must still exist, to be compared.
    if (compactRevision > revision) {
      throw this.#gap(`the history after revision ${revision} was compacted`);
    }
    this.#startRevisionMin = compactRevision;
  }

  #open(startRevision: number, signal: AbortSignal): AsyncIterable<Uint8Array> {
    const allKeys = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
    const fixed = { progressNotify: false, filters: [], prevKv: false, watchId: backupWatchId };
    const create = { ...allKeys, ...fixed, startRevision, fragment: this.#wantsFragments };

    this.#lastMessageMs = this.#runtime.uptimeMs();
    return readServerStream(this.#options.source.channel, {
      path: "/etcdserverpb.Watch/Watch",
      request: encodeWatchRequest(new Writer(), { kind: "create", create }),
      options: { signal, followsLeader: true, windowBytes: watchWindowBytes },
      onOpen: () => {},
    });
  }
}
