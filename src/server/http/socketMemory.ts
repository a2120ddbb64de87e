// Counts the buffers of HTTP/1.1 and WebSocket connections in the memory that HTTP/2 connections
// share. A part of their data cannot be dropped, so the heaviest connection is closed when a limit
// is reached.

import type { Socket } from "node:net";
import type { WebSocket } from "ws";
import { remoteHostOf } from "../../base/addressOf.ts";
import type { Account } from "../../base/memory/sharedBudget.ts";
import { compactUnfinishedMessages } from "../../net/webSocketParts.ts";
import { defaultHttp2Limits } from "../../protocol/http2/limits.ts";
import { systemTimers } from "../../protocol/http2/timers.ts";
import { ClientMemory } from "../../protocol/memory/clientMemory.ts";
import { ResponseCapacity } from "../../protocol/memory/responseCapacity.ts";
import type { CapacityWaiter } from "../../protocol/memory/responseQueue.ts";
import { readEncryptedQueue, smallPieceBytes, writeInPieces } from "./piecewiseWrites.ts";

const sweepEveryMs = 1_000;
/** TLS completes only one write per turn, so small pieces would delay a response on a busy member. */
const largePieceBytes = 1 << 20;

export class SocketMemories {
  readonly shared: ClientMemory;
  readonly #open = new Map<Socket, SocketMemory>();
  #cancelSweep: (() => void) | undefined;

  constructor(shared = new ClientMemory(defaultHttp2Limits)) {
    this.shared = shared;
  }

  of(socket: Socket): SocketMemory {
    const known = this.#open.get(socket);
    if (known !== undefined) return known;

    const memory = new SocketMemory(this.shared, socket);
    if (socket.destroyed) {
      memory.close();
      return memory;
    }

    this.#open.set(socket, memory);
    socket.once("close", () => {
      this.#open.delete(socket);
      memory.close();
      if (this.#open.size > 0) return;
      this.#cancelSweep?.();
      this.#cancelSweep = undefined;
    });

    this.#planSweep();
    return memory;
  }

  #planSweep(): void {
    if (this.#cancelSweep !== undefined || this.#open.size === 0) return;
    this.#cancelSweep = systemTimers.after(sweepEveryMs, () => {
      this.#cancelSweep = undefined;
      this.shared.sweep(systemTimers.nowMs());
      for (const memory of this.#open.values()) memory.sweep(sweepEveryMs);
      this.#planSweep();
    });
  }
}

export class SocketMemory {
  readonly shared: ClientMemory;
  readonly #socket: Socket;
  readonly #unfinished: Account;
  readonly #calls: Account;
  readonly #responses: ResponseCapacity;
  /** The calls that are waiting for capacity, or have waited. */
  readonly #waiting = new Set<object>();
  /** TLS keeps the piece that is being sent also in encrypted form. */
  readonly #isEncrypted: boolean;

  #pieceBytes = smallPieceBytes;
  /** What the kernel had yet to accept of that piece at the last look. */
  #queuedBytes: number | undefined;
  #reservedBytes = 0;
  #streamCallCount = 0;
  #stalledMs = 0;
  #isClosed = false;

  constructor(shared: ClientMemory, socket: Socket) {
    const group = remoteHostOf(socket) ?? "";
    const drop = (): void => this.close();
    this.shared = shared;
    this.#socket = socket;
    this.#isEncrypted = "encrypted" in socket;
    writeInPieces(socket, {
      beginPiece: () => this.#beginPiece(),
      onPieceQueued: () => {
        this.#queuedBytes = readEncryptedQueue(socket);
      },
      onPieceSent: () => {
        this.#pieceBytes = smallPieceBytes;
        this.#queuedBytes = undefined;
        this.#stalledMs = 0;
      },
    });

    this.#unfinished = shared.unfinishedRequests.open({ group, reclaim: drop });
    this.#calls = shared.openCalls.open({ group, reclaim: drop });
    const bytesMax = shared.limits.queuedBytesPerConnectionMax;
    this.#responses = new ResponseCapacity(shared.responses, { group, bytesMax, drop });
  }

