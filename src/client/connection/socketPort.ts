// A WebSocket as a connection to a member. Batches that are posted before it is open are kept.
import { beatMs } from "../../protocol/batch/callBatch.ts";
import { quietTimer, realTime } from "../platform.ts";
import type { BatchPort } from "./batchPort.ts";

/** The connection counts as lost after this many of the member's heartbeats are missing. */
const silentBeatsMax = 3;

/** "Message too big" in RFC 6455. */
const tooBigCode = 1009;

/** The common interface of Node's and browsers' sockets. They call the events of their port. */
export interface RawSocket {
  send(batch: Uint8Array): void;
  close(): void;
  /** Sets whether the socket keeps the process alive. */
  hold(isHeld: boolean): void;
  /** See BatchPort. */
  progress(): number;
  /** Valid once the socket is open. */
  callsMax?(): number;
}

export interface SocketEvents {
  onOpen(): void;
  /** undefined: the message is not binary. */
  onBytes(bytes: Uint8Array | undefined): void;
  /**
   * May be called more than once.
   * @param why empty if unknown.
   * @param code see RFC 6455, section 7.4.
   */
  onClose(why: string, code: number): void;
}

/**
 * Starts to connect. It never throws; failures are reported through `onClose`, after the call has
 * returned.
 */
export type DialSocket = (url: string, events: SocketEvents) => RawSocket;

export class SocketPort implements BatchPort {
  onBatch: (batch: Uint8Array | undefined) => void = () => {};
  onOpen: () => void = () => {};
  onClose: () => void = () => {};
  readonly #socket: RawSocket;
  /** Batches posted before the socket was open. */
  #waiting: Uint8Array[] | undefined = [];
  #heardMs = realTime.nowMs();
  #progress = 0;
  #timer: { stop(): void };
  #closed = false;
  #why = "";
  #code = 0;

  constructor(url: string, dial: DialSocket) {
    this.#timer = quietTimer(() => this.#onBeat(), beatMs);
    this.#socket = dial(url, {
      onOpen: () => this.#onOpen(),
      onBytes: (bytes) => {
        this.#heardMs = realTime.nowMs();
        if (!this.#closed) this.onBatch(bytes);
      },
      onClose: (why, code) => {
        this.#why = why;
        this.#code = code;
        this.#onClose();
      },
    });
  }

  get wasOpen(): boolean {
    return this.#waiting === undefined;
  }

  get wasTooLong(): boolean {
    return this.#code === tooBigCode;
  }

  /** The reason why the port is closed. */
  get why(): string {
    return this.#why;
  }

  get callsMax(): number {
    return this.#socket.callsMax?.() ?? Number.POSITIVE_INFINITY;
  }

  get progress(): number {
    return this.#socket.progress();
  }

  post(batch: Uint8Array): void {
    if (this.#waiting !== undefined) this.#waiting.push(batch);
    else if (!this.#closed) this.#socket.send(batch);
  }

  close(): void {
    this.#socket.close();
    this.#onClose();
  }

  hold(): void {
    this.#socket.hold(true);
  }

  release(): void {
    this.#socket.hold(false);
  }

  #onOpen(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    this.#heardMs = realTime.nowMs();
    for (const batch of waiting) this.post(batch);
    this.onOpen();
  }

  #onBeat(): void {
    // Parts of an incomplete batch also count as a sign of life.
    const { progress } = this;
    if (progress !== this.#progress) this.#heardMs = realTime.nowMs();
    this.#progress = progress;
    if (realTime.nowMs() - this.#heardMs > silentBeatsMax * beatMs) {
      this.#why = "the member stopped responding";
      this.close();
    } else this.#timer = quietTimer(() => this.#onBeat(), beatMs);
  }

  #onClose(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#timer.stop();
    this.onClose();
  }
}
