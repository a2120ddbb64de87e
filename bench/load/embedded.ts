// Calls from within the process: message ports to the members instead of sockets.

import { errorMessage } from "../../src/base/builtins.ts";
import type { Channel } from "../../src/client/connection/channel.ts";
import type { Caller, MessageStream, OnReply, StreamEvents } from "./caller.ts";
import { type Scope, ScopeCounter } from "./scope.ts";
import { chargeRequest } from "./writeMeter.ts";

export class EmbeddedCaller implements Caller {
  isGone = false;
  readonly #channel: Channel;
  readonly #scope: Scope | undefined;

  constructor(channel: Channel, scope?: Scope) {
    this.#scope = scope;
    this.#channel = channel;
  }

  call(path: string, message: Uint8Array, onReply: OnReply): void {
    const scope = this.#scope;
    const rejection = scope?.meter && chargeRequest(scope.meter, path, message);
    if (rejection !== undefined) {
      setImmediate(onReply, undefined, rejection);
      return;
    }

    const response = this.#channel.unary(path, message);
    if (scope?.meter) {
      // The cleanup waits for the requests in flight.
      Atomics.add(scope.counters, ScopeCounter.inFlight, 1);
      const onEnd = (): number => Atomics.sub(scope.counters, ScopeCounter.inFlight, 1);
      response.then(onEnd, onEnd);
    }

    response.then(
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
