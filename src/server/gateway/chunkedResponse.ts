// Sends a long response as JSON: one part per turn, as fast as the client reads. The complete text
// never exists in memory, and sent parts are released.
import type { Deadline, DeadlineWheel, Expiring } from "../grpc/deadlines.ts";
import { type HttpReply, responseFields } from "./exchange.ts";
import type { JsonParts } from "./jsonWriter.ts";

export interface ChunkedResponseParts {
  readonly reply: HttpReply;
  readonly json: JsonParts;
  readonly message: readonly Uint8Array[];
  readonly deadlines: DeadlineWheel;
  /** The response is aborted if the client reads nothing for this long. */
  readonly stallMsMax: number;
}

export class ChunkedResponse implements Expiring {
  readonly #parts: ChunkedResponseParts;
  /** In reverse order. */
  readonly #unsentParts: Uint8Array[];
  /** Set while sending waits for the client to read. */
  #deadline: Deadline | undefined;
  /** Backlog when the deadline was set. */
  #backlogBytes = 0;

  constructor(parts: ChunkedResponseParts) {
    this.#parts = parts;
    this.#unsentParts = parts.message.toReversed();
  }

  start(): void {
    const { reply } = this.#parts;
    reply.listen({
      onDrain: () => this.#onDrain(),
      onClose: () => this.#disarm(),
      onIdleTimeout: () => {},
    });
    reply.begin(200, responseFields);
    this.#step();
  }

  onDeadline(): void {
    this.#deadline = undefined;
    // A slow client still gets the whole response.
    if (this.#parts.reply.backlogBytes < this.#backlogBytes) this.#arm();
    else this.#parts.reply.abort();
  }

  #step(): void {
    const { reply, json } = this.#parts;
    if (reply.isOver) return;
    const part = this.#unsentParts.pop();
    if (part === undefined) {
      reply.write(json.end());
      reply.end();
    } else if (reply.write(json.next(part))) this.#stepLater();
    else if (!reply.isOver) this.#arm();
  }

  #arm(): void {
    const { reply, deadlines, stallMsMax } = this.#parts;
    this.#backlogBytes = reply.backlogBytes;
    this.#deadline = deadlines.add(stallMsMax, this);
  }

  #stepLater(): void {
    setImmediate(() => this.#step());
  }

  #onDrain(): void {
    if (this.#deadline === undefined) return;
    this.#disarm();
    this.#stepLater();
  }

  #disarm(): void {
    if (this.#deadline !== undefined) this.#parts.deadlines.remove(this.#deadline);
    this.#deadline = undefined;
  }
}
