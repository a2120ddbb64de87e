// The messages of a stream that are not converted to JSON yet: a long one, and those behind it. A
// turn converts a few parts, as fast as the client reads.
import { totalBytes } from "../../base/bytes.ts";
import type { JsonParts } from "./jsonWriter.ts";

/** A step ends with the part that reaches this size. */
const stepBytesMin = 8_192;

export interface LinesHost {
  newJson(): JsonParts;
  /** The text around each message. */
  readonly frame: { readonly before: string; readonly after: string };
  /** @returns false to stop until `resume`. */
  write(text: string): boolean;
  /** Everything was written, and the client takes more. */
  onEmpty(): void;
}

export class StreamLines {
  readonly #host: LinesHost;
  /** The parts of each message, in reverse order. */
  #messages: Uint8Array[][] = [];
  #json: JsonParts | undefined;
  #bytes = 0;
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

  /** @param parts must never change. */
  add(parts: readonly Uint8Array[]): void {
    this.#bytes += totalBytes(parts);
    if (this.#messages.push(parts.toReversed()) === 1) this.resume();
  }

  resume(): void {
    this.#scheduled ??= setImmediate(() => this.#step());
  }

  stop(): void {
    clearImmediate(this.#scheduled);
    this.#messages = [];
    this.#bytes = 0;
  }

  #step(): void {
    this.#scheduled = undefined;
    const untilBytes = this.#bytes - stepBytesMin;
    for (let parts = this.#messages[0]; parts !== undefined; parts = this.#messages[0]) {
      if (this.#bytes <= untilBytes) {
        this.resume();
        return;
      }
      if (!this.#host.write(this.#nextText(parts))) return;
    }
    this.stop();
    this.#host.onEmpty();
  }

  #nextText(parts: Uint8Array[]): string {
    const { before, after } = this.#host.frame;
    const start = this.isMidMessage ? "" : before;
    const json = this.#json ?? this.#host.newJson();
    const part = parts.pop();
    this.#json = part && json;
    if (part === undefined) {
      this.#messages.shift();
      return start + json.end() + after;
    }
    this.#bytes -= part.length;
    return start + json.next(part);
  }
}
