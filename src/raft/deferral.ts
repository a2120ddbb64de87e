// Quorum-first replication: while rounds follow each other quickly, a leader sends at once only what
// a commit or a peer's clients are waiting for. Deferring a message cannot affect safety, since the
// network could delay it too.
import { type MemberId, noMember } from "../base/brand.ts";
import type { Core, LeaderState } from "./core.ts";
import type { Progress } from "./progress.ts";

/** "entries": the peer learns the commit index only together with new entries. */
export type Due = "everything" | "entries" | "nothing";

export function dueTo(core: Core, leadership: LeaderState, peer: Progress): Due {
  if (!mayDefer(core, leadership) || peer.state !== "replicate" || hasClients(core, peer))
    return "everything";
  return isInQuorum(core, leadership, peer) ? "entries" : "nothing";
}

/** Nothing is deferred for this peer during the next election timeout. */
export function noteClients(core: Core, id: MemberId): void {
  const { leadership } = core;
  const peer = leadership?.peers.get(id);
  if (leadership === undefined || peer === undefined) return;
  if (leadership.isDeferring && !hasClients(core, peer)) leadership.appendsDue = true;
  peer.lastClientTick = core.now;
}

const hasClients = (core: Core, peer: Progress): boolean =>
  core.now - peer.lastClientTick <= core.config.electionTicksMin;

/** A leader defers only if it is itself part of the quorum, and expects to remain so. */
function mayDefer(core: Core, leadership: LeaderState): boolean {
  const { isDeferring, transferee, peersLeaving } = leadership;
  if (!isDeferring || peersLeaving || transferee !== noMember) return false;
  const { voters, outgoing } = core.membership;
  return outgoing.length === 0 && voters.includes(core.id) && !core.durability.isSlow(core.now);
}

/**
 * The quorum consists of the voters with the longest logs. One that stalls is therefore replaced as
 * soon as another has acknowledged the deferred entries.
 */
function isInQuorum(core: Core, { peers }: LeaderState, peer: Progress): boolean {
  const { voters } = core.membership;
  let ahead = 0;
  for (const id of voters) {
    const other = peers.get(id);
    if (other?.state === "replicate" && precedes(core, other, peer)) ahead++;
  }
  return ahead < voters.length >> 1 && voters.includes(peer.id);
}

function precedes(core: Core, a: Progress, b: Progress): boolean {
  if (a.match !== b.match) return a.match > b.match;
  return hasClients(core, a) || a.id < b.id;
}
