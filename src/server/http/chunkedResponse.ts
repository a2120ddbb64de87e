// Sends a long response as JSON: one part per turn, as fast as the client reads. The complete text
// never exists in memory, and sent parts are released.
import type { PartReceiver, StreamedParts } from "../../api/call.ts";
import type { Deadline, DeadlineWheel, Expiring } from "../grpc/deadlines.ts";
import { type HttpReply, responseFields } from "./exchange.ts";
import type { JsonParts } from "./jsonWriter.ts";

export interface ChunkedResponseParts {
  readonly reply: HttpReply;
  readonly json: JsonParts;
  readonly message: readonly Uint8Array[];
  /** The parts that follow `message`. */
  readonly later?: StreamedParts | undefined;
  readonly deadlines: DeadlineWheel;
  /** The response is aborted if the client reads nothing for this long. */
  readonly stallMsMax: number;
}

export class ChunkedResponse implements Expiring, PartReceiver {
  readonly #parts: Omit<ChunkedResponseParts, "message" | "later">;
  /** The parts are in reverse order. */
  readonly #unsentParts: Uint8Array[];
  /** The rest of the response, until it has been read. */
  #laterParts: StreamedParts | undefined;
  /** There is a deadline only while sending waits for the client to read. */
  #deadline: Deadline | undefined;
  /** Backlog when the deadline was set. */
  #backlogBytes = 0;

  // An idle connection keeps its last response object, so this must not keep the message.
  constructor({ message, later, ...parts }: ChunkedResponseParts) {
    this.#parts = parts;
    this.#unsentParts = message.toReversed();
    this.#laterParts = later;
  }

  start(): void {
    const { reply } = this.#parts;
    reply.listen({
      onDrain: () => this.#onDrain(),
      onClose: () => this.#stop(),
      onIdleTimeout: () => {},
    });

    reply.begin(200, responseFields);
    this.#sendNextPart();
  }

  onDeadline(): void {
    this.#deadline = undefined;
    // A slow client still gets the whole response.
    if (this.#parts.reply.backlogBytes < this.#backlogBytes) this.#startStallDeadline();
    else this.onFailed();
  }

  onPart(part: Uint8Array, isLast: boolean): void {
    if (isLast) this.#laterParts = undefined;
    this.#unsentParts.push(part);
    this.#sendNextPart();
  }

  onFailed(): void {
    this.#stop();
    this.#parts.reply.abort();
  }

  #stop(): void {
    this.#clearStallDeadline();
    // The memory account no longer counts the parts, and the closed connection may still refer to
    // this object.
    this.#unsentParts.length = 0;
    this.#laterParts?.close();
  }

  #sendNextPart(): void {
    const { reply, json } = this.#parts;
    const part = this.#unsentParts.pop();
    if (reply.isOver) {
      this.#stop();
      return;
    }

    if (part === undefined && this.#laterParts !== undefined) {
      this.#laterParts.request(this);
    } else if (part === undefined) {
      reply.write(json.end());
      reply.end();
    } else if (reply.write(json.next(part))) {
      this.#scheduleNextPart();
    } else if (reply.isOver) {
      this.#stop();
    } else {
      // The client's backlog is full, so sending continues in `#onDrain`.
      this.#startStallDeadline();
    }
  }

  #startStallDeadline(): void {
    const { reply, deadlines, stallMsMax } = this.#parts;
    this.#backlogBytes = reply.backlogBytes;
    this.#deadline = deadlines.add(stallMsMax, this);
  }

  #scheduleNextPart(): void {
    setImmediate(() => this.#sendNextPart());
  }

  #onDrain(): void {
    if (this.#deadline === undefined) return;
    this.#clearStallDeadline();
    this.#scheduleNextPart();
  }

  #clearStallDeadline(): void {
    if (this.#deadline !== undefined) this.#parts.deadlines.remove(this.#deadline);
    this.#deadline = undefined;
  }
}
