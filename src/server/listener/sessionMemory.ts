// What the calls of one WebSocket client take from the memory that all clients share.

import { initialWindowBytes } from "../../protocol/http2/frames.ts";
import { bytesPerCall, bytesPerStreamCall } from "../../protocol/memory/clientMemory.ts";
import type { CapacityWaiter } from "../../protocol/memory/responseQueue.ts";
import type { SocketMemory } from "../http/socketMemory.ts";
import type { SessionPort } from "./sessionPort.ts";

interface OpenCall {
  readonly callBytes: number;
  readonly isStream: boolean;
  queuedBytes: number;
}

export class SessionMemory {
  readonly #socket: SocketMemory;
  readonly #port: SessionPort;
  readonly #calls = new Map<number, OpenCall>();
  /** The size of the writes that wait for the write window. */
  #queuedBytes = 0;

  constructor(socket: SocketMemory, port: SessionPort) {
    this.#socket = socket;
    this.#port = port;
  }

  /** @returns false if there is no memory for a call with `bytes` of its own. */
  open(id: number, bytes: number, isStream = false): boolean {
    const callBytes = bytesPerCall + bytes;
    if (!this.#socket.countCall(callBytes)) return false;

    this.#calls.set(id, { callBytes, isStream, queuedBytes: 0 });
    if (isStream) this.#socket.addStreamCalls(1);
    return true;
  }

  openStream(id: number): boolean {
    return this.open(id, bytesPerStreamCall, true);
  }

  /** Does nothing for a call that is not open. */
  close(id: number): void {
    const call = this.#calls.get(id);
    if (call === undefined) return;

    this.#calls.delete(id);
    this.#socket.release(call.callBytes);
    this.#socket.leave(call);
    if (call.isStream) this.#socket.addStreamCalls(-1);
    if (call.queuedBytes > 0) this.#addQueued(-call.queuedBytes);
  }

  /** The protocol has no window for requests, so the client is slowed by not reading from it. */
  onQueued(id: number, bytes: number): void {
    const call = this.#calls.get(id);
    if (call === undefined) return;
    call.queuedBytes += bytes;
    this.#addQueued(bytes);
  }

  mustWait(id: number, bytes: number, waiter: CapacityWaiter): boolean {
    const call = this.#calls.get(id);
    return call !== undefined && this.#socket.mustWait(call, bytes, waiter);
  }

  #addQueued(bytes: number): void {
    this.#queuedBytes += bytes;
    this.#port.setThrottled?.(
      this.#queuedBytes > initialWindowBytes && this.#socket.shared.isShort,
    );
  }
}
