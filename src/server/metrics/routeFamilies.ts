// Metrics for the route to each peer.
import type { MemberId } from "../../base/brand.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import type { MetricsText } from "./text.ts";

export function writeRoutes(text: MetricsText, link: PeerLink, peers: readonly MemberId[]): void {
  const routes = peers.map((id) => ({
    peer: ["peer", id.toString(16)] as const,
    ...link.route?.(id),
  }));
  const states = "quorlet_peer_link_state";
  text.family(states, "gauge", "1 for the current state of the link to each peer.");
  for (const { peer, state } of routes) {
    for (const each of ["direct", "relayed", "down"]) {
      text.sample(states, [peer, ["state", each]], Number(each === state));
    }
  }
  if (routes.every(({ roundTripMs }) => roundTripMs === undefined)) return;
  const trips = "quorlet_peer_round_trip_seconds";
  text.family(trips, "gauge", "Latest round-trip time to each peer in another process.");
  for (const { peer, roundTripMs } of routes) {
    if (roundTripMs !== undefined) text.sample(trips, [peer], roundTripMs / 1000);
  }
}
