// Transfers snapshots of the state between members. A leader sends them to peers that need entries
// which its log no longer has. A follower builds a new store from the snapshot, after which raft's
// log then starts. See src/docs/internals/consensus.md.
//
// After a crash, the base of the log shows which store is valid (`incomingOutcome`). Pending
// requests whose batches the snapshot covers time out, because their results are unknown.
//
// The steps of a transfer, in order:
// - A peer cannot catch up from the log, or is new (store/logCompaction.ts), so the store is pinned.
// - snapshotSender.ts sends the rows in chunks, and resumes after a lost connection.
// - snapshotReceiver.ts writes them to a second store, indexes them, and makes that store durable.
// - raft/follower.ts restarts the log after the snapshot, unless the commit index has reached it.
// - turn/pump.ts applies nothing until the new store has been renamed into place.
// - appliedState.ts replaces the state machine, and watches resume from their next revision.

import { type MemberId, noMember } from "../../base/brand.ts";
import { isError } from "../../base/builtins.ts";
import { nextEvent, type Task } from "../../base/task.ts";
import type { ArrivingState } from "../../state/apply/arrivingState.ts";
import { isOutOfSpace } from "../../storage/engine.ts";
import type { MemberContext } from "../context.ts";
import { sendMessage } from "../peer/messageFrame.ts";
import type { PeerMessage } from "../peer/messages.ts";
import type { Job } from "../scheduler.ts";
import { beginIncoming } from "../store/defragment.ts";
import type { Operation } from "../store/operations.ts";
import type { StoreLocks } from "../store/storeLocks.ts";
import { ReadAheadPin } from "./readAheadPin.ts";
import { SnapshotCounters } from "./snapshotCounters.ts";
import { SnapshotReceiver } from "./snapshotReceiver.ts";
import { SnapshotSender } from "./snapshotSender.ts";
import { takeSnapshot } from "./stateSnapshot.ts";

/** At most this many peers are sent snapshots at once. Others wait until Raft asks again. */
const snapshotTransfersMax = 2;

/** Transfer numbers per start of a member. They repeat after `incarnationsMax` starts. */
const idsPerIncarnation = 2 ** 32;
const incarnationsMax = 2 ** 20;
/** While calls are waiting, a transfer with this many frames in transit requests no turn. */
const framesUnderLoadMax = 4;

interface SnapshotTransfersParts {
  readonly locks: StoreLocks;
  /** Whether requests are waiting. Their turns then also serve the transfers. */
  readonly isBusy: () => boolean;
  /**
   * Frees the directory of the new store for a snapshot.
   * @returns false if that is not possible now.
   */
  readonly freeDirectory: () => boolean;
}

type Offer = PeerMessage<"snapshotOffer">;
type DataMessage = PeerMessage<"snapshotChunk" | "snapshotEnd" | "snapshotAbort">;
type ResponseMessage = PeerMessage<"snapshotAck" | "snapshotRejection">;

interface Transfer {
  readonly from: MemberId;
  readonly transfer: number;
}

export class SnapshotTransfers {
  readonly #context: MemberContext;
  readonly #parts: SnapshotTransfersParts;
  readonly #job: Job;
  readonly #senders = new Map<MemberId, SnapshotSender>();
  /** Peers for which raft requested a snapshot in this turn. */
  readonly #peersNeedingSnapshot = new Set<MemberId>();
  #receiver: SnapshotReceiver | undefined;
  /** The last successful transfer, for a leader that did not receive the final response. */
  #lastCompletedTransfer: Transfer | undefined;
  #lastTransfer: number;
  /** The index of the last snapshot for which the disk had no space. */
  #unstoredIndex = 0;

  constructor(context: MemberContext, parts: SnapshotTransfersParts) {
    this.#context = context;
    this.#parts = parts;
    this.#job = context.scheduler.job(() => this.#run());
    this.#lastTransfer = (context.identity.incarnation % incarnationsMax) * idsPerIncarnation;
  }

