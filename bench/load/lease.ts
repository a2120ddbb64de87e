// Leases of the load generator: grants, revocations and keep-alive streams.
import type { LeaseId } from "../../src/base/brand.ts";
import {
  decodeLeaseTtlResponse,
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../../src/protocol/proto/leaseCodec.ts";
import { Malformed } from "../../src/protocol/proto/reader.ts";
import type { Caller, OnReply } from "./caller.ts";
import { callOnce, paths, verificationFailed, writer } from "./requests.ts";
import { reserveLeases, type Scope } from "./scope.ts";

/** For leases that must outlive the run. Cleanup revokes them. */
const longTtlSec = 7 * 86_400;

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

/** Queues one keep-alive. The previous one must be complete. */
export type KeepAlive = (onReply: OnReply) => void;

export function openKeepAlive(caller: Caller, id: LeaseId): KeepAlive {
  const request = Buffer.from(encodeLeaseIdRequest(writer, { id }));
  let waiting: OnReply | undefined;
  let ended: string | undefined;
  const respond: OnReply = (reply, reason) => {
    const onReply = waiting;
    waiting = undefined;
    onReply?.(reply, reason);
  };
  const stream = caller.stream(paths.keepAlive, {
    onMessage: (message) => {
      const response = decodeLeaseTtlResponse(message);
      const isAlive = !(response instanceof Malformed) && response.ttlSec > 0;
      respond(isAlive ? message : undefined, `${verificationFailed}: a lease expired early`);
    },
    onEnd: (reason) => {
      ended = reason || "the keep-alive stream ended";
      respond(undefined, ended);
    },
  });
  return (onReply) => {
    waiting = onReply;
    if (ended === undefined) stream.send(request);
    else setImmediate(respond, undefined, ended);
  };
}
