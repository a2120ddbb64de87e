// Watchers that verify that each receives every acknowledged write once and in order.
import { setTimeout as delay } from "node:timers/promises";
import { Malformed } from "../../src/protocol/proto/reader.ts";
import {
  EventType,
  type WatchCreateRequest,
  type WatchId,
  type WatchResponse,
} from "../../src/protocol/proto/watch.ts";
import { decodeWatchResponse } from "../../src/protocol/proto/watchCodec.ts";
import type { Caller } from "./caller.ts";
import { reconnectPauseMs } from "./reconnectingCaller.ts";
import { encodeWatch, paths, verificationFailed } from "./requests.ts";
import type { Recorder } from "./scenarios/scenario.ts";

/** An event can arrive before or after the response to its write. */
interface Write {
  sentMs: number | undefined;
  readonly arrivalsMs: number[];
}

interface Watcher {
  /** The revision at which the watcher was first created; 0 until then. */
  createdAt: number;
  /** The revision of its last event; 0 before the first. */
  last: number;
}

/** Each write must change exactly one watched key. */
export class Watchers {
  readonly #count: number;
  readonly #recorder: Pick<Recorder, "record" | "fail">;
  /** The writes by revision. Each stays until it is acknowledged and all watchers have it. */
  readonly #writes = new Map<number, Write>();
  #missing = 0;
  #lastEventMs = 0;
  #isFinished = false;
  #failure: string | undefined;

  /** @param recorder receives the time from sending a write to each of its events. */
  constructor(count: number, recorder: Pick<Recorder, "record" | "fail">) {
    this.#count = count;
    this.#recorder = recorder;
  }

  /** Opens a stream on each of `callers`, and spreads the watchers over the streams. */
  async open(callers: readonly Caller[], request: Partial<WatchCreateRequest>): Promise<void> {
    const used = callers.slice(0, this.#count);
    await Promise.all(
      used.map((caller, i) => {
        const length = Math.ceil((this.#count - i) / used.length);
        const watchers = Array.from({ length }, () => ({ createdAt: 0, last: 0 }));
        return this.#openStream(caller, request, watchers);
      }),
    );
  }

  /** If the stream ends later, its watchers resume on a new one after their last event. */
  #openStream(
    caller: Caller,
    request: Partial<WatchCreateRequest>,
    watchers: readonly Watcher[],
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const byId = new Map<WatchId, Watcher | undefined>();
      const fail = (reason: string): void => {
        this.#failure = `watch ended: ${reason}`;
        reject(new Error(this.#failure));
      };

      const onResponse = (response: WatchResponse): void => {
        // The server creates the watchers of a stream in order.
        if (response.created) byId.set(response.watchId, watchers[byId.size]);
        const watcher = byId.get(response.watchId);
        if (watcher === undefined) return;

        watcher.createdAt ||= response.header.revision;
        this.#onEvents(response, watcher);
        if (response.created && byId.size === watchers.length) resolve();
      };
      const onMessage = (message: Uint8Array): void => {
        const response = decodeWatchResponse(message);
        if (response instanceof Malformed) fail("malformed response");
        else if (response.canceled) fail(response.cancelReason || "compacted");
        else onResponse(response);
      };

      const resume = () => void this.#openStream(caller, request, watchers).catch(() => {});
      const onEnd = (reason: string): void => {
        if (caller.isGone || watchers.some(({ createdAt }) => createdAt === 0)) fail(reason);
        else if (!this.#isFinished) setTimeout(resume, reconnectPauseMs);
      };

      const stream = caller.stream(paths.watch, { onMessage, onEnd });
      for (const { createdAt, last } of watchers) {
        const startRevision = createdAt === 0 ? 0 : (last || createdAt) + 1;
        stream.send(encodeWatch({ ...request, startRevision }));
      }
      caller.flush();
    });
  }

  /** Reports an acknowledged write. */
  expect(revision: number, sentMs: number): void {
    const write = this.#writeAt(revision);
    write.sentMs = sentMs;
    this.#missing += this.#count - write.arrivalsMs.length;
    for (const atMs of write.arrivalsMs) this.#recorder.record(atMs - sentMs, atMs);
    if (write.arrivalsMs.length === this.#count) this.#writes.delete(revision);
  }

  /** Waits for outstanding events until none has arrived for `timeoutMs`. */
  async finish(timeoutMs: number): Promise<void> {
    this.#lastEventMs = performance.now();
    while (
      this.#missing > 0 &&
      !this.#failure &&
      performance.now() - this.#lastEventMs < timeoutMs
    ) {
      await delay(1);
    }

    this.#isFinished = true;
    if (this.#missing > 0) {
      this.#recorder.fail(
        this.#failure ?? `${verificationFailed}: missing watch event`,
        this.#missing,
      );
    }
  }

  #onEvents({ events }: WatchResponse, watcher: Watcher): void {
    const nowMs = performance.now();
    let { last } = watcher;
    for (const { kv, type } of events) {
      const revision = kv?.modRevision ?? 0;
      // The keys of an expired lease are deleted in one revision.
      if (revision === last && type === EventType.delete) continue;
      if (revision <= last) {
        this.#recorder.fail(`${verificationFailed}: duplicate or reordered watch event`);
        continue;
      }

      last = revision;
      this.#lastEventMs = nowMs;
      const { sentMs, arrivalsMs } = this.#writeAt(revision);
      arrivalsMs.push(nowMs);
      if (sentMs === undefined) continue;

      this.#missing--;
      this.#recorder.record(nowMs - sentMs, nowMs);
      if (arrivalsMs.length === this.#count) this.#writes.delete(revision);
    }
    watcher.last = last;
  }

  #writeAt(revision: number): Write {
    let write = this.#writes.get(revision);
    if (write === undefined) {
      write = { sentMs: undefined, arrivalsMs: [] };
      this.#writes.set(revision, write);
    }
    return write;
  }
}
