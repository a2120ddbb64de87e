// Keeps a bounded sample of a member's recent requests, and the slowest of them.
//
// This is threshold sampling. A request's priority is its cost divided by a random fraction. It is
// kept if that exceeds the threshold, and then stands for threshold / cost requests, at least one.
// Under a light load every request is kept, and a large request is kept among any number of small
// ones.

import type { EndedRequest, LoadObserver } from "../../api/observers/callObservers.ts";
import type { ClientId } from "../../api/observers/clientId.ts";
import { type RequestSummary, shortened } from "../../api/observers/requestSummary.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import { errCanceled, errTooManyRequests } from "../../base/errors.ts";
import type { Clock } from "../../base/ports.ts";
import { listedMax } from "../../protocol/inspect/loadReport.ts";
import { isFiniteMethod } from "../../protocol/methods.ts";

export const samplesPerSliceMax = 1_024;
const sliceMs = 1_000;
/** Rates come from this many slices, including the one in progress. */
const sampledSlices = 3;
const slowestSlices = 30;
/** A request costs 1, and 1 more for each this many bytes. */
const bytesPerCost = 1_024;

export interface Sample {
  readonly client: ClientId;
  /** Events and failed writes count only by their bytes. "rejected" is `too many requests`. */
  readonly kind: "read" | "write" | "rejected" | "failed" | "events";
  readonly keys: Interval | undefined;
  readonly bytes: number;
}

export interface SlowSample {
  readonly client: ClientId;
  readonly path: string;
  readonly keys: Interval | undefined;
  readonly bytes: number;
  readonly durationMs: number;
  readonly endMs: number;
  readonly error: string | undefined;
}

interface Slice {
  readonly startMs: number;
  threshold: number;
  samples: (Sample & { readonly priority: number })[];
  /** The slowest requests, in descending order of duration. */
  readonly slowest: SlowSample[];
}

const requestCost = (bytes: number): number => 1 + bytes / bytesPerCost;

export class LoadSampler implements LoadObserver {
  readonly #clock: Clock;
  readonly #random: () => number;
  #current: Slice;
  /** The recent slices, from the oldest to the current one. */
  readonly #slices: Slice[];

  /** @param random returns a fraction in [0, 1). */
  constructor(clock: Clock, random: () => number = Math.random) {
    this.#clock = clock;
    this.#random = random;
    this.#current = { startMs: clock.nowMs(), threshold: 1, samples: [], slowest: [] };
    this.#slices = [this.#current];
  }

  onRequest(request: EndedRequest): void {
    if (!request.isLoad) return;

    const { startMs, endMs } = request;
    const bytes = request.requestBytes + request.responseBytes;
    this.#advance(endMs);

    const priority = this.#drawPriority(bytes);
    const isSampled = priority >= this.#current.threshold;
    const isSlow = endMs - startMs > (this.#current.slowest[listedMax - 1]?.durationMs ?? -1);
    if (!isSampled && !isSlow) return;

    const summary = request.summary();
    if (summary === undefined || isProbe(summary)) return;

    const { keys } = summary;
    const kind = classify(summary, request);
    const client = request.client();
    if (isSampled) this.#keep({ client, kind, keys, bytes, priority });
    // Waiting for a lock is not slowness.
    if (isSlow && isFiniteMethod(request.path)) {
      const { path, error } = request;
      const durationMs = endMs - startMs;
      this.#keepSlow({ client, path, keys, bytes, durationMs, endMs, error: error?.message });
    }
  }

  onWatchEvents(client: ClientId, keys: Interval | undefined, bytes: number): void {
    this.#onMessage(client, "events", keys, bytes);
  }

  onLeaseRenewal(client: ClientId, bytes: number): void {
    this.#onMessage(client, "write", undefined, bytes);
  }

  /** Calls `visit` for each recent sample, with the requests per second that it represents. */
  forEach(visit: (sample: Sample, perSec: number) => void): void {
    const nowMs = this.#clock.nowMs();
    this.#advance(nowMs);

    const slices = this.#slices.slice(-sampledSlices);
    const sec = Math.max(1, nowMs - (slices[0]?.startMs ?? nowMs)) / 1_000;
    for (const { samples, threshold } of slices) {
      for (const sample of samples) {
        visit(sample, Math.max(1, threshold / requestCost(sample.bytes)) / sec);
      }
    }
  }

  /** Returns the slowest requests first. A request that a client repeats is listed once. */
  slowest(): readonly SlowSample[] {
    this.#advance(this.#clock.nowMs());
    return this.#slices
      .flatMap(({ slowest }) => slowest)
      .sort((a, b) => b.durationMs - a.durationMs)
      .filter((sample, i, all) => all.findIndex((other) => isRepetition(sample, other)) === i);
  }

  /** Reads the clock only for a sample, since one write may cause thousands of watch events. */
  #onMessage(
    client: ClientId,
    kind: Sample["kind"],
    keys: Interval | undefined,
    bytes: number,
  ): void {
    const priority = this.#drawPriority(bytes);
    if (priority < this.#current.threshold) return;

    // A new slice can have a higher threshold.
    this.#advance(this.#clock.nowMs());
    if (priority < this.#current.threshold) return;
    this.#keep({ client, kind, keys: keys && shortened(keys), bytes, priority });
  }

  #drawPriority(bytes: number): number {
    return requestCost(bytes) / (1 - this.#random());
  }

  #keep(sample: Slice["samples"][number]): void {
    const slice = this.#current;
    slice.samples.push(sample);
    while (slice.samples.length >= samplesPerSliceMax) {
      slice.threshold *= 2;
      slice.samples = slice.samples.filter(({ priority }) => priority >= slice.threshold);
    }
  }

  #keepSlow(sample: SlowSample): void {
    const { slowest } = this.#current;
    const index = slowest.findIndex(({ durationMs }) => durationMs < sample.durationMs);
    slowest.splice(index < 0 ? slowest.length : index, 0, sample);
    slowest.length = Math.min(slowest.length, listedMax);
  }

  #advance(nowMs: number): void {
    while (nowMs - this.#current.startMs >= sliceMs) {
      const { startMs, threshold, samples } = this.#current;
      this.#current = {
        // After a long pause of the thread, only the slices that are kept are created.
        startMs: Math.max(startMs + sliceMs, nowMs - slowestSlices * sliceMs),
        // Aim at a half-full slice if the load stays the same.
        threshold: Math.max(1, (2 * threshold * samples.length) / samplesPerSliceMax),
        samples: [],
        slowest: [],
      };
      this.#slices.push(this.#current);

      if (this.#slices.length > slowestSlices) this.#slices.shift();
      const expired = this.#slices.at(-sampledSlices - 1);
      if (expired !== undefined) expired.samples = [];
    }
  }
}

function classify({ kind }: RequestSummary, { error }: EndedRequest): Sample["kind"] {
  if (error === errTooManyRequests) return "rejected";
  // The write of a canceled request is still applied.
  return kind === "write" && error !== undefined && error !== errCanceled ? "failed" : kind;
}

const isRepetition = (a: SlowSample, b: SlowSample): boolean =>
  a.client.address === b.client.address &&
  a.client.user === b.client.user &&
  a.path === b.path &&
  a.keys?.from === b.keys?.from &&
  a.keys?.to === b.keys?.to;

/**
 * `top` and `endpoint health` read the key "health". A backup reads "\0" to learn the current
 * revision.
 */
const probeKeys = ["health", "\0"];

const isProbe = ({ kind, keys }: RequestSummary): boolean =>
  kind === "read" && probeKeys.some((key) => keys?.from === key && keys.to === `${key}\0`);
