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
import { encodeWatch, paths, verificationFailed } from "./requests.ts";
import type { Recorder } from "./scenarios/scenario.ts";

/** An event can arrive before or after the response to its write. */
interface Write {
  sentMs: number | undefined;
  readonly arrivalsMs: number[];
}

/** Each write must change exactly one watched key. */
export class Watchers {
  readonly #count: number;
  readonly #recorder: Pick<Recorder, "record" | "fail">;
  /** By revision, until the write is acknowledged and delivered to all watchers. */
  readonly #writes = new Map<number, Write>();
  #missing = 0;
  #lastEventMs = 0;
  #failure: string | undefined;

  /** @param recorder receives the time from sending a write to each of its events. */
  constructor(count: number, recorder: Pick<Recorder, "record" | "fail">) {
    this.#count = count;
    this.#recorder = recorder;
  }

  /** Opens a stream on each of `callers`, and spreads the watchers over the streams. */
  open(callers: readonly Caller[], request: Partial<WatchCreateRequest>): Promise<void> {
    return new Promise((resolve, reject) => {
      let created = 0;
      const onEnd = (reason: string): void => {
        this.#failure = `watch ended: ${reason}`;
        reject(new Error(this.#failure));
      };
      const streams = callers.slice(0, this.#count).map((caller) => {
        const revisions = new Map<WatchId, number>();
        const onMessage = (message: Uint8Array): void => {
          const response = decodeWatchResponse(message);
          if (response instanceof Malformed) onEnd("malformed response");
          else if (response.canceled) onEnd(response.cancelReason || "compacted");
          else if (response.created && ++created === this.#count) resolve();
          else this.#onEvents(response, revisions);
        };
        return caller.stream(paths.watch, { onMessage, onEnd });
      });
      const create = encodeWatch(request);
      for (let i = 0; i < this.#count; i++) streams[i % streams.length]?.send(create);
      for (const caller of callers) caller.flush();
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
    while (this.#missing > 0 && !this.#failure && performance.now() - this.#lastEventMs < timeoutMs)
      await delay(1);
    if (this.#missing > 0)
      this.#recorder.fail(
        this.#failure ?? `${verificationFailed}: missing watch event`,
        this.#missing,
      );
  }

  #onEvents({ watchId, events }: WatchResponse, revisions: Map<WatchId, number>): void {
    const nowMs = performance.now();
    let last = revisions.get(watchId) ?? 0;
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
    revisions.set(watchId, last);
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
