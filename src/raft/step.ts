// Entry point for messages: drops impossible ones, compares terms, then calls the handlers.
import { type MemberId, noMember } from "../base/brand.ts";
import { termMax } from "./config.ts";
import type { Core, LeaderState } from "./core.ts";
import { noteClients } from "./deferral.ts";
import { holdsLease, onTimeoutNow, onVote, onVoteReply, rejectStaleVote } from "./election.ts";
import { onAppend, onHeartbeat, onSnapshot, requestEntries } from "./follower.ts";
import { onAppendReply, onHeartbeatReply, proposeAsLeader } from "./leader.ts";
import { everyMember, membersMax } from "./membership.ts";
import type {
  ForwardMessage,
  Message,
  ReadIndexMessage,
  ReadIndexReplyMessage,
} from "./message.ts";
import { takePeerRead } from "./readIndex.ts";
import type { SnapshotMeta } from "./types.ts";

export function step(core: Core, message: Message): void {
  if (!isValid(core, message)) return;
  if (message.kind === "forward") onForward(core, message);
  else if (message.kind === "readIndex") onReadIndex(core, message);
  else if (message.term < core.term) onStaleTerm(core, message);
  else if (message.term === core.term || adoptTerm(core, message)) dispatch(core, message);
}

/** Checks that the numbers are valid and the message is for us. The handlers validate the rest. */
function isValid(core: Core, message: Message): boolean {
  const { from, to, term, kind } = message;
  if (to !== core.id || from === core.id || from === noMember) return false;
  if (kind === "forward" || kind === "readIndex") return true;
  return term > 0 && term <= termMax && isValidBody(message);
}

function isValidBody(message: Message): boolean {
  const { term } = message;
  switch (message.kind) {
    case "append":
      return areCounts(term, message.prevIndex, message.prevTerm, message.commit);
    case "appendReply":
      return areCounts(term, message.index, message.hintIndex, message.hintTerm);
    case "heartbeat":
      return areCounts(term, message.commit, message.readId);
    case "heartbeatReply":
      return areCounts(term, message.readId);
    case "vote":
      return areCounts(term, message.lastIndex, message.lastTerm);
    case "readIndexReply":
      return areCounts(term, message.index, message.requestId);
    case "snapshot":
      return areCounts(term) && isValidSnapshot(message.meta) && message.meta.term <= term;
    default:
      return areCounts(term);
  }
}

function isValidSnapshot({ index, term, membership }: SnapshotMeta): boolean {
  const { voters, outgoing, learners } = membership;
  const bounded = voters.length + outgoing.length + learners.length <= 2 * membersMax;
  return areCounts(index, term) && index > 0 && voters.length > 0 && bounded;
}

function areCounts(...values: readonly number[]): boolean {
  for (const value of values) {
    if (!Number.isSafeInteger(value) || value < 0) return false;
  }
  return true;
}

/**
 * Handles a term above ours.
 * @returns false if the message is to be ignored.
 */
function adoptTerm(core: Core, message: Message): boolean {
  switch (message.kind) {
    case "vote":
      if (!message.transfer && holdsLease(core)) {
        if (message.pre) core.deferredPreVote = message;
        return false;
      }
      // A pre-vote changes no member's term.
      if (!message.pre) core.becomeFollower(message.term, noMember);
      return true;
    case "voteReply":
      if (!isMember(core, message.from) || backsLeaseReads(core)) return false;
      // A granted pre-vote repeats the term that the pre-candidate proposed.
      if (!(message.pre && message.granted)) core.becomeFollower(message.term, noMember);
      return true;
    case "append":
    case "heartbeat":
    case "snapshot":
      core.becomeFollower(message.term, message.from);
      return true;
    default:
      // Non-members get no requests, so a reply from one must not depose a leader.
      if (!isMember(core, message.from) || backsLeaseReads(core)) return false;
      core.becomeFollower(message.term, noMember);
      return true;
  }
}

/** In a new term, this follower would forget its leader and could vote before the lease expires. */
const backsLeaseReads = (core: Core): boolean =>
  core.config.readMode === "lease" && core.role === "follower" && holdsLease(core);

const isMember = (core: Core, id: MemberId): boolean => everyMember(core.membership).includes(id);

/** Handles a term below ours: candidates and leaders learn our term, and replies are ignored. */
function onStaleTerm(core: Core, message: Message): void {
  switch (message.kind) {
    case "vote":
      rejectStaleVote(core, message);
      return;
    case "append":
    case "heartbeat":
    case "snapshot":
      requestEntries(core, message.from);
      return;
    default:
      return;
  }
}

function dispatch(core: Core, message: Message): void {
  switch (message.kind) {
    case "append":
      onAppend(core, message);
      return;
    case "heartbeat":
      onHeartbeat(core, message);
      return;
    case "snapshot":
      onSnapshot(core, message);
      return;
    case "vote":
      onVote(core, message);
      return;
    case "voteReply":
      onVoteReply(core, message);
      return;
    case "timeoutNow":
      onTimeoutNow(core, message);
      return;
    case "readIndexReply":
      onReadIndexReply(core, message);
      return;
    default:
      if (core.leadership) dispatchToLeader(core, core.leadership, message);
  }
}

function dispatchToLeader(core: Core, leadership: LeaderState, message: Message): void {
  if (message.kind === "appendReply") onAppendReply(core, leadership, message);
  else if (message.kind === "heartbeatReply") onHeartbeatReply(core, leadership, message);
}

/** A rejection is silent: the proposer's own deadline expires. */
function onForward(core: Core, { from, datas }: ForwardMessage): void {
  noteClients(core, from);
  if (core.leadership?.peers.has(from)) proposeAsLeader(core, core.leadership, datas);
}

function onReadIndex(core: Core, message: ReadIndexMessage): void {
  if (!areCounts(message.requestId) || !core.leadership?.peers.has(message.from)) return;
  noteClients(core, message.from);
  takePeerRead(core, core.leadership, message);
}

function onReadIndexReply(core: Core, { requestId, index }: ReadIndexReplyMessage): void {
  if (core.forwarded.complete(requestId)) core.outbox.readStates.push({ requestId, index });
}
