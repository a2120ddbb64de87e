// Decides what one response says about its member. The client and the gateway send different
// requests, and both use this table.
import {
  errDeadlineExceeded,
  errLeaderChanged,
  errLearnerRejects,
  errNoLeader,
  errNoSpace,
  errTimeout,
  errTimeoutConnectionLost,
  errTimeoutLeaderFail,
  errTooManyRequests,
  errUnhealthy,
  StatusCode,
} from "../../base/errors.ts";
import type { Failure } from "../../protocol/batch/callBatch.ts";
import { cameFromProxy, isFromMember, streamReset } from "./proxyErrors.ts";

/** Nobody leaves a member for "unknown", so that overload moves no client. */
export type Verdict = "serves" | "rejects" | "unknown";

/**
 * - `local`: a member responds from its own state. A proxy need not have a route for it.
 * - `keyRead`: a linearizable read of a key, whose user is checked after the quorum has confirmed it.
 * - `quorumRead`: another linearizable read.
 * - `other`: any other call of etcd's services.
 */
export type RequestKind = "local" | "keyRead" | "quorumRead" | "other";

export interface Response {
  readonly request: RequestKind;
  /** It is undefined if the request has succeeded. */
  readonly failure?: Failure | undefined;
  /** Whether the response says that the member's disk is full. */
  readonly reportsFullDisk?: boolean;
}

export interface Finding {
  readonly verdict: Verdict;
  readonly cause:
    | "success"
    | "proxy"
    | "no leader"
    | "learner"
    | "disk full"
    | "no space"
    | "timeout"
    | "cluster"
    | "unavailable"
    | "denied"
    | "other";
}

interface Row extends Finding {
  /** Default: any. */
  readonly requests?: readonly RequestKind[];
  matches(failure: Failure): boolean;
}

const hasCode =
  (...codes: readonly StatusCode[]) =>
  ({ code }: Failure): boolean =>
    codes.includes(code);

/** Where errors share a code, etcd's clients also tell them apart by these texts of its protocol. */
const isOneOf =
  (...errors: readonly Failure[]) =>
  ({ message }: Failure): boolean =>
    errors.some((error) => error.message === message);

const isUnrouted = (failure: Failure): boolean =>
  cameFromProxy(failure) ? failure.code !== StatusCode.unavailable : isOneOf(streamReset)(failure);
const isDenied = hasCode(
  StatusCode.invalidArgument,
  StatusCode.permissionDenied,
  StatusCode.unauthenticated,
);

/** etcd reports its own expiry of a deadline, and too many requests, with the code UNKNOWN. */
const isOverload = (failure: Failure): boolean =>
  hasCode(
    StatusCode.canceled,
    StatusCode.deadlineExceeded,
    StatusCode.resourceExhausted,
  )(failure) ||
  failure.message.includes(errDeadlineExceeded.message) ||
  failure.message === errTooManyRequests.message;

/** The first matching row applies. etcd's errors with the code UNKNOWN can lack "etcdserver:". */
// biome-ignore format: one row per line
const table: readonly Row[] = [
  { verdict: "unknown", cause: "proxy", requests: ["local"], matches: isUnrouted },
  { verdict: "rejects", cause: "proxy", matches: cameFromProxy },
  { verdict: "rejects", cause: "no leader", matches: isOneOf(errNoLeader) },
  { verdict: "rejects", cause: "learner", matches: isOneOf(errLearnerRejects) },
  { verdict: "unknown", cause: "no space", matches: isOneOf(errNoSpace) },
  { verdict: "unknown", cause: "timeout", matches: isOneOf(errTimeout, errTimeoutConnectionLost) },
  { verdict: "unknown", cause: "cluster", matches: isOneOf(errLeaderChanged, errTimeoutLeaderFail, errUnhealthy) },
  { verdict: "unknown", cause: "cluster", matches: isOverload },
  { verdict: "rejects", cause: "unavailable", matches: hasCode(StatusCode.unavailable) },
  { verdict: "unknown", cause: "proxy", requests: ["local"], matches: (one) => one.code !== StatusCode.unknown && !isFromMember(one) },
  { verdict: "serves", cause: "denied", requests: ["keyRead"], matches: isDenied },
  { verdict: "unknown", cause: "denied", matches: isDenied },
];

export function classify({ request, failure, reportsFullDisk }: Response): Finding {
  if (reportsFullDisk) return { verdict: "rejects", cause: "disk full" };

  if (failure === undefined) {
    const hasQuorum = request !== "local" && request !== "other";
    return { verdict: hasQuorum ? "serves" : "unknown", cause: "success" };
  }

  const row = table.find(
    ({ requests, matches }) => (requests?.includes(request) ?? true) && matches(failure),
  );
  return row ?? { verdict: "unknown", cause: "other" };
}

/** Classifies the failure of an application's call. A proxy may have routes only for etcd's services. */
export const classifyCall = (failure: Failure, path = ""): Finding =>
  classify({ request: path.startsWith("/etcdserverpb.") ? "other" : "local", failure });

/** Whether the call has a better chance at another member, which costs nothing if one is connected. */
export const maySucceedElsewhere = ({ verdict, cause }: Finding): boolean =>
  verdict === "rejects" || cause === "timeout";
