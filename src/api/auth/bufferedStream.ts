// Keeps the messages of a stream while a quorum round brings the users and roles up to date.
import type { EtcdError } from "../../base/errors.ts";
import type { StreamCall, StreamHandler, StreamMethod } from "../call.ts";

/** A client usually sends one or two messages before it expects a response. */
export const bufferedMessagesMax = 1_000;
export const bufferedBytesMax = 1 << 20;

export class BufferedStream implements StreamHandler {
  readonly #call: StreamCall;
  readonly #overflowError: EtcdError;
  readonly #messages: Uint8Array[] = [];
  #bytes = 0;
  #isHalfClosed = false;
  #isEnded = false;
  #handler: StreamHandler | undefined;

  /** @param overflowError ends the call if too many messages arrive. */
  constructor(call: StreamCall, overflowError: EtcdError) {
    this.#overflowError = overflowError;
    this.#call = call;
  }

  start(method: StreamMethod): void {
    if (this.#isEnded) return;

    const handler = method(this.#call);
    this.#handler = handler;
    for (const message of this.#messages.splice(0)) handler.onMessage(message);
    if (this.#isHalfClosed) handler.onHalfClose();
  }

  onMessage(message: Uint8Array): void {
    if (this.#isEnded) return;
    if (this.#handler !== undefined) {
      this.#handler.onMessage(message);
      return;
    }

    this.#bytes += message.length;
    if (this.#messages.length < bufferedMessagesMax && this.#bytes <= bufferedBytesMax) {
      this.#messages.push(Buffer.from(message));
    } else {
      this.#reject(this.#overflowError);
    }
  }

  onHalfClose(): void {
    this.#isHalfClosed = true;
    this.#handler?.onHalfClose();
  }

  onDrain(): void {
    this.#handler?.onDrain();
  }

  onCancel(): void {
    this.#isEnded = true;
    this.#handler?.onCancel();
  }

  #reject(error: EtcdError): void {
    this.#isEnded = true;
    this.#call.fail(error);
  }
}
