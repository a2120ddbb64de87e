// Sends a response whose end is read as the client receives it
// (api/reads/streamedResponse.ts).

import type { PartReceiver, StreamedParts } from "../../api/call.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { ErrorCode } from "../../protocol/http2/frames.ts";
import type { Http2Stream, StreamReceiver } from "../../protocol/http2/stream.ts";

/** The next part is read when at most this much is unsent. */
const backlogBytesLow = 64 << 10;

export class StreamedSender implements StreamReceiver, PartReceiver {
  readonly #stream: Http2Stream;
  readonly #later: StreamedParts;

  private constructor(stream: Http2Stream, later: StreamedParts) {
    this.#stream = stream;
    this.#later = later;
  }

  /**
   * Takes over a stream whose request is complete.
   * @returns false, without sending anything, if the limit of queued bytes is reached.
   */
  static start(
    stream: Http2Stream,
    prefix: Uint8Array,
    parts: readonly Uint8Array[],
    later: StreamedParts,
  ): boolean {
    if (!stream.reserve(later.memoryBytes) || !stream.writeInParts(prefix, parts)) {
      later.close();
      return false;
    }

    const sender = new StreamedSender(stream, later);
    stream.receiver = sender;
    sender.#continue();
    return true;
  }

  onPart(part: Uint8Array, isLast: boolean): void {
    if (!this.#stream.writeInParts(emptyBytes, [part])) this.#reset(ErrorCode.enhanceYourCalm);
    else if (isLast) this.#stream.end();
    else this.#continue();
  }

  /** No status can follow half a message. Clients see REFUSED_STREAM as a retriable UNAVAILABLE. */
  onFailed(): void {
    this.#reset(this.#later.hasEffect ? ErrorCode.internalError : ErrorCode.refusedStream);
  }

  onDrain(): void {
    this.#later.request(this);
  }

  onAborted(): void {
    this.#later.close();
  }

  onData(): void {}

  onEvicted(): void {}

  #continue(): void {
    if (this.#stream.backlogBytes > backlogBytesLow) this.#stream.notifyBelow(backlogBytesLow);
    else this.#later.request(this);
  }

  #reset(code: ErrorCode): void {
    this.#later.close();
    this.#stream.reset(code);
  }
}
