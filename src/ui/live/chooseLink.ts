// Chooses the member that receives the page's requests.
import type { ActivitySample } from "../../protocol/inspect/protocol.ts";
import type { Id } from "../../protocol/inspect/scene.ts";

export interface LinkState {
  readonly id: Id | undefined;
  readonly isConnected: boolean;
  readonly isResponsive: boolean;
  readonly sample: ActivitySample | undefined;
}

/**
 * Returns the link to the newest leader, or else to any responsive member. If none responds, it
 * chooses among the connected ones. Other links may lead to nothing, or to another cluster.
 */
export function chooseLink<Link extends LinkState>(
  links: readonly Link[],
  avoided: readonly Id[],
): Link | undefined {
  const rankOf = ({ id = "", sample }: Link): number => {
    if (avoided.includes(id) || sample?.raft.role === "learner") return -1;
    return sample?.raft.role === "leader" ? sample.raft.term : 0;
  };

  const connectedLinks = links
    .filter(({ isConnected }) => isConnected)
    .sort((a, b) => rankOf(b) - rankOf(a));
  return connectedLinks.find(({ isResponsive }) => isResponsive) ?? connectedLinks[0];
}
