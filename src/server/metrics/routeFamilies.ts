// Metrics for the route to each peer, and for the frames on all routes.
import type { MemberId } from "../../base/brand.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import type { MetricsText, Series } from "../../telemetry/metricsText.ts";
import type { CountedLink, FrameCounts } from "./countedLink.ts";

export function writeRoutes(text: MetricsText, link: PeerLink, peers: readonly MemberId[]): void {
  const states: Series[] = [];
  const trips: Series[] = [];
  for (const id of peers) {
    const peer = id.toString(16);
    const route = link.route?.(id);
    for (const state of ["direct", "relayed", "down"]) {
      states.push([{ peer, state }, Number(state === route?.state)]);
    }
    if (route?.roundTripMs !== undefined) trips.push([{ peer }, route.roundTripMs / 1000]);
  }

  const stateHelp = "1 for the current state of the link to each peer.";
  text.family("quorlet_peer_link_state", "gauge", stateHelp, states);
  const tripHelp = "Latest round-trip time to each peer in another process.";
  text.gauges("quorlet_peer_round_trip_seconds", tripHelp, trips);
}

export function writeFrames(text: MetricsText, { sentFrames, receivedFrames }: CountedLink): void {
  const byKind = ({ raft, others }: FrameCounts): readonly Series[] =>
    [["raft", raft] as const, ...others].map(([kind, count]) => [{ kind }, count]);
  const scope = "by kind of message, without pings and frames relayed for others.";
  text.counters(
    "quorlet_peer_sent_frames_total",
    `Frames sent to peers, ${scope}`,
    byKind(sentFrames),
  );
  text.counters(
    "quorlet_peer_received_frames_total",
    `Frames received from peers, ${scope}`,
    byKind(receivedFrames),
  );
}
