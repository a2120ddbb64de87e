// The memory of a call that has a socket to itself, over HTTP/1.1 or a WebSocket of the HTTP API.
import { type CapacityWaiter, smallResponseBytes } from "../../protocol/memory/responseQueue.ts";
import type { SocketMemory } from "./socketMemory.ts";

/** Node keeps both a string and a copy of it until the socket has accepted it. */
export const forSocket = (text: string | Buffer): string | Buffer =>
  typeof text === "string" && text.length > smallResponseBytes ? Buffer.from(text) : text;

/** Implements those methods of `HttpReply` that concern memory. */
export class SocketReply {
  readonly #memory: SocketMemory;
  #callBytes = 0;

  constructor(memory: SocketMemory) {
    this.#memory = memory;
  }

  mustWait(bytes: number, waiter: CapacityWaiter): boolean {
    return this.#memory.mustWait(this, bytes, waiter);
  }

  countCall(bytes: number): boolean {
    if (!this.#memory.countCall(bytes)) return false;
    this.#callBytes += bytes;
    return true;
  }

  reserve(bytes: number): boolean {
    return this.#memory.update(bytes);
  }

  /** Call it after a write, and when one has completed. */
  protected readonly countOutput = (): void => {
    this.#memory.update();
  };

  /** Call it when the call has ended. */
  protected releaseMemory(): void {
    this.#memory.release(this.#callBytes);
    this.#callBytes = 0;
    this.#memory.leave(this);
    this.#memory.update(0);
  }
}
