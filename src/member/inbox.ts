// Passes each frame from a peer to the component that handles its kind.
import type { MemberId } from "../base/brand.ts";
import type { Message } from "../raft/message.ts";
import type { Entry } from "../raft/types.ts";
import type { Components } from "./components.ts";
import { decodeFrame, FrameKind, frameKind } from "./peer/frame.ts";

/** @returns whether the frame requires a turn. */
export function dispatchFrame(components: Components, from: MemberId, bytes: Uint8Array): boolean {
  const { admission, store, membership, maintenance, leases, monitor, counters } = components;
  switch (frameKind(bytes)) {
    case FrameKind.bulk:
      // Creating a store on a hung disk would block the thread.
      if (!admission.stalls.isDiskStalled) store.snapshots.onFrame(from, bytes);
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
    case FrameKind.probe:
      if (!monitor.onFrame(from, bytes)) counters.onBadFrame(from);
      break;
    default:
      return dispatchMessages(components, from, bytes);
  }
  return true;
}

function dispatchMessages(components: Components, from: MemberId, bytes: Uint8Array): boolean {
  const { identity, raft, rounds, admission, counters, rateLimitedLog } = components;
  const frame = decodeFrame({ from, to: identity.id, bytes });
  if (frame.kind === "bad") {
    counters.onBadFrame(from);
    rateLimitedLog.warn(`${from} ${frame.reason}`, "dropped a frame that cannot be decoded", {
      from,
      why: frame.reason,
    });
    return false;
  }
  for (const message of frame.messages) {
    if (message.kind === "forward") {
      if (admission.acceptsEntries(message.datas)) rounds.add(message);
    }
    // Ignore snapshot messages from peers. Only SnapshotTransfers, which holds the chunks, may
    // pass one to raft; otherwise the log would start after a state that the store does not have.
    else if (message.kind === "snapshot") counters.onBadFrame(from);
    else if (message.kind !== "append" || admission.acceptsEntries(message.entries.map(dataOf)))
      raft.step(message);
  }
  // Most replies leave no work: the quorum was already complete, or is still incomplete.
  return !frame.messages.every(isReply) || raft.hasReady();
}

const isReply = ({ kind }: Message): boolean => kind === "appendReply" || kind === "heartbeatReply";
const dataOf = ({ data }: Entry): Uint8Array => data;
