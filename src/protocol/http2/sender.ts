// The sending half of a connection: frames responses as far as the peer's windows and the socket
// allow. The rest is queued by stream, and the streams take turns.

import { totalBytes } from "../../base/bytes.ts";
import { Fifo } from "../../base/collections/fifo.ts";
import type { ClientMemory } from "../memory/clientMemory.ts";
import type { ResponseCapacity } from "../memory/responseCapacity.ts";
import { smallResponseBytes } from "../memory/responseQueue.ts";
import { ByteQueue } from "./byteQueue.ts";
import {
  ConnectionFault,
  ErrorCode,
  Flag,
  FrameType,
  frameHeaderBytes,
  framePayloadBytesMax,
  initialWindowBytes,
  windowBytesMax,
} from "./frames.ts";
import type { TokenBucket } from "./limits.ts";
import { type Output, writeFrameHeader } from "./output.ts";
import type { ResponseBlocks } from "./responseBlocks.ts";
import { type Ending, type Http2Stream, Schedule } from "./stream.ts";

/** Idle-frame tokens for each DATA frame, which may cause window updates and a ping. */
const tokensPerDataFrame = 4;

export interface SenderHost {
  /** The response's last frame is in the output. */
  onResponseSent(stream: Http2Stream): void;
  /** There is output, or data that may now be framed. */
  onOutput(): void;
}

export class Sender {
  readonly #out: Output;
  readonly #blocks: ResponseBlocks;
  readonly #host: SenderHost;
  readonly #memory: ClientMemory;
  readonly #responses: ResponseCapacity;
  readonly #idleFrames: TokenBucket;

  readonly #ready = new Fifo<Http2Stream>();
  readonly #blockedStreams = new Set<Http2Stream>();
  #drained: Http2Stream[] = [];
  #window = initialWindowBytes;
  #initialWindow = initialWindowBytes;
  // Upper bound for the credit of any open stream.
  #peakSendCredit = 0;
  #unsentBytes = 0;

  constructor(parts: {
    readonly out: Output;
    readonly blocks: ResponseBlocks;
    readonly host: SenderHost;
    readonly memory: ClientMemory;
    readonly responses: ResponseCapacity;
    readonly idleFrames: TokenBucket;
  }) {
    this.#out = parts.out;
    this.#blocks = parts.blocks;
    this.#host = parts.host;
    this.#memory = parts.memory;
    this.#responses = parts.responses;
    this.#idleFrames = parts.idleFrames;
  }

  /** Whether `pump` could frame more at once. */
  get hasWork(): boolean {
    return this.#ready.length > 0 && this.#window > 0;
  }

  /** Records the bytes that the socket has not accepted yet. */
  setUnsentBytes(bytes: number): void {
    this.#memory.unsentBytes += bytes - this.#unsentBytes;
    this.#unsentBytes = bytes;
  }

  respond(stream: Http2Stream, prefix: Uint8Array, body: Uint8Array): boolean {
    if (!stream.headSent && this.#canSendImmediately(stream, prefix.length + body.length)) {
      this.#respondImmediately(stream, prefix, body);
      return true;
    }

    if (!this.write(stream, prefix, body)) return false;
    this.end(stream, { kind: "default" });
    return true;
  }

  /** Always queues the parts, since such a response is too long for one turn. */
  writeInParts(stream: Http2Stream, prefix: Uint8Array, parts: readonly Uint8Array[]): boolean {
    const queue = this.#queueFor(stream, prefix.length + totalBytes(parts));
    queue?.push(prefix);
    for (const part of parts) queue?.pushOwned(part);
    return queue !== undefined;
  }

  write(stream: Http2Stream, prefix: Uint8Array, body: Uint8Array): boolean {
    const length = prefix.length + body.length;
    if (stream.backlogBytes > 0 || !this.#canSendImmediately(stream, length)) {
      const queue = this.#queueFor(stream, length);
      queue?.push(prefix);
      queue?.push(body);
      return queue !== undefined;
    }

    this.#sendHead(stream);
    const at = this.#out.begin(FrameType.data, 0, stream.id, length);
    this.#out.chunk.set(prefix, at);
    this.#out.chunk.set(body, at + prefix.length);

    this.#spend(stream, length);
    this.#host.onOutput();
    return true;
  }

  /** Sends a custom head instead of the usual one. */
  begin(stream: Http2Stream, fields: Uint8Array): void {
    stream.headSent = true;
    // Despite its name, this method makes a block of any literal fields.
    const block = this.#blocks.trailersWith(fields);
    this.#out.frame(FrameType.headers, Flag.endHeaders, stream.id, block);
    this.#host.onOutput();
  }

  end(stream: Http2Stream, ending: Ending): void {
    stream.ending = ending;
    if (stream.backlogBytes === 0) this.#finish(stream, ending);
    this.#host.onOutput();
  }