  /** Peers to which snapshots are being sent. Each transfer reads a state of its own. */
  get sendingTo(): readonly MemberId[] {
    return [...this.#senders.keys()];
  }

  get operations(): readonly Operation[] {
    return [...this.#senders.values()].map(({ operation }) => operation);
  }

  /** Whether the chunks of a snapshot are reaching some peer. */
  get isDelivering(): boolean {
    return [...this.#senders.values()].some((sender) => sender.isDelivering);
  }

  /** Whether a transfer still reads the store, so that replacing it would end the transfer. */
  get isReadingStore(): boolean {
    for (const sender of this.#senders.values()) {
      if (sender.isReading) return true;
    }
    return false;
  }

  /** Whether this member stays behind, because a snapshot does not fit beside its store. */
  get lacksSpace(): boolean {
    return this.#context.state.current.applied < this.#unstoredIndex;
  }

  /** The sender of the incoming snapshot, from its offer until it is installed or cancelled. */
  get receivingFrom(): MemberId | undefined {
    return this.#receiver?.from;
  }

  /**
   * The lowest index of the snapshots being sent. The log must keep the entries after it, with
   * which those peers continue.
   */
  get oldestIndex(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const { meta } of this.#senders.values()) oldest = Math.min(oldest, meta.index);
    return oldest;
  }

  /** Called by raft if a peer needs entries that the log no longer has. */
  want(peer: MemberId): void {
    this.#peersNeedingSnapshot.add(peer);
    this.#job.start();
  }

  /**
   * @param mayFollow whether the history of a leader has been compared. Until then, it repeats its
   *   offer.
   */
  onMessage(
    from: MemberId,
    message: Offer | DataMessage | ResponseMessage,
    mayFollow: (leader: MemberId, term: number) => boolean,
  ): void {
    if (message.kind === "snapshotOffer") {
      if (message.leaderTerm < this.#context.raft.term || mayFollow(from, message.leaderTerm)) {
        this.#onOffer(from, message);
      }
    } else if (message.kind === "snapshotAck" || message.kind === "snapshotRejection") {
      this.#onResponse(from, message);
    } else {
      this.#onData(from, message);
    }
  }

  *#run(): Task {
    while (this.#hasWork) {
      const hasMore = this.#step();
      yield hasMore ? undefined : nextEvent;
    }
  }

  get #hasWork(): boolean {
    const isSending = this.#peersNeedingSnapshot.size > 0 || this.#senders.size > 0;
    return isSending || this.#receiver !== undefined;
  }

  /** Advances every transfer. @returns whether there is more to do now. */
  #step(): boolean {
    const { scheduler } = this.#context;
    const { locks, isBusy } = this.#parts;
    if (locks.canPin()) this.#startWanted();

    let hasMoreWork = false;
    for (const sender of this.#senders.values()) {
      if (!this.#isLeaderFor(sender)) {
        this.#abort(sender);
      } else if (sender.turn(scheduler.hasTime)) {
        hasMoreWork ||= !isBusy() || sender.framesInFlight < framesUnderLoadMax;
      }
      if (sender.end !== undefined && this.#endSending(sender)) hasMoreWork = true;
    }

    const hasReceived = this.#turnReceiver();
    return hasReceived || hasMoreWork;
  }

  /** @returns whether a transfer is in progress. */
  tick(): boolean {
    for (const sender of this.#senders.values()) sender.tick();
    this.#receiver?.tick();
    return this.#senders.size > 0 || this.#receiver !== undefined;
  }

  /**
   * Replaces the store after raft has durably started its log at the snapshot.
   *
   * @param done called when `backend.engine` is the new store. An error must stop the member.
   */
  commit(done: (error: Error | undefined, state: ArrivingState) => void): void {
    const receiver = this.#receiver;
    if (receiver === undefined) return;

    for (const sender of this.#senders.values()) this.#abort(sender);
    receiver.commit((error) => {
      if (error === undefined) this.#endReceiving(receiver);
      done(error, receiver.state);
    });
  }

  stop(): void {
    for (const sender of this.#senders.values()) this.#abort(sender);
  }

  #startWanted(): void {
    const { raft, state, identity, ports } = this.#context;
    const { backend, link, log, clock } = ports;
    const self = identity.id;

    for (const peer of this.#peersNeedingSnapshot) {
      this.#peersNeedingSnapshot.delete(peer);
      if (raft.role !== "leader" || this.#senders.has(peer)) continue;

      const snapshot =
        this.#senders.size < snapshotTransfersMax ? takeSnapshot(backend.engine, raft) : undefined;
      if (snapshot === undefined) {
        raft.reportSnapshot(peer, false);
        continue;
      }

      this.#lastTransfer++;
      const sender = new SnapshotSender({
        peer,
        transfer: this.#lastTransfer,
        snapshot: { ...snapshot, rows: new ReadAheadPin(snapshot.rows, state.current.store.rows) },
        leaderTerm: raft.term,
        startMs: clock.nowMs(),
        sendBulk: (frame) => link.sendBulk(peer, frame),
        connection: () => link.bulkConnection?.(peer),
      });
      this.#senders.set(peer, sender);
      log.info("sending a snapshot", { self, peer, index: snapshot.meta.index });
    }
  }

  #isLeaderFor({ peer, leaderTerm }: SnapshotSender): boolean {
    const { raft } = this.#context;
    return raft.role === "leader" && raft.term === leaderTerm && raft.hasPeer(peer);
  }

  #abort(sender: SnapshotSender): void {
    this.#close(sender);
    this.#send(sender.peer, { kind: "snapshotAbort", transfer: sender.transfer });
  }

  /** @returns the seconds since the start of the transfer. */
  #close(sender: SnapshotSender): number {
    sender.close();
    this.#senders.delete(sender.peer);
    const seconds = (this.#context.ports.clock.nowMs() - sender.startMs) / 1000;
    this.#context.counters.snapshots.pinSec.observe(seconds);
    return seconds;
  }

  /** @returns true if raft has something to do. */
  #endSending(sender: SnapshotSender): boolean {
    const { peer, transfer, end, meta } = sender;
    if (end === undefined || !this.#senders.has(peer)) return false;

    const seconds = this.#close(sender);
    this.#context.raft.reportSnapshot(peer, end.kind === "done", sender.sentBytes);
    const counters = this.#context.counters.snapshots;
    SnapshotCounters.add(end.kind === "done" ? counters.sent : counters.sendFailures, peer);

    if (end.kind === "done") {
      SnapshotCounters.observe(counters.sendSec, peer, seconds);
      this.#context.ports.log.info("sent a snapshot", {
        peer,
        index: meta.index,
        bytes: sender.sentBytes,
      });
      return true;
    }

    const key = `snapshot to ${peer} ${end.reason}`;
    const fields = { peer, index: meta.index, why: end.reason };
    this.#context.rateLimitedLog.warn(key, "failed to send a snapshot", fields);
    this.#send(peer, { kind: "snapshotAbort", transfer });
    return true;
  }

