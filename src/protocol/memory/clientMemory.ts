// The accounts that the client connections of all protocols share, for requests and for responses.
import { fullMemoryLimits, type MemoryLimits } from "../../base/memory/memoryLimits.ts";
import { SharedBudget } from "../../base/memory/sharedBudget.ts";
import { framePayloadBytesMax, initialWindowBytes } from "../http2/frames.ts";
import type { Http2Limits } from "../http2/limits.ts";
import { WindowShares } from "../http2/windowShares.ts";
import { CreditPool } from "./creditPool.ts";
import { ServerResponseCapacity } from "./responseCapacity.ts";

/** The memory of an open call without its request. */
export const bytesPerCall = 1_024;
/** The additional memory of a streaming call. */
export const bytesPerStreamCall = 2_048;
/**
 * The credit for long requests may use at most this part of the memory for unfinished requests. So
 * may the windows of all connections, and their output.
 */
const flowControlShare = 1 / 4;
/**
 * The smallest initial window of streams. It is large enough for lease renewals, and for most reads
 * and watch requests.
 */
export const reducedWindowBytes = 2_048;

/**
 * The initial window of streams for a share. Each change costs a SETTINGS frame, so it is a power
 * of two.
 */
export const computeStreamWindow = (shareBytes: number): number =>
  Math.min(
    initialWindowBytes,
    Math.max(reducedWindowBytes, 2 ** Math.floor(Math.log2(shareBytes))),
  );

export interface ClientMemoryOptions {
  /** The limits of the accounts, which may change at any time. */
  readonly accounts?: Pick<
    MemoryLimits,
    "unfinishedRequestBytes" | "callBytes" | "responseBytes" | "queuedWriteBytes"
  >;
  /** The least limit of an account, so that messages of the largest size always fit. */
  readonly bytesMin?: number;
  readonly onTransfer?: () => void;
}

export class ClientMemory {
  readonly unfinishedRequests: SharedBudget;
  /** Open calls and their complete requests. */
  readonly openCalls: SharedBudget;
  readonly responses: ServerResponseCapacity;
  readonly credit: CreditPool;
  readonly windows = new WindowShares(() => this.#flowControlBytes);
  readonly limits: Http2Limits;
  /** Call it when a socket is read or written, which leaves garbage outside the member's turns. */
  readonly onTransfer: (() => void) | undefined;

  /** What each connection may use even if all do so at once; see `Http2Limits`. */
  connectionWindowBytes = 0;
  outputBytesHigh = 0;
  streamWindowBytes = initialWindowBytes;
  /** The output that the sockets of all HTTP/2 connections have not accepted yet. */
  unsentBytes = 0;
  /** The number of open streaming calls, over gRPC and WebSockets. */
  streamCallCount = 0;

  constructor(limits: Http2Limits, options: ClientMemoryOptions = {}) {
    const { accounts = fullMemoryLimits, bytesMin = 0 } = options;
    this.limits = limits;
    this.onTransfer = options.onTransfer;

    this.unfinishedRequests = new SharedBudget(() =>
      Math.max(bytesMin, accounts.unfinishedRequestBytes),
    );
    this.openCalls = new SharedBudget(() => Math.max(bytesMin, accounts.callBytes));
    // A response can contain both a value and the one that it replaced.
    this.responses = new ServerResponseCapacity(() =>
      Math.max(2 * bytesMin, accounts.responseBytes),
    );
    // Queued writes keep their credit, so clients are slowed before the queue must reject them.
    this.credit = new CreditPool(() =>
      Math.min(this.#flowControlBytes, accounts.queuedWriteBytes / 2),
    );

    this.divideAmong(1);
  }

  /** Whether every connection with many bytes of requests should be slowed. */
  get isShort(): boolean {
    const { unfinishedRequests, openCalls, credit } = this;
    // Streams never enter the write queue, and a smaller window frees none of their memory.
    const streamBytes = this.streamCallCount * (bytesPerCall + bytesPerStreamCall);
    const requestBytes = openCalls.used - streamBytes;
    return (
      Math.max(unfinishedRequests.used, requestBytes) > credit.bytesMax() ||
      requestBytes > flowControlShare * (openCalls.usedMax - streamBytes)
    );
  }

  /** Whether a sender may have a larger connection window than the others. */
  get hasSpareWindow(): boolean {
    return this.unfinishedRequests.used <= this.#flowControlBytes;
  }

  /**
   * Replaces `outputBytesHigh` for output that is written at once. It can be higher, because each
   * such write is counted before the next.
   */
  get writeBytesHigh(): number {
    const spareBytes = this.#flowControlBytes / 2 - this.unsentBytes;
    return Math.max(this.outputBytesHigh, Math.min(this.limits.outputBytesHigh, spareBytes));
  }

  /** Call it when the number of HTTP/2 connections changes, and about once per second. */
  divideAmong(connections: number): void {
    const { limits } = this;
    this.windows.divideAmong(connections);
    const share = this.windows.equalBytes;
    this.connectionWindowBytes = Math.min(limits.connectionWindowBytes, share);
    this.outputBytesHigh = Math.min(limits.outputBytesHigh, Math.max(framePayloadBytesMax, share));
    this.streamWindowBytes = computeStreamWindow(share);
  }

  /** Call it about once per second. It also reclaims memory after a limit has fallen. */
  sweep(nowMs: number): void {
    this.credit.sweep(nowMs);
    this.windows.sweep(nowMs);
    this.unfinishedRequests.reclaimExcess();
    this.openCalls.reclaimExcess();
    this.responses.sweep(nowMs);
  }

  get #flowControlBytes(): number {
    return flowControlShare * this.unfinishedRequests.usedMax;
  }
}
