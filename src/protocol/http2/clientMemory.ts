// The memory that the connections of a server share, for requests and for responses.
import { SharedBudget } from "../../base/sharedBudget.ts";
import { framePayloadBytesMax, initialWindowBytes } from "./frames.ts";
import type { Http2Limits } from "./limits.ts";
import { Loans } from "./loans.ts";
import { ServerResponseCapacity } from "./responseCapacity.ts";

/** The memory of an open call without its request, and what a call with streams needs in addition. */
export const callBytes = 1_024;
export const streamCallBytes = 2_048;
/** Loans of all connections may use this part of the memory for unfinished requests. */
export const lentShare = 1 / 4;
/** Where memory is scarce, so may the windows of the connections, and as much again their output. */
const bufferShare = 1 / 4;
/** The initial window of streams when there are too many connections for the usual one. */
const crowdedWindowBytes = 8_192;

export class ClientMemory {
  /** Unfinished requests. */
  readonly held: SharedBudget;
  /** Open calls and their complete requests; undefined if they have no limit. */
  readonly calls: SharedBudget | undefined;
  readonly responses: ServerResponseCapacity;
  readonly loans: Loans;
  readonly limits: Http2Limits;
  /** Call it when a socket is read or written, which leaves garbage outside the member's turns. */
  readonly onTransfer: (() => void) | undefined;
  /** The present limits of one connection; see `Http2Limits`. */
  connectionWindowBytes: number;
  outputBytesHigh: number;
  streamWindowBytes = initialWindowBytes;

  constructor(limits: Http2Limits, onTransfer?: () => void) {
    const { heldBytesServerMax, callBytesServerMax, isMemoryScarce } = limits;
    this.limits = limits;
    this.onTransfer = onTransfer;
    this.held = new SharedBudget(heldBytesServerMax);
    this.calls = Number.isFinite(callBytesServerMax)
      ? new SharedBudget(callBytesServerMax)
      : undefined;
    this.responses = new ServerResponseCapacity(limits.queuedBytesServerMax);
    this.loans = new Loans(isMemoryScarce ? lentShare * heldBytesServerMax : Infinity);
    this.connectionWindowBytes = limits.connectionWindowBytes;
    this.outputBytesHigh = limits.outputBytesHigh;
  }

  /** Whether every connection with many bytes of requests should be slowed. */
  get isShort(): boolean {
    const { isMemoryScarce, heldBytesServerMax, callBytesServerMax } = this.limits;
    if (!isMemoryScarce) return false;
    return (
      this.held.used > lentShare * heldBytesServerMax ||
      (this.calls?.used ?? 0) > lentShare * callBytesServerMax
    );
  }

  /** Call it when the number of HTTP/2 connections changes. */
  divideAmong(connections: number): void {
    const { limits } = this;
    if (!limits.isMemoryScarce) return;
    // One connection alone must leave space for those that come later.
    const share = Math.floor((bufferShare * limits.heldBytesServerMax) / Math.max(8, connections));
    this.connectionWindowBytes = Math.min(limits.connectionWindowBytes, share);
    this.outputBytesHigh = Math.min(limits.outputBytesHigh, Math.max(framePayloadBytesMax, share));
    this.streamWindowBytes = share < initialWindowBytes ? crowdedWindowBytes : initialWindowBytes;
  }
}