  #onResponse(from: MemberId, message: ResponseMessage): void {
    const sender = this.#senders.get(from);
    if (sender === undefined || sender.transfer !== message.transfer) return;
    if (message.kind === "snapshotAck") sender.onAck(message);
    else sender.onReject(message);
  }

  #onOffer(from: MemberId, offer: Offer): void {
    const { transfer } = offer;
    const { raft } = this.#context;
    if (this.#isReceiving(from, transfer)) {
      this.#receiver?.onRepeat();
    } else if (raft.status().commit >= offer.meta.index) {
      this.#acknowledgeDone(from, transfer);
    } else if (!this.#mayLead(from, offer)) {
      this.#send(from, { kind: "snapshotRejection", transfer, reason: "stale" });
    } else if (this.#receiver?.step === "taken" || !this.#parts.freeDirectory()) {
      this.#send(from, { kind: "snapshotRejection", transfer, reason: "busy" });
    } else {
      this.#begin(from, offer);
    }
  }

  #mayLead(from: MemberId, { leaderTerm }: Offer): boolean {
    const { raft } = this.#context;
    if (leaderTerm !== raft.term) return leaderTerm > raft.term;
    return raft.role !== "leader" && (raft.leader === from || raft.leader === noMember);
  }

  #begin(from: MemberId, offer: Offer): void {
    const { backend, log, requestTurn: wake, clock } = this.#context.ports;
    this.#receiver?.cancel("another snapshot was offered");
    this.#receiver = undefined;

    const onStoreError = (error: Error): void => {
      if (isOutOfSpace(error)) this.#unstoredIndex = offer.meta.index;
    };
    const incoming = beginIncoming(backend);
    if (isError(incoming)) {
      onStoreError(incoming);
      const message = "cannot build a store from a snapshot";
      this.#context.rateLimitedLog.warn(message, message, { why: incoming.message });
      this.#send(from, { kind: "snapshotRejection", transfer: offer.transfer, reason: "failed" });
      return;
    }

    const send = (message: ResponseMessage): void => this.#send(from, message);
    const state = this.#context.state.newArrivingState();
    const { stepRows } = this.#context.settings.thresholds;
    const { hasTime } = this.#context.scheduler;
    const ports = { from, offer, incoming, state, send, wake, clock, stepRows, hasTime };
    this.#receiver = new SnapshotReceiver({ ...ports, onStoreError });
    this.#job.start();
    log.info("receiving a snapshot", { from, index: offer.meta.index });
  }

  #onData(from: MemberId, message: DataMessage): void {
    const { transfer } = message;
    const receiver = this.#receiver;
    if (receiver !== undefined && this.#isReceiving(from, transfer)) {
      if (message.kind === "snapshotChunk") receiver.onChunk(message);
      else if (message.kind === "snapshotEnd") receiver.onEnd(message);
      // A complete snapshot is a committed state, even if another member leads now.
      else if (receiver.step === "building") receiver.cancel("the leader cancelled the transfer");
      return;
    }
    if (message.kind === "snapshotAbort") return;

    const completed = this.#lastCompletedTransfer;
    if (completed?.from === from && completed.transfer === transfer) {
      this.#acknowledgeDone(from, transfer);
    } else {
      this.#send(from, { kind: "snapshotRejection", transfer, reason: "unknown" });
    }
  }

  #isReceiving(from: MemberId, transfer: number): boolean {
    return this.#receiver?.from === from && this.#receiver.transfer === transfer;
  }

  #turnReceiver(): boolean {
    const receiver = this.#receiver;
    if (receiver === undefined) return false;

    // A new leader may have sent the entries instead. Downloads and defragmentations would then
    // wait until this transfer times out.
    if (receiver.step === "building" && this.#context.raft.status().commit >= receiver.meta.index) {
      receiver.cancel("the log has caught up with the snapshot");
    }

    receiver.turn();
    const isFinished = receiver.step === "finished";
    if (isFinished) this.#notifyRaft(receiver);

    if (receiver.step === "over") {
      const { from, reason } = receiver;
      SnapshotCounters.add(this.#context.counters.snapshots.receiveFailures, from);
      if (reason !== "") {
        this.#context.rateLimitedLog.warn(`${from} ${reason}`, "failed to receive a snapshot", {
          from,
          why: reason,
        });
      }
      this.#receiver = undefined;
    }
    return isFinished;
  }

  #notifyRaft(receiver: SnapshotReceiver): void {
    const { raft, identity } = this.#context;
    const { from, leaderTerm: term, meta } = receiver;
    raft.step({ kind: "snapshot", from, to: identity.id, term, meta });
    if (raft.isRestoring) receiver.take();
    else this.#endReceiving(receiver);
  }

  #endReceiving(receiver: SnapshotReceiver): void {
    const { from, transfer } = receiver;
    receiver.close();

    const counters = this.#context.counters.snapshots;
    SnapshotCounters.add(counters.received, from);
    SnapshotCounters.observe(counters.receiveSec, from, receiver.saveDurationSec);
    counters.saveSec.observe(receiver.saveDurationSec);
    counters.syncSec.observe(receiver.syncDurationSec);

    this.#lastCompletedTransfer = { from, transfer };
    this.#receiver = undefined;
  }

  #acknowledgeDone(from: MemberId, transfer: number): void {
    this.#send(from, { kind: "snapshotAck", transfer, next: 0, nextExpected: 0, done: true });
  }

  #send(to: MemberId, message: PeerMessage): void {
    sendMessage(this.#context.ports.link, to, message);
  }
}