  /** @see Http2Stream.reserve */
  reserve(stream: Http2Stream, bytes: number): boolean {
    if (!this.#responses.take(bytes)) return false;
    stream.reservedBytes += bytes;
    return true;
  }

  /** Drops the queue of a stream, which must then be ended or closed. */
  discard(stream: Http2Stream): void {
    if (stream.reservedBytes > 0) this.#responses.release(stream.reservedBytes);
    stream.reservedBytes = 0;

    if (stream.queue === undefined) return;
    this.#responses.release(stream.queue.length);
    stream.queue.clear();
    this.#blockedStreams.delete(stream);
  }

  /** @throws {ConnectionFault} above 2^31-1. */
  onConnectionWindow(increment: number): void {
    this.#window += increment;
    if (this.#window > windowBytesMax) {
      throw new ConnectionFault(ErrorCode.flowControlError, "connection window beyond 2^31-1");
    }
    if (this.#ready.length > 0) this.#host.onOutput();
  }

  /** @returns false above 2^31-1; the stream must then be reset. */
  onStreamWindow(stream: Http2Stream, increment: number): boolean {
    stream.sendCredit += increment;
    if (this.#initialWindow + stream.sendCredit > windowBytesMax) return false;
    if (stream.sendCredit > this.#peakSendCredit) this.#peakSendCredit = stream.sendCredit;
    if (stream.schedule === Schedule.parked) this.#unpark(stream);
    return true;
  }

  /**
   * A new initial window changes the window of every open stream, possibly to below zero.
   * @throws {ConnectionFault} if one would exceed 2^31-1 (RFC 9113, 6.9.2).
   */
  onInitialWindow(bytes: number, openStreams: Iterable<Http2Stream>): void {
    const hasGrown = bytes > this.#initialWindow;
    this.#initialWindow = bytes;
    if (bytes + this.#peakSendCredit > windowBytesMax) this.#recheckPeakCredit(openStreams);
    if (hasGrown) {
      for (const stream of [...this.#blockedStreams]) this.#unpark(stream);
    }
  }

  onTableSize(bytes: number): void {
    this.#blocks.onTableSize(bytes);
  }

  /** Frames queued data, one frame per stream in turn, up to the limit of the output. */
  pump(): void {
    const { writeBytesHigh } = this.#memory;
    while (this.#window > 0 && this.#out.bytes + this.#unsentBytes < writeBytesHigh) {
      const stream = this.#ready.shift();
      if (stream === undefined) break;
      if (!stream.closed) this.#sendPart(stream);
    }
    if (this.#drained.length > 0) this.#notifyDrained();
  }

  /**
   * Responses that their clients did not read in time, or that got no window for too long. A stream
   * that its method keeps open may stall without limit, unless others wait for its memory.
   */
  unread(nowMs: number, elapsedMs: number): readonly Http2Stream[] {
    const unread: Http2Stream[] = [];
    const { stallMsMax, contendedStallMsMax } = this.#memory.limits;

    const checkStall = (stream: Http2Stream, lacksWindow: boolean): void => {
      if (stream.closed) return;
      const hasMoved = !lacksWindow || stream.backlogBytes !== stream.stalledBytes;
      stream.stalledMs = hasMoved ? 0 : stream.stalledMs + elapsedMs;
      stream.stalledBytes = stream.backlogBytes;

      const isOpenEnded = stream.ending === undefined && stream.reservedBytes === 0;
      const isInTheWay = this.#responses.isInTheWay && stream.responseBytes > smallResponseBytes;
      const uncontendedMsMax = isOpenEnded ? Infinity : stallMsMax;
      const msMax = isInTheWay ? contendedStallMsMax : uncontendedMsMax;
      if (nowMs >= stream.readDeadlineMs || stream.stalledMs > msMax) unread.push(stream);
    };

    for (const stream of this.#blockedStreams) checkStall(stream, true);
    // A socket that accepts nothing has its own limit.
    this.#ready.visit((stream) => checkStall(stream, this.#window <= 0));
    return unread;
  }

  /** @param stream must have no backlog, as before its head is sent. */
  #canSendImmediately(stream: Http2Stream, length: number): boolean {
    return (
      length <= framePayloadBytesMax &&
      length <= this.#window &&
      length <= this.#initialWindow + stream.sendCredit &&
      // As soon as any stream has queued data, all streams take turns, so that none waits for ever.
      this.#ready.length === 0 &&
      this.#out.bytes + this.#unsentBytes < this.#memory.outputBytesHigh
    );
  }

  // The common case: three frames with one reservation.
  #respondImmediately(stream: Http2Stream, prefix: Uint8Array, body: Uint8Array): void {
    const { id } = stream;
    const head = this.#blocks.head();
    const trailers = this.#blocks.trailers();
    const length = prefix.length + body.length;
    const total = 3 * frameHeaderBytes + head.length + length + trailers.length;

    let at = this.#out.reserve(total);
    const chunk = this.#out.chunk;
    at = writeFrameHeader(chunk, at, FrameType.headers, Flag.endHeaders, id, head.length);
    chunk.set(head, at);
    at = writeFrameHeader(chunk, at + head.length, FrameType.data, 0, id, length);
    chunk.set(prefix, at);
    chunk.set(body, at + prefix.length);
    at = writeFrameHeader(chunk, at + length, FrameType.headers, lastFlags, id, trailers.length);
    chunk.set(trailers, at);

    this.#spend(stream, length);
    this.#host.onResponseSent(stream);
    this.#host.onOutput();
  }

  #sendHead(stream: Http2Stream): void {
    if (stream.headSent) return;
    stream.headSent = true;
    this.#out.frame(FrameType.headers, Flag.endHeaders, stream.id, this.#blocks.head());
  }

  #spend(stream: Http2Stream, length: number): void {
    this.#window -= length;
    stream.sendCredit -= length;
    this.#idleFrames.addTokens(tokensPerDataFrame);
  }

  /** Counts bytes that the caller then queues. @returns undefined if they exceed the limit. */
  #queueFor(stream: Http2Stream, length: number): ByteQueue | undefined {
    if (!this.#responses.take(length)) return undefined;

    this.#sendHead(stream);
    if (stream.schedule === Schedule.none) this.#schedule(stream);
    this.#host.onOutput();
    stream.queue ??= new ByteQueue(this.#out.pool);
    return stream.queue;
  }

  #schedule(stream: Http2Stream): void {
    if (this.#initialWindow + stream.sendCredit > 0) {
      stream.schedule = Schedule.ready;
      this.#ready.push(stream);
    } else {
      stream.schedule = Schedule.parked;
      this.#blockedStreams.add(stream);
    }
  }

  #unpark(stream: Http2Stream): void {
    if (this.#initialWindow + stream.sendCredit <= 0) return;
    this.#blockedStreams.delete(stream);
    this.#schedule(stream);
    this.#host.onOutput();
  }

  #sendPart(stream: Http2Stream): void {
    const queue = stream.queue;
    stream.schedule = Schedule.none;
    if (queue === undefined) return;

    const streamWindow = this.#initialWindow + stream.sendCredit;
    const length = Math.min(queue.length, framePayloadBytesMax, this.#window, streamWindow);
    if (length > 0) {
      const at = this.#out.begin(FrameType.data, 0, stream.id, length);
      queue.moveTo(this.#out.chunk, at, length);
      this.#responses.release(length);
      stream.stalledMs = 0;
      this.#spend(stream, length);
    }

    if (queue.length <= stream.notifyAtBytes) this.#drained.push(stream);
    if (queue.length > 0) this.#schedule(stream);
    else if (stream.ending !== undefined) this.#finish(stream, stream.ending);
  }

  #finish(stream: Http2Stream, ending: Ending): void {
    if (ending.kind === "plain") {
      this.#out.begin(FrameType.data, Flag.endStream, stream.id, 0);
      this.#host.onResponseSent(stream);
      return;
    }

    const isDefault = ending.kind === "default";
    if (isDefault) this.#sendHead(stream);
    const block = isDefault ? this.#blocks.trailers() : this.#lastBlock(stream, ending);
    this.#out.frame(FrameType.headers, lastFlags, stream.id, block);
    this.#host.onResponseSent(stream);
  }

  #lastBlock(stream: Http2Stream, ending: Ending & { readonly kind: "fields" }): Uint8Array {
    return stream.headSent
      ? this.#blocks.trailersWith(ending.fields)
      : this.#blocks.headWith(ending.status, ending.fields);
  }

  // Call `onDrain` after the loop, since the receiver may write again.
  #notifyDrained(): void {
    const drained = this.#drained;
    this.#drained = [];
    for (const stream of drained) {
      if (stream.closed || stream.ending !== undefined || stream.notifyAtBytes < 0) continue;
      stream.notifyAtBytes = -1;
      stream.receiver?.onDrain();
    }
  }

  #recheckPeakCredit(openStreams: Iterable<Http2Stream>): void {
    let peak = 0;
    for (const stream of openStreams) peak = Math.max(peak, stream.sendCredit);
    this.#peakSendCredit = peak;
    if (this.#initialWindow + peak > windowBytesMax) {
      throw new ConnectionFault(ErrorCode.flowControlError, "initial window beyond 2^31-1");
    }
  }
}

const lastFlags = Flag.endHeaders | Flag.endStream;
