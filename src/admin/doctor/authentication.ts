// Finds out whether authentication is off.
import { callMethod } from "../connection/callMethod.ts";
import { Failure } from "../failure.ts";
import type { Inquiry } from "./inquiry.ts";
import type { Members } from "./memberState.ts";

/**
 * Returns no note if the request is rejected: etcd 3.5 allows it only to root while
 * authentication is on, and etcd 3.4 does not support it.
 */
export async function authenticationNotes(
  inquiry: Inquiry,
  members: Members,
): Promise<readonly string[]> {
  // etcd needs a leader for this request.
  const url = members.find(
    ({ status, isLearner }) =>
      status && status.leader !== "0" && !status.agreement?.isIsolated && !isLearner,
  )?.status?.url;
  if (url === undefined) return [];

  const result = await inquiry.at(url, (one) => callMethod(one, "/etcdserverpb.Auth/AuthStatus"));
  if (result instanceof Failure || result.message.flag("enabled")) return [];
  return [
    "Authentication is off, so every client that can connect has full access. To restrict it, create the user root and one for each client, and then run auth enable.",
  ];
}
