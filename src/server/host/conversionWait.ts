// Keeps a member that was converted from etcd from serving clients until it has caught up with a converted
// majority. Before that, the remaining etcd members may accept writes of which it knows nothing.

import type { Member } from "../../member/member.ts";
import { leaderWaitText, quorumWaitText } from "../../protocol/conversionText.ts";
import { majorityOf } from "../../raft/quorum.ts";
import { isConverted } from "../../state/apply/restoredState.ts";
import type { HostResources } from "./resources.ts";

const checkEveryMs = 20;

/** The first leader's opening entry follows all of etcd's entries. */
export function awaitsConversion({ internals: { applier } }: Member): boolean {
  return isConverted(applier.restored) && applier.historyId === undefined;
}

/** @returns undefined if the member does not wait. */
export function conversionWaitOf(member: Member, host: HostResources): string | undefined {
  if (!awaitsConversion(member)) return undefined;
  const missing = missingQuorumOf(member, host);
  return missing ? `${missing.message}; waiting for ${missing.names}` : leaderWaitText;
}

/**
 * Calls back, within the call or later.
 * @returns a function that ends the wait.
 */
export function whenConverted(member: Member, host: HostResources, done: () => void): () => void {
  let timer: NodeJS.Timeout | undefined;
  let reported = "";
  const check = (): void => {
    if (!awaitsConversion(member)) {
      done();
      return;
    }
    const missing = missingQuorumOf(member, host);
    if (missing !== undefined && missing.names !== reported) {
      host.log.warn(missing.message, { "waiting-for": missing.names });
      reported = missing.names;
    }
    timer = setTimeout(check, checkEveryMs);
  };
  check();
  return () => clearTimeout(timer);
}

function missingQuorumOf(
  { internals }: Member,
  host: HostResources,
): { readonly message: string; readonly names: string } | undefined {
  const voters = internals.directory.list().filter(({ isLearner }) => !isLearner);
  const absent = voters.filter(({ id }) => id !== host.data.id && !host.peers.link.connected(id));
  const quorum = majorityOf(voters.length);
  if (voters.length - absent.length >= quorum) return undefined;
  const names = absent.map(({ id, name }) => name || id.toString(16)).join(", ");
  return { message: quorumWaitText(quorum, voters.length), names };
}
