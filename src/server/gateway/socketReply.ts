// The memory of a call that has a socket to itself: over HTTP/1.1, or over a WebSocket of the gateway.
import type { CapacityWaiter } from "../../protocol/http2/responseQueue.ts";
import type { SocketMemory } from "./socketMemory.ts";

/** Implements those methods of `HttpReply` that concern memory. */
export class SocketReply {
  readonly #memory: SocketMemory | undefined;
  #keptBytes = 0;

  /** @param memory undefined if there is no limit. */
  constructor(memory: SocketMemory | undefined) {
    this.#memory = memory;
  }

  mustWait(isLong: boolean, read: CapacityWaiter): boolean {
    return this.#memory?.mustWait(this, isLong, read) === true;
  }

  mustPostpone(bytes: number, sender: CapacityWaiter): boolean {
    return this.#memory?.mustPostpone(this, bytes, sender) === true;
  }

  keep(bytes: number): boolean {
    if (this.#memory?.keep(bytes) === false) return false;
    this.#keptBytes += bytes;
    return true;
  }

  reserve(bytes: number): boolean {
    return this.#memory?.update(bytes) !== false;
  }

  /** Call it after a write, and when one has completed. */
  protected readonly countOutput = (): void => void this.#memory?.update();

  /** Call it when the call has ended. */
  protected releaseMemory(): void {
    this.#memory?.release(this.#keptBytes);
    this.#keptBytes = 0;
    this.#memory?.leave(this);
    this.#memory?.update(0);
  }
}
