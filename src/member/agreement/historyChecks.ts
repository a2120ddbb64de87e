// Admits the frames of a peer only while its history agrees with this member's, so that a different
// history acts as a network partition (src/docs/internals/consensus.md).
//
// Two members compare their histories on each new connection. A member also compares its history with
// the log of each new leader before it follows. Frames that arrive meanwhile wait for the result.

import type { MemberId } from "../../base/brand.ts";
import { totalBytes } from "../../base/bytes.ts";
import { everyMember } from "../../raft/membership.ts";
import type { AppendMessage, Message } from "../../raft/message.ts";
import type { Membership } from "../../raft/types.ts";
import type { MemberContext } from "../context.ts";
import { lacksComparisons, supportsComparisons } from "../peer/link.ts";
import {
  firstDifference,
  firstEntryWithOtherData,
  hasCommittedEntries,
  isAheadOfLeader,
  summaryOfAppend,
} from "./comparison.ts";
import type { Divergence } from "./divergence.ts";
import { History } from "./history.ts";
import { decodeHistoryFrame, encodeHistoryFrame, type HistoryFrame } from "./historyFrames.ts";

/** Limits of the frames of one peer that wait. The oldest are dropped, and Raft repeats them. */
export const waitingFramesMax = 64;
const waitingBytesMax = 2 << 20;

interface Peer {
  readonly id: MemberId;
  /** Whether the last comparison on this connection has found no difference. */
  agrees: boolean;
  /** The term in which this member may follow the peer; 0 for none. */
  leaderTerm: number;
  /** Identifies the response that is expected. It changes when earlier ones are outdated. */
  request: number;
  requestTick: number;
  waiting: Uint8Array[];
}

export class HistoryChecks {
  readonly #context: MemberContext;
  readonly #divergence: Divergence;
  readonly #isEnforced: boolean;
  readonly #peers = new Map<MemberId, Peer>();
  /** Set while all peers of this membership agree, so that ticks have nothing to do. */
  #agreedMembership: Membership | undefined;
  #announcedTerm = 0;
  #isReleasing = false;

  constructor(context: MemberContext, divergence: Divergence) {
    this.#context = context;
    this.#divergence = divergence;
    this.#isEnforced = context.settings.historyCheck === "enforce";
  }

