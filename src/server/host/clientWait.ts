// Reports why clients have to wait for a member that lacks the cluster's data
// (member/initialCatchUp.ts), or the keys of `dev --seed`.

import type { Member } from "../../member/member.ts";
import { clientWaitTexts, conversionQuorumText } from "../../protocol/clientWaitText.ts";
import { majorityOf } from "../../raft/quorum.ts";
import type { HostResources } from "./resources.ts";

/** Most starts end their wait within the first interval, and then report nothing. */
const reportEveryMs = 250;

interface Wait {
  readonly message: string;
  /** The names of the voters that are not connected, if the others do not form a quorum. */
  readonly absent?: string;
}

/** @returns undefined if the member does not wait. */
export function describeClientWait(member: Member, host: HostResources): string | undefined {
  const wait = findWait(member, host);
  return wait?.absent ? `${wait.message}; waiting for ${wait.absent}` : wait?.message;
}

/**
 * Logs each change of the reason while the member waits.
 * @param onLasting is called once, before the first message.
 * @returns a function that ends the reports.
 */
export function reportClientWait(
  member: Member,
  host: HostResources,
  onLasting: () => void,
): () => void {
  const { catchUp } = member.internals;
  let reported: Wait | undefined;

  const timer = setInterval(() => {
    const wait = findWait(member, host);
    if (wait === undefined) return stop();
    if (reported === undefined) onLasting();
    if (wait.message === reported?.message && wait.absent === reported.absent) return;

    // Only a conversion requires an action of the operator on the other hosts.
    const level = catchUp.step === "conversion" && wait.absent ? "warn" : "info";
    host.log[level](wait.message, wait.absent ? { "waiting-for": wait.absent } : {});
    reported = wait;
  }, reportEveryMs);

  const stop = (): void => clearInterval(timer);
  return stop;
}

function findWait({ internals }: Member, host: HostResources): Wait | undefined {
  const { step } = internals.catchUp;
  if (step === undefined) return host.awaitsSeed ? { message: clientWaitTexts.seed } : undefined;

  const voters = internals.directory.links().filter(({ isLearner }) => !isLearner);
  const absent = voters.filter(({ id }) => id !== host.data.id && !host.peers.link.connected(id));
  const quorum = majorityOf(voters.length);
  // A member under repair does not vote.
  const presentCount = voters.length - absent.length - (step === "repair" ? 1 : 0);
  if (step === "replay" || presentCount >= quorum) return { message: clientWaitTexts[step] };

  return {
    message:
      step === "conversion" ? conversionQuorumText(quorum, voters.length) : clientWaitTexts[step],
    absent: absent.map(({ id, name }) => name || id.toString(16)).join(", "),
  };
}
