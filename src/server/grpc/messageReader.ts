// Reads gRPC messages (a flag byte, a 4-byte length and a body), however DATA frames split them.
import { gunzipSync } from "node:zlib";
import { isRangeError } from "../../base/builtins.ts";
import { EtcdError, errMessageTooLarge } from "../../base/errors.ts";
import type { Http2Stream } from "../../protocol/http2/stream.ts";
import {
  errCompressedFlag,
  errDecompress,
  errDecompressedTooLarge,
  errPayloadFormat,
  errRequestBacklog,
} from "./errors.ts";

export const messagePrefixBytes = 5;

export interface MessageSink {
  /**
   * @param isOwned whether the sink may keep `message`. Otherwise it is valid only during the call.
   * @returns false to stop reading messages.
   */
  onMessage(message: Buffer, isOwned: boolean): boolean;
}

/** Checks a message by its prefix, before any of its bytes are stored. */
export function prefixRejection(
  flag: number,
  lengthBytes: number,
  messageBytesMax: number,
  isGzip = false,
): EtcdError | undefined {
  if (lengthBytes > messageBytesMax) return errMessageTooLarge(lengthBytes, messageBytesMax);
  if (flag === 0 || (flag === 1 && isGzip)) return undefined;
  return flag === 1 ? errCompressedFlag : errPayloadFormat(flag);
}

const noBody = Buffer.alloc(0);

export class MessageReader {
  readonly #messageBytesMax: number;
  readonly #isGzip: boolean;
  readonly #prefix = Buffer.alloc(messagePrefixBytes);
  #prefixBytesRead = 0;
  #length = 0;
  #body: Buffer = noBody;
  #bodyBytesRead = 0;

  /** @param isGzip whether the call's messages may be compressed. */
  constructor(options: { readonly messageBytesMax: number }, isGzip = false) {
    this.#messageBytesMax = options.messageBytesMax;
    this.#isGzip = isGzip;
  }

  /** Whether no message is incomplete. */
  get idle(): boolean {
    return this.#prefixBytesRead === 0;
  }

  /** Bytes of the current message that are in memory. */
  get bufferedBytes(): number {
    return this.#bodyBytesRead;
  }

  /** Bytes of the current message that are still missing, as far as known. */
  get missingBytes(): number {
    if (this.#prefixBytesRead === 0) return 0;
    const prefixMissing = messagePrefixBytes - this.#prefixBytesRead;
    return prefixMissing > 0 ? prefixMissing : this.#length - this.#bodyBytesRead;
  }

  /**
   * Passes the complete messages in `bytes[from, to)` to the sink, and keeps the rest.
   * @returns the reason if the call must end.
   */
  push(
    bytes: Buffer,
    from: number,
    to: number,
    parts: { readonly stream: Http2Stream; readonly sink: MessageSink },
  ): EtcdError | undefined {
    let at = from;
    while (at < to) {
      at = this.#takePrefix(bytes, at, to);
      if (this.#prefixBytesRead < messagePrefixBytes) return undefined;
      if (this.#bodyBytesRead === 0) {
        const rejection = this.#checkPrefix();
        if (rejection !== undefined) return rejection;
      }

      if (this.#bodyBytesRead === 0 && to - at >= this.#length) {
        const next = at + this.#length;
        this.#prefixBytesRead = 0;
        const message = this.#decompress(bytes.subarray(at, next));
        if (message instanceof EtcdError) return message;
        if (!parts.sink.onMessage(message, false)) return undefined;
        at = next;
        continue;
      }

      const count = Math.min(this.#length - this.#bodyBytesRead, to - at);
      if (!this.#reserve(this.#bodyBytesRead + count, parts.stream)) return errRequestBacklog;
      bytes.copy(this.#body, this.#bodyBytesRead, at, at + count);
      this.#bodyBytesRead += count;
      at += count;
      if (this.#bodyBytesRead < this.#length) return undefined;

      const body = this.#takeBody();
      parts.stream.settle();
      const message = this.#decompress(body);
      if (message instanceof EtcdError) return message;
      if (!parts.sink.onMessage(message, true)) return undefined;
    }
    return undefined;
  }

  // Decompression stops at the longest allowed message, which limits the cost of a zip bomb.
  #decompress(message: Buffer): Buffer | EtcdError {
    if (this.#prefix[0] !== 1) return message;

    try {
      return gunzipSync(message, { maxOutputLength: this.#messageBytesMax });
    } catch (error) {
      const isBomb = isRangeError(error);
      return isBomb ? errDecompressedTooLarge(this.#messageBytesMax) : errDecompress(error);
    }
  }

  #takePrefix(bytes: Buffer, from: number, to: number): number {
    const count = Math.min(messagePrefixBytes - this.#prefixBytesRead, to - from);
    if (count > 0) {
      bytes.copy(this.#prefix, this.#prefixBytesRead, from, from + count);
      this.#prefixBytesRead += count;
    }
    return from + count;
  }

  #checkPrefix(): EtcdError | undefined {
    this.#length = this.#prefix.readUInt32BE(1);
    const flag = this.#prefix[0] ?? 0;
    return prefixRejection(flag, this.#length, this.#messageBytesMax, this.#isGzip);
  }

  // The buffer grows with the received bytes, by doubling, and not with the announced length: a
  // false length costs the sender nothing. Credit is limited, so a message that has it
  // gets its whole buffer.
  #reserve(bytes: number, stream: Http2Stream): boolean {
    if (bytes <= this.#body.length) return true;

    const doubled = Math.min(this.#length, Math.max(bytes, 2 * this.#body.length));
    const size = stream.hasCredit ? this.#length : doubled;
    if (!stream.countUnfinished(size - this.#body.length)) return false;

    const body = Buffer.allocUnsafeSlow(size);
    this.#body.copy(body, 0, 0, this.#bodyBytesRead);
    this.#body = body;
    return true;
  }

  #takeBody(): Buffer {
    const body = this.#body;
    this.#body = noBody;
    this.#bodyBytesRead = 0;
    this.#prefixBytesRead = 0;
    return body;
  }
}