  /** @returns false if the frame must not be handled now. `onFrame` may deliver it again. */
  admitFrame(from: MemberId, bytes: Uint8Array): boolean {
    const peer = this.#peerOf(from);
    if (peer.agrees) return true;
    if (this.#divergence.differences.has(from)) return !this.#isEnforced;
    return lacksComparisons(this.#context.ports.link, from) || this.#postpone(peer, bytes);
  }

  /** The same for the messages of an admitted frame, which may be those of a new leader. */
  admitMessages(messages: readonly Message[], bytes: Uint8Array): boolean {
    for (const message of messages) {
      if (message.kind !== "append" && message.kind !== "heartbeat") continue;
      const peer = this.#peerOf(message.from);
      if (message.term === peer.leaderTerm) continue;
      if (!lacksComparisons(this.#context.ports.link, peer.id)) return this.#postpone(peer, bytes);
      if (message.kind === "append" && !this.#compareAppend(peer, message))
        return !this.#isEnforced;
    }
    return true;
  }

  /** Whether a snapshot of this leader may replace the state. */
  readonly mayFollow = (leader: MemberId, term: number): boolean =>
    !this.#isEnforced ||
    this.#peerOf(leader).leaderTerm === term ||
    lacksComparisons(this.#context.ports.link, leader);

  /**
   * @param deliver receives the frames that have waited.
   * @returns false for an invalid frame.
   */
  onFrame(from: MemberId, bytes: Uint8Array, deliver: (frame: Uint8Array) => void): boolean {
    const frame = decodeHistoryFrame(bytes);
    if (frame === undefined) return false;
    const peer = this.#peerOf(from);
    const own = this.#history();
    if (frame.request !== 0) {
      const request = frame.response === 0 ? peer.request : 0;
      this.#send(from, own, { request, to: frame });
    }
    const isAnnouncement = frame.request === 0 && frame.response === 0;
    if (frame.response === peer.request) this.#onResponse(peer, own, frame);
    else if (!isAnnouncement || !this.#acceptAnnouncement(peer, own, frame)) return true;
    this.#isReleasing = true;
    for (const waiting of peer.waiting.splice(0)) deliver(waiting);
    this.#isReleasing = false;
    return true;
  }

  /** Either member may have been restored since the last connection. */
  onConnected(id: MemberId): void {
    // A peer of an earlier release is compared again at its next append.
    if (lacksComparisons(this.#context.ports.link, id)) this.#divergence.set(id, undefined);
    const peer = this.#peerOf(id);
    peer.agrees = false;
    peer.leaderTerm = 0;
    this.#agreedMembership = undefined;
    this.#renewRequest(peer);
    this.#request(peer);
  }

  /** Frames of that connection must not be admitted after a comparison on the next one. */
  onDisconnected(id: MemberId): void {
    this.#peers.get(id)?.waiting.splice(0);
  }

  /** Call it when this member may have won an election, before its first appends are sent. */
  announceLeadership(): void {
    const { raft } = this.#context;
    if (raft.role !== "leader" || raft.term === this.#announcedTerm) return;
    this.#announcedTerm = raft.term;
    const own = this.#history();
    for (const { id, agrees } of this.#peers.values())
      if (agrees) this.#send(id, own, { request: 0 });
  }

  /**
   * Repeats the comparisons that were lost. While a history differs it repeats all, because the other
   * peers may follow either history.
   * @returns whether one differs.
   */
  tick(): boolean {
    const { identity, settings, ports, raft, state } = this.#context;
    const { differences } = this.#divergence;
    if (differences.size === 0 && this.#agreedMembership === raft.latestMembership) return false;
    const members = everyMember(raft.latestMembership);
    for (const id of new Set([...members, ...this.#peers.keys(), ...differences.keys()])) {
      if (id === identity.id) continue;
      const isUnknown = !members.includes(id) && !ports.link.connected(id);
      if (isUnknown || (differences.has(id) && state.current.members.isRemoved(id))) {
        this.#peers.delete(id);
        this.#divergence.set(id, undefined);
      } else if (!this.#peerOf(id).agrees || differences.size > 0)
        this.#request(this.#peerOf(id), settings.timing.electionTicks);
    }
    const isAgreed = [...this.#peers.values()].every(
      ({ id, agrees }) => agrees && members.includes(id),
    );
    this.#agreedMembership = isAgreed ? raft.latestMembership : undefined;
    if (differences.size > 0) this.#divergence.update();
    return differences.size > 0;
  }

  #onResponse(peer: Peer, own: History, frame: HistoryFrame): void {
    const { raft, state } = this.#context;
    const lostIndex = frame.lostIndex || this.#lostIndex(own, frame) || undefined;
    const index = firstDifference(own, frame) ?? lostIndex;
    this.#renewRequest(peer);
    if (index === undefined) {
      peer.agrees = true;
      this.#divergence.set(peer.id, undefined);
      // Raft deposes the leader of an earlier term, so its log may end before the committed entries.
      const last = frame.leaderTerm < raft.term ? Number.POSITIVE_INFINITY : frame.last;
      if (frame.leaderTerm > 0 && hasCommittedEntries(own, { ...frame, last }))
        this.#follow(peer, frame.leaderTerm);
      return;
    }
    // Without this checksum, the difference would be forgotten when the log is compacted.
    const entry = firstEntryWithOtherData(own, frame);
    if (entry !== undefined && entry.index <= state.current.applied)
      state.current.terms.keepChecksum(entry);
    this.#onDifference(peer, index, frame.leaderTerm > 0);
  }

  /** An announcement may be outdated, and was not selected for this member, so it decides only clear cases. */
  #acceptAnnouncement(peer: Peer, own: History, frame: HistoryFrame): boolean {
    const common = own.lastCommonIndex(frame);
    const isClear =
      peer.agrees &&
      frame.leaderTerm > (own.spans.at(-1)?.term ?? 0) &&
      (own.last === 0 || frame.checksums.some(({ index }) => index === common)) &&
      firstDifference(own, frame) === undefined &&
      hasCommittedEntries(own, frame);
    if (isClear) this.#follow(peer, frame.leaderTerm);
    return isClear;
  }

  #compareAppend(peer: Peer, append: AppendMessage): boolean {
    const [own, summary] = [this.#history(), summaryOfAppend(append)];
    const index = firstDifference(own, summary);
    if (index !== undefined) this.#onDifference(peer, index, true);
    if (index !== undefined || !hasCommittedEntries(own, summary)) return false;
    // An append that begins after the end of this log has shown nothing.
    if (own.lastCommonIndex(summary) >= append.prevIndex) this.#follow(peer, append.term);
    return true;
  }

  #onDifference(peer: Peer, index: number, isLeader: boolean): void {
    const isNew = !this.#divergence.differences.has(peer.id);
    peer.agrees = false;
    peer.leaderTerm = 0;
    peer.requestTick = this.#context.turns.tickCount;
    this.#divergence.set(peer.id, { index, isLeader });
    if (isNew) for (const other of this.#peers.values()) this.#request(other);
  }

  /** The entries of this leader will outdate the comparisons with other leaders. */
  #follow(leader: Peer, term: number): void {
    if (term >= this.#context.raft.term)
      for (const peer of this.#peers.values()) peer.leaderTerm = 0;
    leader.leaderTerm = term;
  }

  /** @returns whether the frame is admitted nevertheless. */
  #postpone(peer: Peer, frame: Uint8Array): boolean {
    if (this.#isReleasing) return false;
    if (!this.#divergence.differences.has(peer.id)) this.#request(peer);
    if (!this.#isEnforced) return true;
    const { waiting } = peer;
    while (waiting.length >= waitingFramesMax || totalBytes(waiting) > waitingBytesMax)
      waiting.shift();
    waiting.push(frame);
    return false;
  }

  /** Starts a comparison, unless one has started within so many ticks. */
  #request(peer: Peer, intervalTicks = 1): void {
    const { ports, turns } = this.#context;
    if (turns.tickCount - peer.requestTick < intervalTicks) return;
    if (!ports.link.connected(peer.id) || !supportsComparisons(ports.link, peer.id)) return;
    peer.requestTick = turns.tickCount;
    this.#send(peer.id, this.#history(), { request: peer.request });
  }

  /** @param to the frame to which this one responds. */
  #send(id: MemberId, own: History, { request, to }: { request: number; to?: HistoryFrame }): void {
    const { ports, raft } = this.#context;
    const frame = encodeHistoryFrame({
      ...own.summaryFor(to),
      request,
      response: to?.request ?? 0,
      leaderTerm: raft.role === "leader" ? raft.term : 0,
      lostIndex: to ? this.#lostIndex(own, to) : 0,
    });
    ports.link.send(id, frame);
  }

  /** See `HistoryFrame.lostIndex`. */
  #lostIndex({ last }: History, peer: HistoryFrame): number {
    const { role, term } = this.#context.raft;
    return role === "leader" && isAheadOfLeader(peer, { term, last }) ? last + 1 : 0;
  }

  #history(): History {
    return new History(this.#context.raft.log, this.#context.state.current);
  }

  #renewRequest(peer: Peer): void {
    peer.request = 1 + this.#context.ports.random.integer(2 ** 31);
    peer.requestTick = Number.NEGATIVE_INFINITY;
  }

  #peerOf(id: MemberId): Peer {
    let peer = this.#peers.get(id);
    if (peer === undefined) {
      peer = { id, agrees: false, leaderTerm: 0, request: 0, requestTick: 0, waiting: [] };
      this.#renewRequest(peer);
      this.#peers.set(id, peer);
    }
    return peer;
  }
}
