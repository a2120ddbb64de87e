// Calls from within the process: message ports to the members instead of sockets.

import { errorMessage } from "../../src/base/builtins.ts";
import type { Channel } from "../../src/client/connection/channel.ts";
import type { Caller, MessageStream, OnReply, StreamEvents } from "./caller.ts";

export class EmbeddedCaller implements Caller {
  isGone = false;
  readonly #channel: Channel;

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  call(path: string, message: Uint8Array, onReply: OnReply): void {
    this.#channel.unary(path, message).then(
      (reply) => onReply(reply, ""),
      (error: unknown) => onReply(undefined, errorMessage(error)),
    );
  }

  stream(path: string, events: StreamEvents): MessageStream {
    return this.#channel.stream(path, {
      onMessage: (message) => events.onMessage(message),
      onEnd: (error) => events.onEnd(error?.message ?? ""),
    });
  }

  /** The channel batches requests automatically. */
  flush(): void {}

  close(): void {
    this.isGone = true;
    this.#channel.close();
  }
}
