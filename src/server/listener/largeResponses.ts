// The long responses and stream messages of one client, sent in parts. Calls take turns; the
// messages of one stream keep their order.

import type { StreamedParts } from "../../api/call.ts";
import { emptyBytes, totalBytes } from "../../base/bytes.ts";
import type { EtcdError } from "../../base/errors.ts";

/**
 * The kind of the last record. It completes a response, a stream's message or the stream itself,
 * except for "part", after which more follows.
 */
type LastKind = "response" | "message" | "end" | "part";

interface LargeResponse {
  /** Unsent parts, in reverse order. */
  readonly parts: Uint8Array[];
  readonly kind: LastKind;
}

export interface ResponsePart {
  readonly id: number;
  readonly bytes: Uint8Array;
  readonly kind: LastKind;
}

export interface LaterHooks {
  /** Called when `next` has another part. */
  onPart(): void;
  /** Called when `next` has returned the last part that was added for this call. */
  onSent(id: number): void;
  onFailed(id: number, error: EtcdError): void;
}

export class LargeResponses {
  /** The unsent responses, by call. The first call sends next. */
  readonly #waiting = new Map<number, LargeResponse[]>();
  /** The ends of responses that are read as the client receives them. */
  readonly #later = new Map<number, StreamedParts>();
  readonly #hooks: LaterHooks;
  #bytes = 0;

  constructor(hooks: LaterHooks) {
    this.#hooks = hooks;
  }

  /** The memory of what was not sent yet. */
  get bytes(): number {
    return this.#bytes;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0 && this.#later.size === 0;
  }

  /** Whether `next` would return a part. */
  get hasPart(): boolean {
    return this.#waiting.size > 0;
  }

  has(id: number): boolean {
    return this.#waiting.has(id) || this.#later.has(id);
  }

  add(id: number, kind: LastKind, parts: readonly Uint8Array[]): void {
    this.#bytes += totalBytes(parts);
    const responses = this.#waiting.get(id) ?? [];
    responses.push({ parts: parts.toReversed(), kind });
    this.#waiting.set(id, responses);
  }

  /** Adds a response that ends with `later`. */
  addWithLater(id: number, parts: readonly Uint8Array[], later: StreamedParts): void {
    this.#later.set(id, later);
    this.#bytes += later.memoryBytes;
    this.add(id, "part", parts);
  }

  dropAll(): void {
    for (const id of [...this.#waiting.keys(), ...this.#later.keys()]) this.drop(id);
  }

  /** Drops what the client no longer needs. */
  drop(id: number): void {
    this.#endLater(id);
    for (const { parts } of this.#waiting.get(id) ?? []) this.#bytes -= totalBytes(parts);
    this.#waiting.delete(id);
  }

  next(): ResponsePart | undefined {
    const [first] = this.#waiting;
    if (first === undefined) return undefined;
    const [id, responses] = first;
    const [response] = responses;
    if (response === undefined) return undefined;

    const bytes = response.parts.pop() ?? emptyBytes;
    const isLast = response.parts.length === 0;
    this.#bytes -= bytes.length;
    if (isLast) responses.shift();

    // Move the call to the end of the queue.
    this.#waiting.delete(id);
    if (responses.length > 0) this.#waiting.set(id, responses);
    else if (this.#later.has(id)) this.#requestLater(id);
    else queueMicrotask(() => this.#hooks.onSent(id));

    return { id, bytes, kind: isLast ? response.kind : "part" };
  }

  #requestLater(id: number): void {
    this.#later.get(id)?.request({
      onPart: (part, isLast) => {
        if (isLast) this.#endLater(id);
        this.add(id, isLast ? "response" : "part", [part]);
        this.#hooks.onPart();
      },
      // The failure may come within `next`, and must follow the part that it returns.
      onFailed: (error) => queueMicrotask(() => this.#hooks.onFailed(id, error)),
    });
  }

  #endLater(id: number): void {
    const later = this.#later.get(id);
    if (later === undefined) return;

    this.#later.delete(id);
    this.#bytes -= later.memoryBytes;
    later.close();
  }
}
