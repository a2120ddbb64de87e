// The messages of a stream that are not converted to JSON yet: a long one, and those behind it. A
// turn converts a few parts, as fast as the client reads.
import { totalBytes } from "../../base/bytes.ts";
import { Fifo } from "../../base/collections/fifo.ts";
import type { JsonParts } from "./jsonWriter.ts";

/** A step ends with the part that reaches this size. */
const stepBytesMin = 8_192;

const endOfMessage = Symbol("end of message");

export interface LinesHost {
  newJson(): JsonParts;
  /** The text around each message. */
  readonly frame: { readonly before: string; readonly after: string };
  /** Whether memory is too short to convert more now. The host then calls `resume`. */
  mustWait(queuedBytes: number): boolean;
  /** @returns false to stop until `resume`. */
  write(text: string): boolean;
  /** Called when everything has been written and the client accepts more. */
  onEmpty(): void;
}

export class StreamLines {
  readonly #host: LinesHost;
  #parts = new Fifo<Uint8Array | typeof endOfMessage>();
  #json: JsonParts | undefined;
  #bytes = 0;
  /** Whether it waits for `resume`. */
  #isPaused = false;
  #scheduled: NodeJS.Immediate | undefined;

  constructor(host: LinesHost) {
    this.#host = host;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether only the start of a message was written. */
  get isMidMessage(): boolean {
    return this.#json !== undefined;
  }

  /**
   * @param parts must never change.
   * @param isComplete false if the next call continues the message.
   */
  add(parts: readonly Uint8Array[], isComplete: boolean): void {
    this.#bytes += totalBytes(parts);
    for (const part of parts) this.#parts.push(part);
    if (isComplete) this.#parts.push(endOfMessage);
    if (!this.#isPaused) this.resume();
  }

  resume(): void {
    this.#isPaused = false;
    this.#scheduled ??= setImmediate(() => this.#step());
  }

  stop(): void {
    clearImmediate(this.#scheduled);
    this.#parts = new Fifo();
    this.#bytes = 0;
  }

  #step(): void {
    this.#scheduled = undefined;
    this.#isPaused = this.#bytes > 0 && this.#host.mustWait(this.#bytes);
    if (this.#isPaused) return;

    const untilBytes = this.#bytes - stepBytesMin;
    for (let part = this.#parts.shift(); part !== undefined; part = this.#parts.shift()) {
      this.#isPaused = !this.#host.write(this.#convertPart(part));
      if (this.#isPaused) return;
      if (this.#bytes <= untilBytes) {
        this.resume();
        return;
      }
    }

    this.#host.onEmpty();
  }

  #convertPart(part: Uint8Array | typeof endOfMessage): string {
    const { before, after } = this.#host.frame;
    const start = this.isMidMessage ? "" : before;
    const json = this.#json ?? this.#host.newJson();

    if (part === endOfMessage) {
      this.#json = undefined;
      return start + json.end() + after;
    }

    this.#json = json;
    this.#bytes -= part.length;
    return start + json.next(part);
  }
}
