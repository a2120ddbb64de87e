// Dispatches the frames of peers by their kind.
import type { MemberId } from "../base/brand.ts";
import type { RateLimitedLog } from "../base/rateLimitedLog.ts";
import type { Message } from "../raft/message.ts";
import type { RaftNode } from "../raft/node.ts";
import type { Entry } from "../raft/types.ts";
import type { MemberCounters } from "./counters.ts";
import type { LeaderMonitor } from "./leadership/leaderMonitor.ts";
import type { Leases } from "./leases/leases.ts";
import type { MembershipManager } from "./membership/membershipManager.ts";
import { decodeFrame, FrameKind, frameKind } from "./peer/frame.ts";
import type { SnapshotTransfers } from "./snapshots/snapshotTransfers.ts";
import type { DataChecks } from "./store/dataChecks.ts";
import type { DiskSpace } from "./store/diskSpace.ts";
import type { Rounds } from "./turn/rounds.ts";

export interface InboxParts {
  readonly self: MemberId;
  readonly raft: RaftNode;
  readonly snapshots: SnapshotTransfers;
  readonly cluster: MembershipManager;
  readonly leases: Leases;
  readonly monitor: LeaderMonitor;
  readonly checks: DataChecks;
  readonly rounds: Rounds;
  readonly tally: MemberCounters;
  readonly oddities: RateLimitedLog;
  readonly room: DiskSpace;
}

export class Inbox {
  readonly #parts: InboxParts;

  constructor(parts: InboxParts) {
    this.#parts = parts;
  }

  /** @returns whether the frame requires a turn. */
  onFrame(from: MemberId, bytes: Uint8Array): boolean {
    const { snapshots, cluster, leases, monitor, checks, tally } = this.#parts;
    switch (frameKind(bytes)) {
      case FrameKind.bulk:
        // Creating a store on a hung disk would block the thread.
        if (!this.#parts.room.isStalled) snapshots.onFrame(from, bytes);
        break;
      case FrameKind.membership:
        if (!cluster.changes.onFrame(from, bytes)) tally.onBadFrame(from);
        break;
      case FrameKind.hash:
        if (!checks.onFrame(from, bytes)) tally.onBadFrame(from);
        break;
      case FrameKind.lease:
        if (!leases.onFrame(from, bytes)) tally.onBadFrame(from);
        break;
      case FrameKind.probe:
        if (!monitor.onFrame(from, bytes)) tally.onBadFrame(from);
        break;
      default:
        return this.#onMessages(from, bytes);
    }
    return true;
  }

  #onMessages(from: MemberId, bytes: Uint8Array): boolean {
    const { self, raft, rounds, room, tally, oddities } = this.#parts;
    const frame = decodeFrame({ from, to: self, bytes });
    if (frame.kind === "bad") {
      tally.onBadFrame(from);
      oddities.warn(`${from} ${frame.why}`, "dropped a frame that cannot be decoded", {
        from,
        why: frame.why,
      });
      return false;
    }
    for (const message of frame.messages) {
      if (message.kind === "forward") {
        if (room.accepts(message.datas)) rounds.add(message);
      }
      // Ignore snapshot messages from peers. Only SnapshotTransfers, which holds the chunks, may
      // pass one to raft; otherwise the log would start after a state that the store does not have.
      else if (message.kind === "snapshot") tally.onBadFrame(from);
      else if (message.kind !== "append" || room.accepts(message.entries.map(dataOf)))
        raft.step(message);
    }
    // Most replies leave no work: the quorum was already complete, or is still incomplete.
    return !frame.messages.every(isReply) || raft.hasReady();
  }
}

const isReply = ({ kind }: Message): boolean => kind === "appendReply" || kind === "heartbeatReply";
const dataOf = ({ data }: Entry): Uint8Array => data;
