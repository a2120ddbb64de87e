// Selects a uniform sample of operations for --explain, marks their requests, and times them.
import { monotonicMs } from "../explain/clock.ts";
import type { Caller, MessageStream, OnReply, StreamEvents } from "./caller.ts";
import { paths } from "./requests.ts";

/** When the sample is about to outgrow this, both the sample and the sampling rate are halved. */
export const sampledOperationsMax = 2_500;
/** Before this part of a run is over, its rate says too little about the rest. */
const progressMin = 0.05;
/**
 * V8 optimizes the members' code for marked requests only after each has received many thousands. A
 * warm-up therefore marks more than a measurement, which would otherwise pay for that compilation.
 */
export const warmUpMarks = { share: 0.25, operationsMax: 50_000 };

export interface SampledOperation {
  /** When it was due, by `monotonicMs`. */
  readonly startMs: number;
  readonly latencyMs: number;
  /** The time from when it was due until it started. */
  readonly delayMs: number;
  readonly requests: readonly SampledRequest[];
}

interface SampledRequest {
  /** The number in its mark. */
  readonly id: number;
  readonly latencyMs: number;
}

export interface SamplerOptions {
  readonly recording: string;
  readonly generator: number;
  readonly generators: number;
  /** The operations are marked, but not kept. */
  readonly isWarmUp?: boolean | undefined;
  /** The part of the run that is over, from 0 to 1. */
  readonly progress: () => number;
}

export class OperationSampler {
  readonly #options: SamplerOptions;
  readonly #clockOffsetMs = monotonicMs() - performance.now();
  /** An operation is in the sample while its random number is below `#share`. */
  #kept: (SampledOperation & { readonly draw: number })[] = [];
  #share = 1;
  #warmUpMarksLeft: number;
  #requestCount = 0;

  constructor(options: SamplerOptions) {
    this.#options = options;
    this.#warmUpMarksLeft = warmUpMarks.operationsMax / options.generators;
    if (options.isWarmUp) this.#share = warmUpMarks.share;
  }

  get operations(): readonly SampledOperation[] {
    return this.#kept;
  }

  /** @returns the caller and callback for the operation, or undefined if it is not sampled. */
  begin(
    caller: Caller,
    onReply: OnReply,
    dueMs: number,
  ): { readonly caller: Caller; readonly onReply: OnReply } | undefined {
    const draw = Math.random();
    if (draw >= this.#share) return undefined;

    const { isWarmUp } = this.#options;
    if (isWarmUp) {
      this.#warmUpMarksLeft--;
      if (this.#warmUpMarksLeft <= 0) this.#share = 0;
    }

    const delayMs = performance.now() - dueMs;
    const marking = new MarkingCaller(caller, this.#options.recording, this.#nextId);
    return {
      caller: marking,
      onReply: (reply, reason) => {
        const latencyMs = performance.now() - dueMs;
        const startMs = dueMs + this.#clockOffsetMs;
        const requests = marking.end();
        if (!isWarmUp && reply !== undefined && draw < this.#share) {
          this.#kept.push({ draw, startMs, latencyMs, delayMs, requests });
        }

        const progress = Math.min(1, Math.max(progressMin, this.#options.progress()));
        if (this.#kept.length > progress * sampledOperationsMax) this.#halve();
        onReply(reply, reason);
      },
    };
  }

  readonly #nextId = (): number => {
    const id = this.#options.generator + this.#options.generators * this.#requestCount;
    this.#requestCount++;
    return id;
  };

  #halve(): void {
    this.#share /= 2;
    this.#kept = this.#kept.filter(({ draw }) => draw < this.#share);
  }
}

/** Marks the requests of one operation. */
class MarkingCaller implements Caller {
  readonly #caller: Caller;
  readonly #recording: string;
  readonly #nextId: () => number;
  #requests: SampledRequest[] | undefined = [];

  constructor(caller: Caller, recording: string, nextId: () => number) {
    this.#caller = caller;
    this.#recording = recording;
    this.#nextId = nextId;
  }

  get isGone(): boolean {
    return this.#caller.isGone;
  }

  /** @returns the completed requests. Later ones are not marked. */
  end(): readonly SampledRequest[] {
    const requests = this.#requests ?? [];
    this.#requests = undefined;
    return requests;
  }

  call(path: string, message: Uint8Array, onReply: OnReply): void {
    // An operation may start a compaction, but does not wait for it.
    if (this.#requests === undefined || path === paths.compact) {
      this.#caller.call(path, message, onReply);
      return;
    }

    const id = this.#nextId();
    const sentMs = performance.now();
    const onTimedReply: OnReply = (reply, reason) => {
      this.#requests?.push({ id, latencyMs: performance.now() - sentMs });
      onReply(reply, reason);
    };
    this.#caller.call(path, message, onTimedReply, `${this.#recording}.${id}`);
  }

  stream(path: string, events: StreamEvents): MessageStream {
    return this.#caller.stream(path, events);
  }

  flush(): void {
    this.#caller.flush();
  }

  close(): void {
    this.#caller.close();
  }
}
