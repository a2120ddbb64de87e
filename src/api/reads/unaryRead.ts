// A read with one response. Most reads finish in their first attempt, which creates no generator.
// The others continue in `#continue`. Slow reads are logged; the duration includes the wait.
//
// A read that must wait for memory discards its result, and starts again afterwards. Otherwise:
// 1. A client sends many large reads, and does not receive the responses.
// 2. Each read builds its response, and keeps it while it waits for the client.
// 3. The waiting responses exhaust the memory that the wait was meant to protect.

import { totalBytes } from "../../base/bytes.ts";
import { type EtcdError, errCanceled } from "../../base/errors.ts";
import { isModerate } from "../../member/reads/longReads.ts";
import type { MemberService, RequestDetails, StateReader } from "../../member/service.ts";
import { smallResponseBytes } from "../../protocol/memory/responseQueue.ts";
import type { RangeRequest } from "../../protocol/proto/kv.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import type { ReadProgress } from "../../state/read/readTask.ts";
import type { ResponsePart } from "../../state/read/responseRows.ts";
import type { UnaryCall } from "../call.ts";
import type { Headers } from "../header.ts";
import { etcdErrorOrRethrow, ReadDriver, type ReadSteps, type ReadWait } from "./readDriver.ts";
import { isStreamed, memoryOfParts, respondWithParts } from "./streamedResponse.ts";

export interface ReadContext {
  readonly member: MemberService;
  readonly headers: Headers;
  readonly writer: Writer;
}

/** What follows an attempt to respond: a wait before the next attempt, steps, or nothing. */
type Continuation = ReadWait | LongRead | undefined;

/** Subclasses find the response and describe the request for the log. */
export abstract class UnaryRead extends ReadDriver<UnaryCall> {
  protected readonly readContext: ReadContext;
  readonly #sinceMs: number;
  /** When the first attempt began, after the wait for a quorum round. */
  #startedMs: number | undefined;
  /** The memory that the response needs, as far as it is known. */
  #memoryBytes = 0;
  #hasWantedRows = false;

  constructor(readContext: ReadContext, call: UnaryCall) {
    super(readContext.member, call);
    this.readContext = readContext;
    this.#sinceMs = readContext.member.times.nowMs();
  }

  /** @throws {EtcdError} if the read is rejected. */
  protected abstract begin(state: StateReader): ReadReply | LongRead;

  /** The ranges that the request may read. */
  ranges(): readonly RangeRequest[] {
    return [];
  }

  /** Describes the request without its values. Returns undefined if it is never logged as slow. */
  protected text(): Pick<RequestDetails, "prefix" | "request"> | undefined {
    return undefined;
  }

  /**
   * Adds the read to the metrics. The default does nothing, since some kinds of reads have none.
   * @param _readMs the part of `_tookMs` after the waiting; undefined if nothing was read.
   */
  protected count(_isDone: boolean, _tookMs: number, _readMs: number | undefined): void {}

  /** Starts a read that needs no quorum round. */
  readNow(): void {
    this.onReady();
    if (this.hasMore) this.member.continueRead(this);
  }

  override onReady(): void {
    if (this.steps === undefined && !this.call.cancelled) {
      try {
        const next = this.#attempt();
        if (next === undefined) return;
        this.steps = this.#continue(next);
      } catch (error) {
        this.onRejected(etcdErrorOrRethrow(error));
      }
    }

    super.onReady();
  }

  protected override fail(error: EtcdError): void {
    this.call.fail(error);
    if (error !== errCanceled) this.#finish(false, () => ({ response: "", error: error.message }));
  }

  #attempt(): Continuation {
    if (this.call.mustWait(this.#memoryBytes, this)) return "client";

    const { state, times } = this.member;
    this.#startedMs ??= times.nowMs();
    // An attempt that follows a wait for rows does not ask for them again.
    this.#hasWantedRows = !this.#hasWantedRows && state.wantRows?.(this) === true;
    if (this.#hasWantedRows) return "step";

    const started = this.begin(state);
    return "step" in started ? started : this.#respond(started);
  }

  /** Waits and repeats the attempt until the read has responded. */
  *#continue(first: Continuation): ReadSteps {
    for (let next = first; next !== undefined; next = this.#attempt()) {
      if (typeof next === "string") {
        yield next;
        continue;
      }

      let wait: ReadWait | undefined;
      try {
        this.keysToVisit = this.isStreamed ? undefined : next.keysToVisit;
        this.#memoryBytes = Math.max(this.#memoryBytes, smallResponseBytes + 1);
        yield "step";
        while (this.call.mustWait(this.#memoryBytes, this)) {
          yield "client";
          yield "queue";
        }

        wait = this.#step(next);
        while (wait === "step") {
          yield wait;
          wait = this.#step(next);
        }
      } finally {
        next.end();
        this.keysToVisit = undefined;
      }

      if (wait === undefined) return;
      yield wait;
    }
  }

  /**
   * Takes one step of a long read.
   * @returns "step" if another follows, and undefined after the response. After any other wait, the
   * read starts again.
   */
  #step(read: LongRead): ReadWait | undefined {
    const reply = read.step();
    if (reply !== undefined) return this.#respond(reply);

    const streamedBytes = read.progress?.streamedBytes ?? 0;
    if (streamedBytes === 0 || this.isStreamed) return "step";

    // The response is too large to keep in memory, so it will be streamed.
    this.isStreamed = true;
    this.#memoryBytes = streamedBytes;
    if (this.call.mustWait(streamedBytes, this)) return "client";
    // A read of few keys is in the queue of moderate reads, which its large values would delay. It
    // therefore starts again in the queue of large reads.
    return isModerate(this) ? "queue" : "step";
  }

  /** @returns a wait if there is no memory for the response, whose size is known only now. */
  #respond(reply: ReadReply): ReadWait | undefined {
    const { parts, counts } = reply;
    const size = parts === undefined ? reply.bytes.length : totalBytes(parts);
    if (size > smallResponseBytes) {
      this.#memoryBytes = parts === undefined ? size : memoryOfParts(parts);
      this.isStreamed = parts !== undefined && isStreamed(parts);
      if (this.call.mustWait(this.#memoryBytes, this)) return "client";
    }

    if (parts === undefined) this.call.respond(reply.bytes);
    else respondWithParts(this.member, this.call, parts);
    this.#finish(true, () => ({ response: `${counts()} size:${size}` }));
    return undefined;
  }

  #finish(isDone: boolean, describeResult: () => Pick<RequestDetails, "response" | "error">): void {
    const { times } = this.member;
    const nowMs = times.nowMs();
    const tookMs = nowMs - this.#sinceMs;
    const readMs = this.#startedMs === undefined ? undefined : nowMs - this.#startedMs;
    this.count(isDone, tookMs, readMs);

    const text = tookMs > times.slowMsMin ? this.text() : undefined;
    if (text !== undefined) times.logSlow(tookMs, () => ({ ...text, ...describeResult() }));
  }
}

/** `counts` describes the response for the log. */
export type ReadReply = { readonly counts: () => string } & (
  | { readonly bytes: Uint8Array; readonly parts?: undefined }
  | { readonly parts: readonly ResponsePart[] }
);

export interface LongRead {
  readonly progress?: ReadProgress;
  readonly keysToVisit?: number | undefined;
  /** @throws {EtcdError} if the read cannot be completed. */
  step(): ReadReply | undefined;
  /** Releases the memory of the read. Also called if it is cancelled. */
  end(): void;
}
