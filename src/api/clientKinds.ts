// The responses that depend on the client's library, because libraries retry by different rules.
import {
  type EtcdError,
  errLearnerRejects,
  errLearnerRejectsSince36,
  errLoginUnavailable,
  errNoLeader,
  errNoSpace,
  errTooManyRequests,
  StatusCode,
} from "../base/errors.ts";
import type { MemberService } from "../member/service.ts";
import type { CallMetadata } from "./call.ts";

/** Only etcd's Go client sends this header, with a value such as "3.7". */
const goVersionHeader = "client-api-version";

/** Go's client tries another member only if the code is the one that etcd of its version sends. */
export function selectLearnerError(call: CallMetadata): EtcdError {
  const [, major = 0, minor = 0] = /^(\d+)\.(\d+)/.exec(call.metadata(goVersionHeader) ?? "") ?? [];
  const isSince36 = Number(major) > 3 || (Number(major) === 3 && Number(minor) >= 6);
  return isSince36 ? errLearnerRejectsSince36 : errLearnerRejects;
}

/**
 * Whether a login waits although no leader can be elected. That of the typed client or of a command
 * does not, since "no leader" lets them try another member or report the cause. They are the only
 * clients whose calls have no user agent, in every release.
 */
export const loginWaitsForLeader = (call: CallMetadata): boolean =>
  call.metadata("hasleader") !== "true" && call.metadata("user-agent") !== undefined;

/** Whether "no leader" must end the client's stream, instead of letting it resume. */
export function isNoLeaderFinal(call: CallMetadata, member: MemberService): boolean {
  // A watch of a different history cannot resume correctly on another member.
  if (member.isIsolated) return true;
  if (call.metadata("hasleader") !== "true") return false;

  // etcd accepts no client before its first leader, so Go's client expects a restart to end nothing.
  return member.hasHadLeader || call.metadata(goVersionHeader) === undefined;
}

/**
 * Go's client logs in before it opens or resumes a stream. It ends a watch for good if that login
 * fails with any of etcd's own texts, so a temporary failure gets another text.
 */
export function selectLoginError(
  call: CallMetadata,
  member: MemberService,
  error: EtcdError,
): EtcdError {
  if (call.metadata(goVersionHeader) === undefined) return error;
  if (error === errNoLeader && isNoLeaderFinal(call, member)) return error;
  // The client recognizes this text, and repeats the login at another member.
  if (error === errLearnerRejects) return error;

  const isTemporary =
    error.code === StatusCode.unavailable || error === errTooManyRequests || error === errNoSpace;
  return isTemporary ? errLoginUnavailable(error) : error;
}
