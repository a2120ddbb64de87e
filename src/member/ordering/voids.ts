// Voids the batches of another member (src/docs/internals/write-order.md). A void is an empty batch
// in that member's name, after which none of its earlier batches can be applied, wherever they
// wait. The member then renews the commands that its callers still wait for.
import { type MemberId, noMember } from "../../base/brand.ts";
import { batchOrigin, commandCountOf } from "../../state/apply/command.ts";
import type { MemberContext } from "../context.ts";
import { sendMessage } from "../peer/messageFrame.ts";
import { createEmptyBatch, isVoidable, voidAfter } from "./stamps.ts";

/** The pings on an idle connection are shorter than this. */
const progressBytesMin = 256;

/** What a leader knows about the frames from one peer. */
interface Arrivals {
  longBytes: number;
  /** The last tick in which a long frame made progress, or else the first one of the term. */
  progressTick: number;
  /** Whether a long frame has made progress since the last complete one. */
  isIncomplete: boolean;
  hasForwarded: boolean;
  /** The last tick in which the peer reported that a long frame was arriving there. */
  receivingTick: number;
  /** The end of the log when the peer became silent; undefined while it is not silent. */
  silentIndex: number | undefined;
  /** Whether the present silence has led to a void. */
  isVoided: boolean;
}

export class Voids {
  readonly #context: MemberContext;
  /** It is empty unless this member leads in `#term`. */
  readonly #peers = new Map<MemberId, Arrivals>();
  #term = 0;

  /** The last leader that this member has followed. It stays while the member knows none. */
  #leader = noMember;
  #leaderLongBytes = 0;
  /** Whether a Raft frame of that leader has arrived since the last tick. */
  #hasLeaderFrame = false;

  constructor(context: MemberContext) {
    this.#context = context;
  }

  /** A leader voids each peer that has been silent for an election timeout. */
  tick(): void {
    const { raft, settings, turns } = this.#context;
    const isLeader = raft.role === "leader";
    if (this.#peers.size > 0 && (!isLeader || raft.term !== this.#term)) this.#peers.clear();
    if (!isLeader) {
      this.#reportReceiving();
      return;
    }

    this.#term = raft.term;
    for (const { id, silentTicks } of raft.peers()) {
      // On a congested link, a long batch arrives while Raft's replies wait behind it.
      const peer = this.#measure(id);
      const activeTick = Math.max(peer.progressTick, peer.receivingTick);
      const quietTicks = Math.min(silentTicks, turns.tickCount - activeTick);

      if (quietTicks < settings.timing.electionTicks) {
        peer.silentIndex = undefined;
        peer.isVoided = false;
      } else if (!peer.isVoided) {
        this.#voidSilent(id, peer);
      }
    }
  }

  onRaftFrame(from: MemberId): void {
    if (from === this.#leader) this.#hasLeaderFrame = true;
  }

  onReceiving(from: MemberId): void {
    const peer = this.#peers.get(from);
    if (peer !== undefined) peer.receivingTick = this.#context.turns.tickCount;
  }

  /**
   * On a congested link, heartbeats wait behind the leader's long frame. A follower then has nothing
   * to reply to, and would seem silent.
   */
  #reportReceiving(): void {
    const { ports, raft } = this.#context;
    const leader = raft.leader === noMember ? this.#leader : raft.leader;
    if (leader === noMember) return;

    const longBytes = ports.link.receivedLongBytes?.(leader) ?? 0;
    const hasProgress = longBytes - this.#leaderLongBytes >= progressBytesMin;
    if (leader === this.#leader && hasProgress && !this.#hasLeaderFrame) {
      sendMessage(ports.link, leader, { kind: "receiving" });
    }

    this.#leader = leader;
    this.#leaderLongBytes = longBytes;
    this.#hasLeaderFrame = false;
  }

  /** The stamp of the void must follow the peer's batches in the log, so they are applied first. */
  #voidSilent(id: MemberId, peer: Arrivals): void {
    const { ports, state } = this.#context;
    peer.silentIndex ??= ports.raftLog.lastIndex();
    if (state.current.applied >= peer.silentIndex) peer.isVoided = this.propose(id);
  }

  /** @returns whether the void is in the log of this member, as leader. */
  propose(member: MemberId): boolean {
    const { raft, state } = this.#context;
    const last = state.current.lastBatchOf(member);
    if (!isVoidable(last) || this.#isUploading(member)) return false;
    return raft.propose([createEmptyBatch({ member, ...voidAfter(last) })]) === "accepted";
  }

  /**
   * Called with the batches that a peer has forwarded.
   * @returns them without the voids that `propose` would refuse here.
   */
  filterForwarded(from: MemberId, datas: readonly Uint8Array[]): readonly Uint8Array[] {
    const peer = this.#peers.get(from);
    if (peer !== undefined) peer.hasForwarded = true;
    if (datas.every((data) => commandCountOf(data) > 0)) return datas;

    return datas.filter((data) => {
      const { member } = batchOrigin(data);
      return member === from || !this.#isUploading(member);
    });
  }

  /** Whether a void would make the member send a long batch again. On a slow link, it would fail. */
  #isUploading(member: MemberId): boolean {
    const { ports, settings, turns } = this.#context;
    const peer = this.#peers.get(member);
    if (peer === undefined || !peer.isIncomplete || !ports.link.connected(member)) return false;
    return turns.tickCount - peer.progressTick < settings.timing.electionTicks;
  }

  #measure(id: MemberId): Arrivals {
    const { ports, turns } = this.#context;
    const longBytes = ports.link.receivedLongBytes?.(id) ?? 0;
    const peer = this.#peers.get(id) ?? {
      longBytes,
      progressTick: turns.tickCount,
      isIncomplete: false,
      hasForwarded: false,
      receivingTick: turns.tickCount,
      silentIndex: undefined,
      isVoided: false,
    };
    this.#peers.set(id, peer);

    const hasProgress = longBytes - peer.longBytes >= progressBytesMin;
    if (hasProgress) peer.progressTick = turns.tickCount;
    peer.isIncomplete = !peer.hasForwarded && (hasProgress || peer.isIncomplete);
    peer.hasForwarded = false;
    peer.longBytes = longBytes;
    return peer;
  }
}
