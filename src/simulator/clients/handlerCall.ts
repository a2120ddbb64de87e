// Takes the place of a listener: sends a request through the server's handlers, so that the
// checkers see the response or the error that a client gets.

import {
  noopStreamHandler,
  type StreamCall,
  type StreamedParts,
  type StreamMethod,
  sumResponseBytes,
  type UnaryCall,
  type UnaryMethod,
} from "../../api/call.ts";
import type { Removals } from "../../api/locks/removals.ts";
import { withMethodRules } from "../../api/methodRules.ts";
import { copyBytes, joinBytes, totalBytes } from "../../base/bytes.ts";
import {
  type EtcdError,
  errCannotServe,
  errNoLeader,
  errStopped,
  errTimeout,
  errTooManyRequests,
} from "../../base/errors.ts";
import type { MemberService, ReadCompletion } from "../../member/service.ts";
import type { CapacityWaiter } from "../../protocol/memory/responseQueue.ts";
import { check } from "../checkers/violation.ts";

const name = "call";

/**
 * What a call waits for: memory for its response, or the client, which reads a part or a message.
 */
export type Wait = "memory" | "part" | "drain";

export interface HandlerRequest {
  readonly path: string;
  readonly message: Uint8Array;
  readonly address: string;
  /** Receives an error, or the response. That of a stream consists of all its messages. */
  readonly onEnd: (error: EtcdError | undefined, response: Uint8Array) => void;
  /** @returns true if the call must wait until `resume` is called. By default, it never waits. */
  readonly delays?: (wait: Wait, resume: () => void) => boolean;
}

/** @returns a function that cancels the call. Its handler may still end it afterwards. */
export function callHandler(
  service: MemberService,
  request: HandlerRequest & { readonly handler: UnaryMethod; readonly removals?: Removals },
): () => void {
  const { path, handler, message, removals } = request;
  const call = new SimCall(request);
  const unary = new Map([[path, handler]]);
  const methods = withMethodRules(service, { unary, stream: new Map() });

  lend(message, (lent) => {
    const wrapped = removals?.wrap(methods) ?? methods;
    wrapped.unary.get(path)?.(call, lent);
  });
  return () => call.cancel();
}

/** Works like `callHandler`, for a method that responds to one request with a stream. */
export function callStreamHandler(
  service: MemberService,
  request: HandlerRequest & { readonly handler: StreamMethod },
): () => void {
  const { path, handler, message } = request;
  const call = new SimCall(request);
  const stream = new Map([[path, handler]]);
  const methods = withMethodRules(service, { unary: new Map(), stream });

  call.stream = methods.stream.get(path)?.(call) ?? noopStreamHandler;
  lend(message, (lent) => call.stream.onMessage(lent));
  call.stream.onHalfClose();
  return () => call.cancel();
}

/** Passes a copy that is overwritten afterwards, as a listener reuses the memory of a request. */
export function lend(message: Uint8Array, use: (lent: Uint8Array) => void): void {
  const lent = copyBytes(message);
  use(lent);
  lent.fill(0xff);
}

class SimCall implements UnaryCall, StreamCall {
  readonly address: string;
  readonly responseBytesMax = Number.POSITIVE_INFINITY;
  readonly backlogBytes = 0;
  cancelled = false;
  stream = noopStreamHandler;

  readonly #request: HandlerRequest;
  readonly #received: Uint8Array[] = [];
  #onCancel = (): void => {};
  #hasEnded = false;

  constructor(request: HandlerRequest) {
    this.#request = request;
    this.address = request.address;
  }

  metadata(): undefined {
    return undefined;
  }

  mustWait(_bytes: number, waiter: CapacityWaiter): boolean {
    return this.#delays("memory", () => waiter.onCapacity());
  }

  mustPostpone(bytes: number, sender: CapacityWaiter): boolean {
    return this.mustWait(bytes, sender);
  }

  onCancel(listener: () => void): void {
    this.#onCancel = listener;
  }

  cancel(): void {
    if (this.cancelled || this.#hasEnded) return;
    this.cancelled = true;
    this.#onCancel();
    this.stream.onCancel();
  }

  respond(message: Uint8Array): void {
    this.respondInParts([copyBytes(message)]);
  }

  respondInParts(parts: readonly Uint8Array[], rest?: StreamedParts): void {
    this.#received.push(...parts);
    if (rest === undefined) {
      this.end();
    } else if (this.cancelled) {
      rest.close();
    } else {
      this.#onCancel = () => rest.close();
      this.#readPart(rest, sumResponseBytes(parts, rest));
    }
  }

  write(message: Uint8Array): boolean {
    return this.writeInParts([copyBytes(message)]);
  }

  writeInParts(parts: readonly Uint8Array[]): boolean {
    this.#received.push(...parts);
    return !this.#delays("drain", () => this.stream.onDrain());
  }

  end(): void {
    this.#finish(undefined);
  }

  fail(error: EtcdError): void {
    this.#finish(error);
  }

  #readPart(rest: StreamedParts, announcedBytes: number): void {
    const onPart = (part: Uint8Array, isLast: boolean): void => {
      this.#received.push(part);
      if (isLast) {
        const bytes = totalBytes(this.#received);
        const describe = (): string => `a response has ${bytes} bytes, not ${announcedBytes}`;
        check(bytes === announcedBytes, name, describe);
        this.end();
      } else {
        this.#readPart(rest, announcedBytes);
      }
    };

    const request = (): void => rest.request({ onPart, onFailed: (error) => this.fail(error) });
    if (!this.#delays("part", request)) request();
  }

  #delays(wait: Wait, resume: () => void): boolean {
    const resumeIfOpen = (): void => {
      if (!this.cancelled && !this.#hasEnded) resume();
    };
    return this.#request.delays?.(wait, resumeIfOpen) === true;
  }

  #finish(error: EtcdError | undefined): void {
    const { path, onEnd } = this.#request;
    check(!this.#hasEnded, name, () => `${path} of ${this.address} receives two responses`);
    this.#hasEnded = true;
    onEnd(error, joinBytes(this.#received));
  }
}

/**
 * Rejects a read that follows a write, as a member does whose disk hangs or that has too many
 * reads. Few seeds would reach these states at the right moment.
 */
export const rejectRead = (read: ReadCompletion, variant: number): void =>
  read.onRejected(variant % 2 === 0 ? errNoLeader : errTooManyRequests);

/** Whether the error is one that any read can get from a member under faults or load. */
export const isUnavailable = (error: EtcdError): boolean =>
  [errCannotServe, errNoLeader, errStopped, errTimeout, errTooManyRequests].includes(error);