  /** Counts the incomplete messages of a WebSocket on this socket. */
  countMessages(webSocket: WebSocket): void {
    const unfinished = this.#unfinished;
    compactUnfinishedMessages(webSocket, this.#socket, (memoryBytes) => {
      this.shared.onTransfer?.();
      if (this.#isClosed) return;

      const growthBytes = memoryBytes - unfinished.used;
      if (growthBytes < 0) unfinished.release(-growthBytes);
      if (growthBytes > 0 && !unfinished.take(growthBytes)) this.close();
    });
  }

  /**
   * Counts the memory of a call.
   * @returns false if the limit is reached and no other client uses more.
   */
  countCall(bytes: number): boolean {
    return !this.#isClosed && this.#calls.take(bytes);
  }

  /** Changes this socket's part of `ClientMemory.streamCallCount`. */
  addStreamCalls(count: number): void {
    if (this.#isClosed) return;
    this.#streamCallCount += count;
    this.shared.streamCallCount += count;
  }

  release(bytes: number): void {
    if (!this.#isClosed) this.#calls.release(bytes);
  }

  /**
   * Call it when the socket was given data or has sent some.
   * @param reservedBytes the memory of responses outside the socket. Default: as before.
   * @returns false if the connection is closed.
   */
  update(reservedBytes = this.#reservedBytes): boolean {
    if (this.#isClosed) return false;
    this.shared.onTransfer?.();
    this.#reservedBytes = reservedBytes;

    const growthBytes = this.#measureGrowth(this.#pieceBytes);
    if (growthBytes > 0 && !this.#responses.take(growthBytes)) this.close();
    if (growthBytes < 0) {
      this.#stalledMs = 0;
      this.#responses.release(-growthBytes);
    }
    return !this.#isClosed;
  }

  /**
   * Adds output that is not written yet to the reserved bytes, unless more than half of the account
   * would then be in use. So no other response has to wait for it.
   */
  tryReserve(bytes: number): boolean {
    return this.#isSpare(bytes) && this.update(this.#reservedBytes + bytes);
  }

  #isSpare(bytes: number): boolean {
    const { used, usedMax } = this.shared.responses.budget;
    return used + bytes <= usedMax / 2;
  }

  /** Returns how much more than its account the socket uses while it sends a piece of this size. */
  #measureGrowth(pieceBytes: number): number {
    const { writableLength } = this.#socket;
    const encryptedBytes = this.#isEncrypted ? Math.min(writableLength, pieceBytes) : 0;
    return writableLength + encryptedBytes + this.#reservedBytes - this.#responses.bytes;
  }

  /** A large piece needs spare memory for its encrypted copy. */
  #beginPiece(): number {
    if (this.#isEncrypted && !this.#isClosed) {
      const growthBytes = Math.max(0, this.#measureGrowth(largePieceBytes));
      const isLarge = this.#isSpare(growthBytes) && this.#responses.take(growthBytes);
      if (isLarge) this.#pieceBytes = largePieceBytes;
    }
    return this.#pieceBytes;
  }

  /** Like `UnaryCall.mustWait`. */
  mustWait(call: object, bytes: number, waiter: CapacityWaiter): boolean {
    if (this.#isClosed || !this.#responses.mustWait(call, bytes, waiter)) return false;
    this.#waiting.add(call);
    return true;
  }

  /** Call it when a call ends. */
  leave(call: object): void {
    if (this.#waiting.delete(call)) this.#responses.leave(call);
  }

  /** Closes the connection if its client does not read, while others wait for the memory. */
  sweep(elapsedMs: number): void {
    this.update();
    // A slow client can need longer than the limit for one large piece.
    if (this.#queuedBytes !== undefined) {
      const queuedBytes = readEncryptedQueue(this.#socket);
      if (queuedBytes !== this.#queuedBytes) this.#stalledMs = 0;
      this.#queuedBytes = queuedBytes;
    }

    this.#stalledMs = this.#socket.writableLength > 0 ? this.#stalledMs + elapsedMs : 0;
    const { contendedStallMsMax } = this.shared.limits;
    if (this.#stalledMs > contendedStallMsMax && this.#responses.isInTheWay) this.close();
  }

  close(): void {
    if (this.#isClosed) return;
    this.addStreamCalls(-this.#streamCallCount);
    this.#isClosed = true;
    for (const call of this.#waiting) this.leave(call);

    this.#unfinished.close();
    this.#calls.close();
    this.#responses.close();
    this.#socket.destroy();
  }
}
