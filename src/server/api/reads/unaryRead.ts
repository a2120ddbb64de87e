// The common part of all reads. A read is answered at once or in steps, between which others are
// served. Slow reads are logged; the duration includes the wait.

import { totalBytes } from "../../../base/bytes.ts";
import { EtcdError, errCanceled } from "../../../base/errors.ts";
import { isModerate } from "../../../member/reads/longReads.ts";
import type {
  MemberService,
  ReadCompletion,
  RequestDetails,
  StateReader,
} from "../../../member/service.ts";
import { smallResponseBytes } from "../../../protocol/http2/responseQueue.ts";
import type { RangeRequest } from "../../../protocol/proto/kv.ts";
import type { Writer } from "../../../protocol/proto/writer.ts";
import type { ReadProgress } from "../../../state/read/readTask.ts";
import type { UnaryCall } from "../call.ts";
import type { Headers } from "../header.ts";
import {
  isStreamed,
  memoryOfParts,
  type ResponsePart,
  respondWithParts,
} from "./streamedResponse.ts";

export interface ReadContext {
  readonly member: MemberService;
  readonly headers: Headers;
  readonly writer: Writer;
}

/** A read. Subclasses find the response and describe the request for the log. */
export abstract class Read implements ReadCompletion {
  protected readonly readContext: ReadContext;
  readonly call: UnaryCall;
  readonly #sinceMs: number;
  /** When the waiting was over. */
  #startedMs: number | undefined;
  hasMore = false;
  isStreamed = false;
  /** What its response needs, as far as known. */
  #memoryBytes = 0;
  /**
   * The state of a long read. Long reads run one after the other, so that at most one holds partial
   * results.
   */
  #longRead: LongRead | undefined;
  #hasStarted = false;
  #hasWantedRows = false;

  constructor(readContext: ReadContext, call: UnaryCall) {
    this.readContext = readContext;
    this.call = call;
    this.#sinceMs = readContext.member.times.nowMs();
  }

  get user(): string {
    return this.readContext.member.access.userName;
  }

  get keysToVisit(): number | undefined {
    return this.isStreamed ? undefined : this.#longRead?.keysToVisit;
  }

  /** @throws {EtcdError} */
  protected abstract begin(state: StateReader): ReadReply | LongRead;
  /** The ranges that it may read. */
  ranges(): readonly RangeRequest[] {
    return [];
  }
  /**
   * Description of the request, without values; undefined if slow reads of this kind are not
   * logged.
   */
  protected text(): Pick<RequestDetails, "prefix" | "request"> | undefined {
    return undefined;
  }

  /**
   * Adds the read to the metrics, if they have its kind.
   * @param _readMs the part of `_tookMs` after the waiting; undefined if nothing was read.
   */
  protected count(_isDone: boolean, _tookMs: number, _readMs: number | undefined): void {}

  onReady(): void {
    this.hasMore = false;
    // Do not read if the caller has cancelled.
    if (this.call.cancelled) {
      this.#longRead?.end();
      this.call.fail(errCanceled);
      return;
    }
    if (!this.#hasStarted && this.call.mustWait(this.#memoryBytes, this)) return;
    this.#startedMs ??= this.readContext.member.times.nowMs();
    try {
      const response = this.#nextResponse();
      if (response === undefined) {
        const streamedBytes = this.#longRead?.progress?.streamedBytes ?? 0;
        this.hasMore =
          this.isStreamed || streamedBytes === 0 || !this.#yieldsAsStreamed(streamedBytes);
        return;
      }
      const { parts, counts } = response;
      const size = parts === undefined ? response.bytes.length : totalBytes(parts);
      if (size > smallResponseBytes) {
        const all = parts ?? [response.bytes];
        if (this.#mustReadAgain(memoryOfParts(all), isStreamed(all))) return;
      }
      if (parts === undefined) this.call.respond(response.bytes);
      else respondWithParts(this.readContext.member, this.call, parts);
      this.#finish(true, () => ({ response: `${counts()} size:${size}` }));
    } catch (error) {
      this.onRejected(rejectionOf(error));
    }
  }

  onCapacity(): void {
    if (this.#longRead === undefined) this.onReady();
    if (this.#longRead !== undefined || this.hasMore) this.readContext.member.continueRead(this);
  }

  onRejected(error: EtcdError): void {
    this.#longRead?.end();
    this.call.fail(error);
    this.#finish(false, () => ({ response: "", error: error.message }));
  }

  /** The size of a response is known only afterwards. It is not kept while it waits for memory. */
  #mustReadAgain(memoryBytes: number, isStreamed: boolean): boolean {
    this.#memoryBytes = memoryBytes;
    this.isStreamed = isStreamed;
    if (!this.call.mustWait(memoryBytes, this)) return false;
    this.#discard();
    return true;
  }

  /**
   * The response has turned out too long to keep. It is not measured further if it must wait for memory,
   * or would delay the moderate reads among which its few keys have placed it.
   */
  #yieldsAsStreamed(memoryBytes: number): boolean {
    const wasModerate = isModerate(this);
    if (this.#mustReadAgain(memoryBytes, true)) return true;
    if (!wasModerate) return false;
    this.#discard();
    this.readContext.member.continueRead(this);
    return true;
  }

  #discard(): void {
    this.#longRead?.end();
    this.#longRead = undefined;
    this.#hasStarted = this.#hasWantedRows = false;
  }

  /** @returns undefined if not everything is read yet. */
  #nextResponse(): ReadReply | undefined {
    if (this.#longRead === undefined) {
      const { state } = this.readContext.member;
      if (!this.#hasWantedRows && state.wantRows?.(this) === true) {
        this.#hasWantedRows = true;
        return undefined;
      }
      const started = this.begin(state);
      if (!("step" in started)) return started;
      this.#longRead = started;
      this.#memoryBytes = Math.max(this.#memoryBytes, smallResponseBytes + 1);
      return undefined;
    }
    this.#hasStarted = true;
    const response = this.#longRead.step();
    if (response !== undefined) this.#longRead.end();
    return response;
  }

  #finish(isDone: boolean, more: () => Pick<RequestDetails, "response" | "error">): void {
    const { times } = this.readContext.member;
    const nowMs = times.nowMs();
    const tookMs = nowMs - this.#sinceMs;
    this.count(isDone, tookMs, this.#startedMs === undefined ? undefined : nowMs - this.#startedMs);
    const text = tookMs > times.slowMsMin ? this.text() : undefined;
    if (text !== undefined) times.logSlow(tookMs, () => ({ ...text, ...more() }));
  }
}

/** Starts a read that needs no quorum round. */
export function readNow(read: ReadCompletion, { member }: Pick<ReadContext, "member">): void {
  read.onReady();
  if (read.hasMore === true) member.continueRead(read);
}

/** `counts` describes the response for the log. */
export type ReadReply = { readonly counts: () => string } & (
  | { readonly bytes: Uint8Array; readonly parts?: undefined }
  | { readonly parts: readonly ResponsePart[] }
);

export interface LongRead {
  readonly progress?: ReadProgress;
  readonly keysToVisit?: number | undefined;
  /** @throws {EtcdError} */
  step(): ReadReply | undefined;
  /** Releases the memory of the read. Also called if it is cancelled. */
  end(): void;
}

/**
 * @returns the error if it refuses a read, for example because the response is too large. Rethrows
 * all others.
 */
export function rejectionOf(error: unknown): EtcdError {
  if (error instanceof EtcdError) return error;
  throw error;
}
