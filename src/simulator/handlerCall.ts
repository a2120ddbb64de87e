// Sends a request through the server's handlers, so that the checkers see the error that a client gets.
import { type EtcdError, errNoLeader, errTooManyRequests } from "../base/errors.ts";
import type { MemberService, ReadCompletion } from "../member/service.ts";
import type { UnaryCall, UnaryMethod } from "../server/api/call.ts";
import { withMethodRules } from "../server/api/methodRules.ts";

export interface HandlerRequest {
  readonly path: string;
  readonly handler: UnaryMethod;
  readonly message: Uint8Array;
  readonly address: string;
  /** Receives undefined for a response. */
  readonly onEnd: (error: EtcdError | undefined) => void;
  readonly onCancel?: (cancel: () => void) => void;
}

export function callHandler(service: MemberService, request: HandlerRequest): void {
  const { path, handler, message, address, onEnd, onCancel = () => {} } = request;
  const call: UnaryCall = {
    address,
    cancelled: false,
    responseBytesMax: Number.POSITIVE_INFINITY,
    metadata: () => undefined,
    mustWait: () => false,
    onCancel,
    respond: () => onEnd(undefined),
    respondInParts: () => onEnd(undefined),
    fail: onEnd,
  };
  const methods = withMethodRules(service, {
    unary: new Map([[path, handler]]),
    stream: new Map(),
  });
  methods.unary.get(path)?.(call, message);
}

/**
 * Rejects a read that follows a write, as a member does whose disk hangs or that has too many reads.
 * Few seeds would reach these states at the right moment.
 */
export const rejectRead = (read: ReadCompletion, variant: number): void =>
  read.onRejected(variant % 2 === 0 ? errNoLeader : errTooManyRequests);
