// Leases of the load generator: grants, revocations and keep-alive streams.
import type { LeaseId } from "../../src/base/brand.ts";
import {
  decodeLeaseTtlResponse,
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../../src/protocol/proto/leaseCodec.ts";
import { Malformed } from "../../src/protocol/proto/reader.ts";
import { type Caller, gracefulCloseReason, type MessageStream, type OnReply } from "./caller.ts";
import { callOnce, paths, verificationFailed, writer } from "./requests.ts";
import { reserveLeases, type Scope } from "./scope.ts";

/** The TTL of leases that must outlive the run. Cleanup revokes them. */
const longTtlSec = 7 * 86_400;
/** A keep-alive fails if this many connections in a row close before its response. */
const repeatsMax = 100;

export async function grantLease(
  caller: Caller,
  scope: Scope,
  ttlSec = longTtlSec,
): Promise<LeaseId> {
  const id = reserveLeases(scope);
  await callOnce(caller, paths.grant, encodeLeaseGrantRequest(writer, { id, ttlSec }));
  return id;
}

export async function revokeLease(caller: Caller, id: LeaseId): Promise<void> {
  await callOnce(caller, paths.revoke, encodeLeaseIdRequest(writer, { id }));
}

export async function revokeIfPresent(caller: Caller, id: LeaseId): Promise<void> {
  await revokeLease(caller, id).catch((error: Error) => {
    if (!error.message.includes("lease not found")) throw error;
  });
}

/** Queues one keep-alive. The previous one must be complete. */
export type KeepAlive = (onReply: OnReply) => void;

export function openKeepAlive(caller: Caller, id: LeaseId): KeepAlive {
  const request = Buffer.from(encodeLeaseIdRequest(writer, { id }));
  let waiting: OnReply | undefined;
  let stream: MessageStream | undefined;
  let repeats = 0;

  const respond: OnReply = (reply, reason) => {
    const onReply = waiting;
    waiting = undefined;
    repeats = 0;
    onReply?.(reply, reason);
  };

  const open = (): MessageStream =>
    caller.stream(paths.keepAlive, {
      onMessage: (message) => {
        const response = decodeLeaseTtlResponse(message);
        const isAlive = !(response instanceof Malformed) && response.ttlSec > 0;
        respond(isAlive ? message : undefined, `${verificationFailed}: a lease expired early`);
      },
      onEnd: (reason) => {
        stream = undefined;

        // A renewal is idempotent, so it can move to the next connection.
        const canRepeat = waiting && reason === gracefulCloseReason && !caller.isGone;
        if (canRepeat) repeats++;
        if (canRepeat && repeats < repeatsMax) {
          stream = open();
          stream.send(request);
        } else {
          respond(undefined, reason || "the keep-alive stream ended");
        }
      },
    });

  stream = open();
  return (onReply) => {
    waiting = onReply;
    stream ??= open();
    stream.send(request);
  };
}
