// The end of a response whose rows were only measured (state/read/responseRows.ts). The listener
// requests its parts one by one, and each is queued as a small read of its own.
import { unreachable } from "../../base/assert.ts";
import { totalBytes } from "../../base/bytes.ts";
import { maxOf } from "../../base/collections/extremes.ts";
import { type EtcdError, errCanceled, errTimeout, isOutcomeUnknown } from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import { defaultReadBounds } from "../../state/read/readBounds.ts";
import { type ResponsePart, ResponseRows } from "../../state/read/responseRows.ts";
import type { PartReceiver, StreamedParts, UnaryCall } from "../call.ts";
import { ReadDriver, type ReadSteps } from "./readDriver.ts";

const isEncoded = (part: ResponsePart): part is Uint8Array => !(part instanceof ResponseRows);

export const isStreamed = (parts: readonly ResponsePart[]): boolean => !parts.every(isEncoded);

/**
 * The memory that the response needs until its client has read it. Later rows are read one after
 * another.
 */
export function memoryOfParts(parts: readonly ResponsePart[]): number {
  const encodedBytes = totalBytes(parts.filter(isEncoded));
  const streamedBytes = parts.map((part) => (isEncoded(part) ? 0 : part.memoryBytes));
  return encodedBytes + maxOf([0, ...streamedBytes]);
}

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
  if (laterFrom < 0) {
    call.respondInParts(parts.filter(isEncoded));
  } else {
    const later = new StreamedResponse(member, call, parts.slice(laterFrom), hasEffect);
    call.respondInParts(parts.slice(0, laterFrom).filter(isEncoded), later);
  }
}

class StreamedResponse extends ReadDriver<UnaryCall> implements StreamedParts {
  readonly length: number;
  readonly memoryBytes: number;
  readonly hasEffect: boolean;

  #receiver: PartReceiver | undefined;
  #isRequested = false;
  readonly #endListeners: ((error: EtcdError | undefined) => void)[] = [];
  #result: { readonly error: EtcdError | undefined } | undefined;

  constructor(
    member: MemberService,
    call: UnaryCall,
    parts: readonly ResponsePart[],
    hasEffect: boolean,
  ) {
    super(member, call);
    this.length = totalBytes(parts);
    this.memoryBytes = memoryOfParts(parts);
    this.hasEffect = hasEffect;
    this.isPart = true;
    this.keysToVisit = defaultReadBounds.step.keys;

    this.start(this.#send(parts.filter(({ length }) => length > 0).reverse()));
  }

  request(receiver: PartReceiver): void {
    this.#receiver = receiver;
    this.#isRequested = true;

    const error = this.#result?.error;
    if (error === undefined) {
      this.onCapacity();
    } else {
      const fail = (): void => this.fail(error);
      this.member.continueRead({ isPart: true, onReady: fail, onRejected: fail });
    }
  }

  onEnd(listener: (error: EtcdError | undefined) => void): void {
    if (this.#result === undefined) this.#endListeners.push(listener);
    else listener(this.#result.error);
  }

  close(): void {
    this.#finish(errCanceled);
  }

  /** A call that has begun to respond may count as ended. Its listener calls `close` instead. */
  protected override get isCancelled(): boolean {
    return false;
  }

  protected override fail(error: EtcdError): void {
    const reported = this.hasEffect && !isOutcomeUnknown(error) ? errTimeout : error;
    this.#finish(reported)?.onFailed(reported);
  }

  /** @param unsent in reverse order. */
  *#send(unsent: ResponsePart[]): ReadSteps {
    const releases = unsent
      .filter((part) => part instanceof ResponseRows)
      .map((rows) => rows.source.hold(this));

    try {
      while (unsent.length > 0) {
        if (!this.#isRequested) yield "client";
        yield "queue";
        while (this.#sendNext(unsent) === 0) yield "step";
      }
    } finally {
      for (const release of releases) release();
    }
  }

  /** @returns the size of the part; 0 if this step has found no rows. */
  #sendNext(unsent: ResponsePart[]): number {
    const next = unsent.at(-1) ?? unreachable("a part is left");
    const part = isEncoded(next) ? next : this.member.state.step(next);
    const { length } = part;
    if (length === 0) return 0;

    if (isEncoded(next) || next.isReadAgain) unsent.pop();
    this.#isRequested = false;
    if (unsent.length > 0) this.#receiver?.onPart(part, false);
    else this.#finish(undefined)?.onPart(part, true);
    return length;
  }

  /** @returns the receiver, for its last call. */
  #finish(error: EtcdError | undefined): PartReceiver | undefined {
    const receiver = this.#receiver;
    this.#receiver = undefined;
    this.#result ??= { error };
    this.end();
    for (const listener of this.#endListeners.splice(0)) listener(error);
    return receiver;
  }
}
