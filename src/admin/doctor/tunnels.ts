// Findings about tunnels.

import { httpStatusText, otherMemberText } from "../../net/errorText.ts";
import { tunnelErrorText } from "../../net/tunnelUrl.ts";
import type { Problem } from "./comparison.ts";
import type { Skipped } from "./inquiry.ts";
import type { MemberState, Members } from "./memberState.ts";
import { see } from "./runbooks.ts";

/**
 * Matches the errors that show a misconfigured tunnel. Any other failure may only mean a rate
 * limit, or that a host cannot reach its own public name.
 */
const wrongResponse = new RegExp(
  `${tunnelErrorText}\\S+ failed: ${httpStatusText("(?!429)")}|${otherMemberText}`,
);

export function* tunnelProblems({ name, tunnel }: MemberState): Generator<Problem> {
  if (tunnel?.error === undefined || !wrongResponse.test(tunnel.error)) return;
  yield {
    problem: `${name} is running, but its tunnel does not lead to it: ${tunnel.error}.`,
    remedy: `Correct the proxy, or repeat the member's init or join with the correct --tunnel. ${see("proxyErrors")}`,
  };
}

export function* uncheckedTunnels(members: Members): Generator<Skipped> {
  for (const { name, tunnel } of members) {
    if (tunnel?.error === undefined || wrongResponse.test(tunnel.error)) continue;
    yield {
      checks: `the tunnel of ${name}, which doctor may reach from another host`,
      reason: tunnel.error,
    };
  }
}
