// The long responses and stream messages of one client, sent in parts. Calls take turns; the messages
// of one stream keep their order.
import { emptyBytes, totalBytes } from "../../base/bytes.ts";

/** The record that completes something: a response, a message of a stream, or the stream itself. */
type LastKind = "response" | "message" | "end";

interface LargeResponse {
  /** Unsent parts, in reverse order. */
  readonly parts: Uint8Array[];
  readonly kind: LastKind;
}

export interface ResponsePart {
  readonly id: number;
  readonly bytes: Uint8Array;
  readonly kind: LastKind | "part";
}

export class LargeResponses {
  /** By call; the next one to send is first. */
  readonly #waiting = new Map<number, LargeResponse[]>();
  #bytes = 0;

  /** Bytes that were not sent yet. */
  get bytes(): number {
    return this.#bytes;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  has(id: number): boolean {
    return this.#waiting.has(id);
  }

  add(id: number, kind: LastKind, parts: readonly Uint8Array[]): void {
    this.#bytes += totalBytes(parts);
    const responses = this.#waiting.get(id) ?? [];
    responses.push({ parts: parts.toReversed(), kind });
    this.#waiting.set(id, responses);
  }

  /** Drops what the client no longer needs. */
  drop(id: number): void {
    for (const { parts } of this.#waiting.get(id) ?? []) this.#bytes -= totalBytes(parts);
    this.#waiting.delete(id);
  }

  next(): ResponsePart | undefined {
    const [[id, responses] = [0, []]] = this.#waiting;
    const [response] = responses;
    if (response === undefined) return undefined;
    const bytes = response.parts.pop() ?? emptyBytes;
    const isLast = response.parts.length === 0;
    this.#bytes -= bytes.length;
    if (isLast) responses.shift();
    // Move the call to the end of the queue.
    this.#waiting.delete(id);
    if (responses.length > 0) this.#waiting.set(id, responses);
    return { id, bytes, kind: isLast ? response.kind : "part" };
  }
}
