// Lets the typed client use a connection of the load generator. Its requests then stay within the
// benchmark's scope and its limit of writes.

import { isPersistent } from "../../src/admin/check/loadErrors.ts";
import { copyBytes } from "../../src/base/bytes.ts";
import { EtcdError, errCompacted, errLeaseNotFound, StatusCode } from "../../src/base/errors.ts";
import { asMaybeApplied, callAborted, clientClosed } from "../../src/client/callError.ts";
import type {
  CallOptions,
  Channel,
  ChannelListener,
  ClientStream,
  StreamOptions,
  StreamReader,
} from "../../src/client/connection/channel.ts";
import { within } from "../../src/client/connection/retry.ts";
import { onAbort } from "../../src/client/signals.ts";
import {
  decodeLeaseGrantRequest,
  encodeLeaseGrantRequest,
} from "../../src/protocol/proto/leaseCodec.ts";
import type { Caller } from "./caller.ts";
import { paths, wellFormed, writer } from "./requests.ts";
import { reserveLeases, type Scope } from "./scope.ts";

export class CallerChannel implements Channel {
  closed = false;
  readonly #caller: Caller;
  readonly #scope: Scope;
  readonly #listeners: ChannelListener[] = [];
  /** The functions that end the open calls and streams. */
  readonly #open = new Set<(error: EtcdError) => void>();

  constructor(caller: Caller, scope: Scope) {
    this.#caller = caller;
    this.#scope = scope;
  }

  unary(path: string, message: Uint8Array, options: CallOptions = {}): Promise<Uint8Array> {
    if (this.closed) return Promise.reject(clientClosed());
    if (options.signal?.aborted) return Promise.reject(callAborted(options.signal));

    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
    this.#open.add(reject);
    const request = path === paths.grant ? this.#withLeaseId(message) : message;
    this.#caller.call(path, request, (reply, reason) => {
      this.#open.delete(reject);
      if (reply === undefined) reject(toError(reason));
      else resolve(copyBytes(reply));
    });
    this.#flushSoon();

    return within(promise, options).catch((error: unknown) => {
      throw asMaybeApplied(error);
    });
  }

  stream(path: string, reader: StreamReader, { signal }: StreamOptions = {}): ClientStream {
    const cancel = (): void => {
      if (!this.#open.delete(end)) return;
      stopListening();
      stream.cancel?.();
      this.#flushSoon();
    };
    const end = (error: EtcdError): void => {
      if (!this.#open.has(end)) return;
      cancel();
      queueMicrotask(() => reader.onEnd(error));
    };

    this.#open.add(end);
    const stopListening = onAbort(signal, () => end(callAborted(signal)));
    const stream = this.#caller.stream(path, {
      onMessage: (message) => {
        if (this.#open.has(end)) reader.onMessage(copyBytes(message));
      },
      onEnd: (reason) => end(toError(reason)),
    });
    if (this.closed) end(clientClosed());

    const send = (message: Uint8Array): void => {
      if (this.#open.has(end)) stream.send(message);
      this.#flushSoon();
    };
    // The generator's connections have no flow control for a single stream.
    return { send, cancel, halfClose: () => {}, pause: () => {}, resume: () => {} };
  }

  listen(listener: ChannelListener): void {
    this.#listeners.push(listener);
  }

  /** The connection stays open. */
  close(): void {
    if (this.closed) return;
    this.closed = true;
    for (const listener of this.#listeners) listener.onClose();
    for (const end of this.#open) end(clientClosed(true));
    this.#open.clear();
  }

  /** The cleanup revokes the leases of the scope. */
  #withLeaseId(message: Uint8Array): Uint8Array {
    const { ttlSec } = wellFormed(decodeLeaseGrantRequest(message));
    return encodeLeaseGrantRequest(writer, { ttlSec, id: reserveLeases(this.#scope) });
  }

  #flushSoon(): void {
    process.nextTick(() => this.#caller.flush());
  }
}

/** A caller reports no status codes, but the client decides by them whether to try again. */
function toError(reason: string): EtcdError {
  const known = [errLeaseNotFound, errCompacted].find(({ message }) => reason.includes(message));
  if (known !== undefined) return known;
  if (/unknown (method|service)/.test(reason)) {
    return new EtcdError(StatusCode.unimplemented, reason);
  }

  const code = isPersistent(reason) ? StatusCode.failedPrecondition : StatusCode.unavailable;
  return new EtcdError(code, reason);
}
