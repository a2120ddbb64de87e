// Keeps a member that was converted from etcd from serving clients until it has caught up with a converted
// majority. Before that, the remaining etcd members may accept writes of which it knows nothing.

import type { Member } from "../../member/member.ts";
import { isConverted } from "../../state/apply/restoredState.ts";
import type { HostResources } from "./resources.ts";

const checkEveryMs = 20;

/**
 * Calls back, within the call or later.
 * @returns a function that ends the wait.
 */
export function whenConverted(
  { internals }: Member,
  host: HostResources,
  done: () => void,
): () => void {
  let timer: NodeJS.Timeout | undefined;
  let reported = "";
  const check = (): void => {
    // The first leader's opening entry follows all of etcd's entries.
    const { restored, historyId } = internals.applier;
    if (!isConverted(restored) || historyId !== undefined) {
      done();
      return;
    }
    const voters = internals.directory.list().filter(({ isLearner }) => !isLearner);
    const absent = voters.filter(({ id }) => id !== host.data.id && !host.peers.link.connected(id));
    const names = absent.map(({ id, name }) => name || id.toString(16)).join(", ");
    const quorum = Math.floor(voters.length / 2) + 1;
    if (names !== reported && voters.length - absent.length < quorum) {
      const message = `serving no clients until ${quorum} of the ${voters.length} voters are converted from etcd and running`;
      host.log.warn(message, { "waiting-for": names });
      reported = names;
    }
    timer = setTimeout(check, checkEveryMs);
  };
  check();
  return () => clearTimeout(timer);
}
