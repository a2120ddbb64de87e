// Sends a request through the server's handlers, so that the checkers see the error that a client gets.
import { type EtcdError, errNoLeader, errTooManyRequests } from "../base/errors.ts";
import type { MemberService, ReadCompletion } from "../member/service.ts";
import type { StreamedParts, UnaryCall, UnaryMethod } from "../server/api/call.ts";
import { withMethodRules } from "../server/api/methodRules.ts";
import type { Removals } from "../server/api/removals.ts";

export interface HandlerRequest {
  readonly path: string;
  readonly handler: UnaryMethod;
  readonly message: Uint8Array;
  readonly address: string;
  /** Receives undefined for a response. */
  readonly onEnd: (error: EtcdError | undefined) => void;
  /** Receives the end of a response that the member reads only on request. */
  readonly onRest?: (rest: StreamedParts) => void;
  readonly removals?: Removals;
}

/** @returns a function that cancels the call. */
export function callHandler(service: MemberService, request: HandlerRequest): () => void {
  const { path, handler, message, address, onEnd, removals } = request;
  let isCancelled = false;
  let onCancel = (): void => {};
  const call: UnaryCall = {
    address,
    get cancelled() {
      return isCancelled;
    },
    responseBytesMax: Number.POSITIVE_INFINITY,
    metadata: () => undefined,
    mustWait: () => false,
    onCancel: (listener) => {
      onCancel = listener;
    },
    respond: () => onEnd(undefined),
    respondInParts: (_, rest) => {
      if (rest !== undefined) request.onRest?.(rest);
      onEnd(undefined);
    },
    fail: onEnd,
  };
  const methods = withMethodRules(service, {
    unary: new Map([[path, handler]]),
    stream: new Map(),
  });
  (removals?.wrap(methods) ?? methods).unary.get(path)?.(call, message);
  return () => {
    isCancelled = true;
    onCancel();
  };
}

/**
 * Rejects a read that follows a write, as a member does whose disk hangs or that has too many reads.
 * Few seeds would reach these states at the right moment.
 */
export const rejectRead = (read: ReadCompletion, variant: number): void =>
  read.onRejected(variant % 2 === 0 ? errNoLeader : errTooManyRequests);
