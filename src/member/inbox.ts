// Passes each frame from a peer to the component that handles its kind.

import type { MemberId } from "../base/brand.ts";
import type { Components } from "./components.ts";
import { indexLimitOf, isBacklogFrame, isIndexFullFrame } from "./leadership/probeFrames.ts";
import { decodeFrame, FrameKind, frameKind } from "./peer/frame.ts";

/** Requests a turn if the frame leaves work. */
export function dispatchFrame(components: Components, from: MemberId, bytes: Uint8Array): void {
  const { ports, admission, store, membership, maintenance, leases, monitor, counters } =
    components;
  const { histories } = components;
  const kind = frameKind(bytes);
  if (kind !== FrameKind.history && !histories.admitFrame(from, bytes)) return;
  switch (kind) {
    case FrameKind.history:
      if (!histories.onFrame(from, bytes, (frame) => dispatchFrame(components, from, frame)))
        counters.onBadFrame(from);
      break;
    case FrameKind.state:
      if (!components.states.onFrame(from, bytes)) counters.onBadFrame(from);
      return;
    case FrameKind.bulk:
      // Creating a store on a hung disk would block the thread.
      if (!admission.stalls.isDiskStalled)
        store.snapshots.onFrame(from, bytes, histories.mayFollow);
      break;
    case FrameKind.membership:
      if (!membership.changes.onFrame(from, bytes)) counters.onBadFrame(from);
      break;
    case FrameKind.hash:
      if (!maintenance.checks.onFrame(from, bytes)) counters.onBadFrame(from);
      break;
    case FrameKind.lease:
      if (!leases.onFrame(from, bytes)) counters.onBadFrame(from);
      break;
    case FrameKind.probe: {
      const indexLimit = indexLimitOf(bytes);
      if (indexLimit !== undefined) maintenance.capacity.onReport(from, indexLimit);
      else if (isIndexFullFrame(bytes)) maintenance.memory.onReport(from);
      else if (isBacklogFrame(bytes)) {
        components.backlog.onFrame(from, bytes);
        // The next report may withdraw the space, if the leader's own clients are quicker.
        components.writes.admit();
      } else if (!monitor.onFrame(from, bytes)) counters.onBadFrame(from);
      break;
    }
    default:
      dispatchMessages(components, from, bytes);
      return;
  }
  ports.requestTurn();
}

function dispatchMessages(components: Components, from: MemberId, bytes: Uint8Array): void {
  const { identity, turns, raft, rounds, admission, counters, rateLimitedLog } = components;
  const frame = decodeFrame({ from, to: identity.id, bytes });
  if (frame.kind === "bad") {
    counters.onBadFrame(from);
    rateLimitedLog.warn(`${from} ${frame.reason}`, "dropped a frame that cannot be decoded", {
      from,
      why: frame.reason,
    });
    return;
  }
  if (!components.histories.admitMessages(frame.messages, bytes)) return;
  let hasOnlyReplies = true;
  for (const message of frame.messages) {
    hasOnlyReplies &&= message.kind === "appendReply" || message.kind === "heartbeatReply";
    if (message.kind === "forward") {
      const datas = admission.acceptedBatches(message.datas, rounds.forwardedBytes);
      if (datas.length > 0) rounds.addForward({ ...message, datas });
    }
    // Ignore snapshot messages from peers. Only SnapshotTransfers, which holds the chunks, may
    // pass one to raft; otherwise the log would start after a state that the store does not have.
    else if (message.kind === "snapshot") counters.onBadFrame(from);
    else if (message.kind !== "append" || admission.acceptsEntries(message.entries))
      raft.step(message);
    if (message.kind === "heartbeat") admission.onHeartbeat();
    else if (message.kind === "voteReply") components.histories.announceLeadership();
  }
  // Most replies leave no work: the quorum was already complete, or is still incomplete.
  if (!hasOnlyReplies || raft.hasReady()) turns.raftOnly.requestTurn();
}
