// One stream to one member. Bytes that were read are returned to the member as credit for more.
import type { EtcdError } from "../../base/errors.ts";
import { messageCostBytes, type OpenHead, StreamFlag } from "../../protocol/batch/callBatch.ts";
import { realTime } from "../platform.ts";
import type { ClientStream, StreamReader } from "./channel.ts";

/**
 * A proxy may retire each connection of a busy program before its first response. A stream that
 * moved at once would never receive anything, so it waits this long for its first message, and then
 * stays for as long again.
 */
const servedMsMin = 2_000;

export interface StreamSpec {
  readonly id: number;
  readonly method: number;
  readonly windowBytes: number;
  readonly followsLeader: boolean;
  readonly reader: StreamReader;
}

/** Sends the frames of a stream to the member. */
export interface StreamOutput {
  message(message: Uint8Array): void;
  halfClose(): void;
  credit(bytes: number): void;
  cancel(): void;
}

export class BatchStream implements ClientStream {
  readonly #spec: StreamSpec;
  readonly #output: StreamOutput;
  /** Bytes that were read and not returned as credit yet. */
  #readBytes = 0;
  #paused = false;
  #halfClosed = false;
  #over = false;
  #firstMessageMs: number | undefined;
  /** Called when either side has ended the stream. */
  onFinished: (() => void) | undefined;

  constructor(spec: StreamSpec, output: StreamOutput) {
    this.#spec = spec;
    this.#output = output;
  }

  get followsLeader(): boolean {
    return this.#spec.followsLeader;
  }

  /** Whether it lasts until the client ends it, as a watch or a stream of keep-alives does. */
  get isEndless(): boolean {
    return !this.#halfClosed;
  }

  get head(): OpenHead {
    const { id, method, windowBytes, followsLeader } = this.#spec;
    const flags = followsLeader ? StreamFlag.requiresLeader : 0;
    return { id, method, creditBytes: windowBytes, flags };
  }

  /** Whether it should leave a draining connection, where it would keep a stopping server waiting. */
  isDueToMove(goAwayMs: number): boolean {
    const sinceMs = this.#firstMessageMs ?? goAwayMs;
    return this.isEndless && realTime.nowMs() - sinceMs >= servedMsMin;
  }

  send(message: Uint8Array): void {
    if (!this.#over && !this.#halfClosed) this.#output.message(message);
  }

  halfClose(): void {
    if (this.#over || this.#halfClosed) return;
    this.#halfClosed = true;
    this.#output.halfClose();
  }

  cancel(): void {
    if (this.#finish()) this.#output.cancel();
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#giveCredit();
  }

  onMessage(message: Uint8Array): void {
    if (this.#over) return;
    this.#firstMessageMs ??= realTime.nowMs();
    this.#readBytes += messageCostBytes(message);
    this.#spec.reader.onMessage(message);
    this.#giveCredit();
  }

  onEnd(error: EtcdError | undefined): void {
    if (this.#finish()) this.#spec.reader.onEnd(error);
  }

  onSilent(): void {
    if (!this.#over) this.#spec.reader.onSilent?.();
  }

  // Credit is returned after half a window: less often than per message, but before it runs out.
  #giveCredit(): void {
    if (this.#paused || this.#over || 2 * this.#readBytes < this.#spec.windowBytes) return;
    this.#output.credit(this.#readBytes);
    this.#readBytes = 0;
  }

  #finish(): boolean {
    if (this.#over) return false;
    this.#over = true;
    this.onFinished?.();
    return true;
  }
}
