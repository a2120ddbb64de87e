// The end of a response whose rows were only measured (state/read/responseRows.ts). The listener requests
// its parts one by one, and each is queued as a small read of its own.
import { totalBytes } from "../../../base/bytes.ts";
import { maxOf } from "../../../base/collections/extremes.ts";
import { EtcdError, errCanceled, errTimeout, isOutcomeUnknown } from "../../../base/errors.ts";
import type { MemberService, ReadCompletion } from "../../../member/service.ts";
import type { HoldingResponse } from "../../../state/mvcc/revisionHolds.ts";
import { defaultReadBounds } from "../../../state/read/readBounds.ts";
import { StreamedRows } from "../../../state/read/responseRows.ts";
import type { PartReceiver, StreamedParts, UnaryCall } from "../call.ts";

export type ResponsePart = Uint8Array | StreamedRows;

const isEncoded = (part: ResponsePart): part is Uint8Array => !(part instanceof StreamedRows);

export const isStreamed = (parts: readonly ResponsePart[]): boolean => !parts.every(isEncoded);

/** The memory that the response needs until its client has read it. Later rows are read one after another. */
export const memoryOfParts = (parts: readonly ResponsePart[]): number =>
  totalBytes(parts.filter(isEncoded)) +
  maxOf([0, ...parts.map((part) => (isEncoded(part) ? 0 : part.memoryBytes))]);

/**
 * Responds with the parts, whose rows must still be held.
 * @param hasEffect whether they are the response to a write.
 */
export function respondWithParts(
  member: MemberService,
  call: UnaryCall,
  parts: readonly ResponsePart[],
  hasEffect = false,
): void {
  const laterFrom = parts.findIndex((part) => !isEncoded(part));
  if (laterFrom < 0) call.respondInParts(parts.filter(isEncoded));
  else {
    const later = new StreamedResponse(member, call, parts.slice(laterFrom), hasEffect);
    call.respondInParts(parts.slice(0, laterFrom).filter(isEncoded), later);
  }
}

class StreamedResponse implements StreamedParts, ReadCompletion, HoldingResponse {
  readonly length: number;
  readonly memoryBytes: number;
  readonly hasEffect: boolean;
  readonly call: UnaryCall;
  readonly user: string;
  readonly keysToVisit = defaultReadBounds.step.keys;
  readonly isPart = true;
  hasMore = false;
  waitsForClient = true;
  readonly #member: MemberService;
  /** In reverse order. */
  readonly #unsent: ResponsePart[];
  readonly #holds: (() => void)[];
  #receiver: PartReceiver | undefined;
  /** Undefined once it has ended. */
  #endListeners: ((error: EtcdError | undefined) => void)[] | undefined = [];
  /** Set if it has ended before its last part. */
  #error: EtcdError | undefined;

  constructor(
    member: MemberService,
    call: UnaryCall,
    parts: readonly ResponsePart[],
    hasEffect: boolean,
  ) {
    const rows = parts.filter((part) => part instanceof StreamedRows);
    this.#member = member;
    this.call = call;
    this.user = member.access.userName;
    this.length = totalBytes(parts);
    this.memoryBytes = memoryOfParts(parts);
    this.hasEffect = hasEffect;
    this.#unsent = parts.filter(({ length }) => length > 0).reverse();
    this.#holds = rows.map((each) => each.source.hold(this));
  }

  request(receiver: PartReceiver): void {
    this.#receiver = receiver;
    this.waitsForClient = false;
    this.#member.continueRead(this);
  }

  onEnd(listener: (error: EtcdError | undefined) => void): void {
    if (this.#endListeners === undefined) listener(this.#error);
    else this.#endListeners.push(listener);
  }

  close(): void {
    this.#end(errCanceled);
  }

  #end(error: EtcdError | undefined): void {
    const listeners = this.#endListeners;
    this.#receiver = undefined;
    if (listeners === undefined) return;
    this.#endListeners = undefined;
    this.#error = error;
    this.#unsent.length = 0;
    for (const release of this.#holds.splice(0)) release();
    for (const listener of listeners) listener(error);
  }

  onReady(): void {
    const [receiver, next] = [this.#receiver, this.#unsent.at(-1)];
    this.hasMore = false;
    if (this.#error !== undefined) this.onRejected(this.#error);
    if (receiver === undefined || next === undefined) return;
    try {
      const part = isEncoded(next) ? next : this.#member.state.step(next);
      this.hasMore = part.length === 0;
      if (this.hasMore) return;
      if (isEncoded(next) || next.isRead) this.#unsent.pop();
      const isLast = this.#unsent.length === 0;
      if (isLast) this.#end(undefined);
      this.waitsForClient = true;
      receiver.onPart(part, isLast);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.onRejected(error);
    }
  }

  onExpired(): void {
    this.onRejected(errTimeout);
  }

  onRejected(error: EtcdError): void {
    const receiver = this.#receiver;
    this.hasMore = false;
    const reported = this.hasEffect && !isOutcomeUnknown(error) ? errTimeout : error;
    this.#end(reported);
    receiver?.onFailed(reported);
  }
}
