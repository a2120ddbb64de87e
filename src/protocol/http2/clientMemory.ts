// The accounts that the client connections of all protocols share, for requests and for responses.
import { fullMemoryLimits, type MemoryLimits } from "../../base/memoryLimits.ts";
import { SharedBudget } from "../../base/sharedBudget.ts";
import { CreditPool } from "./creditPool.ts";
import { framePayloadBytesMax, initialWindowBytes } from "./frames.ts";
import type { Http2Limits } from "./limits.ts";
import { ServerResponseCapacity } from "./responseCapacity.ts";

/** The memory of an open call without its request, and what a call with streams needs in addition. */
export const bytesPerCall = 1_024;
export const bytesPerStreamCall = 2_048;
/**
 * The credit for long requests may use at most this part of the memory for unfinished requests. So may
 * the windows of all connections, and their output.
 */
const flowControlShare = 1 / 4;
/** The least initial window of streams. It is enough for lease renewals, and most reads and watch requests. */
export const reducedWindowBytes = 2_048;

export interface ClientMemoryOptions {
  /** They may change at any time. */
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
  readonly limits: Http2Limits;
  /** Call it when a socket is read or written, which leaves garbage outside the member's turns. */
  readonly onTransfer: (() => void) | undefined;
  /** The present limits of one connection; see `Http2Limits`. */
  connectionWindowBytes = 0;
  outputBytesHigh = 0;
  streamWindowBytes = initialWindowBytes;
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
    // Streams never enter the write queue, so they count only towards the limit of open calls.
    const streamBytes = this.streamCallCount * (bytesPerCall + bytesPerStreamCall);
    return (
      Math.max(unfinishedRequests.used, openCalls.used - streamBytes) > credit.bytesMax() ||
      openCalls.used > flowControlShare * openCalls.usedMax
    );
  }

  /** Call it when the number of HTTP/2 connections changes, and about once per second. */
  divideAmong(connections: number): void {
    const { limits } = this;
    // One connection alone must leave space for those that come later.
    const share = Math.floor(this.#flowControlBytes / Math.max(8, connections));
    this.connectionWindowBytes = Math.min(limits.connectionWindowBytes, share);
    this.outputBytesHigh = Math.min(limits.outputBytesHigh, Math.max(framePayloadBytesMax, share));
    // Each change costs every connection a SETTINGS frame, so only powers of two are used.
    const rounded = Math.max(reducedWindowBytes, 2 ** Math.floor(Math.log2(share)));
    this.streamWindowBytes = Math.min(initialWindowBytes, rounded);
  }

  /** Call it about once per second. It also reclaims memory after a limit has fallen. */
  sweep(nowMs: number): void {
    this.credit.sweep(nowMs);
    this.unfinishedRequests.reclaimExcess();
    this.openCalls.reclaimExcess();
    this.responses.sweep(nowMs);
  }

  get #flowControlBytes(): number {
    return flowControlShare * this.unfinishedRequests.usedMax;
  }
}
