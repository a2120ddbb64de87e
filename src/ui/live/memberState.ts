// Derives the state of a member from its own samples, or else from those of its peers.
import type { ActivitySample } from "../../protocol/inspect/protocol.ts";
import type { Id, SceneMember } from "../../protocol/inspect/scene.ts";

type MemberState = Omit<SceneMember, "id" | "name">;

interface Reports {
  /** The member's last sample, and whether it is current. */
  readonly own: ActivitySample | undefined;
  readonly isResponsive: boolean;
  /** The current samples of all members. */
  readonly all: readonly ActivitySample[];
}

export function memberState(id: Id, { own, isResponsive, all }: Reports): MemberState {
  const last = { raft: own?.raft, routes: own?.routes };
  if (isResponsive) {
    return {
      ...last,
      health: "up",
      storage: own?.storage,
      lacksLeader: own?.leader === "0",
      isIsolated: own?.agreement?.isIsolated,
    };
  }

  const peers = all.filter(({ routes }) => (routes[id]?.state ?? "down") !== "down");
  const [newest] = peers.toSorted((a, b) => b.raft.term - a.raft.term);
  if (newest === undefined) return { ...last, health: "silent" };

  const { term } = newest.raft;
  const isLeader = peers.some(({ leader, raft }) => leader === id && raft.term === term);
  return { health: "up", raft: undefined, indirect: { leaderInTerm: isLeader ? term : undefined } };
}

/**
 * Chooses the sample whose member list is shown. If the dashboard reaches only members that lag,
 * their older list would look like a removal or an addition.
 */
export function chooseListing(
  shown: ActivitySample | undefined,
  newest: ActivitySample,
): ActivitySample {
  if (shown === undefined || newest.raft.applied >= shown.raft.applied) return newest;

  const isOtherHistory = newest.historyId !== undefined && newest.historyId !== shown.historyId;
  return isOtherHistory ? newest : shown;
}
