// The messages between members. member/peer/frame.ts encodes them.
import type { LogIndex, MemberId, Term } from "../base/brand.ts";
import type { Entry, SnapshotMeta } from "./types.ts";

interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  /** Sender's term; for a pre-vote the term it would campaign in; 0 for forwarded proposals. */
  readonly term: Term;
}

/** Leader to peer: the entries after (prevIndex, prevTerm). An empty one only carries `commit`. */
export interface AppendMessage extends Envelope {
  readonly kind: "append";
  readonly prevIndex: LogIndex;
  readonly prevTerm: Term;
  readonly commit: LogIndex;
  readonly entries: readonly Entry[];
  /** No commit waits for the peer, which may therefore write and reply later (heldEntries.ts). */
  readonly mayHold?: true;
}

/** Reply to an append, sent only when the entries are durable. */
export interface AppendReplyMessage extends Envelope {
  readonly kind: "appendReply";
  readonly rejected: boolean;
  /** The last index now known to match, or in a rejection the `prevIndex` that did not. */
  readonly index: LogIndex;
  /** In a rejection, where the follower's log may still agree (thesis 5.3, conflict hint). */
  readonly hintIndex: LogIndex;
  readonly hintTerm: Term;
}

/** Leader to peer: asserts leadership. A nonzero `readId` requests a confirmation for reads. */
export interface HeartbeatMessage extends Envelope {
  readonly kind: "heartbeat";
  readonly commit: LogIndex;
  readonly readId: number;
}

export interface HeartbeatReplyMessage extends Envelope {
  readonly kind: "heartbeatReply";
  readonly readId: number;
}

/** Candidate to peer. `pre` polls without raising any term (thesis 9.6). */
export interface VoteMessage extends Envelope {
  readonly kind: "vote";
  readonly pre: boolean;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  /** The leader asked for this election (thesis 3.10), so leases do not block it. */
  readonly transfer: boolean;
}

export interface VoteReplyMessage extends Envelope {
  readonly kind: "voteReply";
  readonly pre: boolean;
  readonly granted: boolean;
}

/** Follower to leader: propose these bytes, one entry each, in order. */
export interface ForwardMessage extends Envelope {
  readonly kind: "forward";
  readonly datas: readonly Uint8Array[];
}

/** Follower to leader: asks which index to apply before a linearizable read. */
export interface ReadIndexMessage extends Envelope {
  readonly kind: "readIndex";
  /** The follower chooses a new ID for each attempt. */
  readonly requestId: number;
}

export interface ReadIndexReplyMessage extends Envelope {
  readonly kind: "readIndexReply";
  readonly requestId: number;
  readonly index: LogIndex;
}

/** Leader to peer: campaign at once (leadership transfer, thesis 3.10). */
export interface TimeoutNowMessage extends Envelope {
  readonly kind: "timeoutNow";
}

/** Leader to peer: the peer needs a snapshot. Its chunks use the bulk connection. */
export interface SnapshotMessage extends Envelope {
  readonly kind: "snapshot";
  readonly meta: SnapshotMeta;
}

export type Message =
  | AppendMessage
  | AppendReplyMessage
  | HeartbeatMessage
  | HeartbeatReplyMessage
  | VoteMessage
  | VoteReplyMessage
  | ForwardMessage
  | ReadIndexMessage
  | ReadIndexReplyMessage
  | TimeoutNowMessage
  | SnapshotMessage;
