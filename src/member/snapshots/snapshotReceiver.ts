// The peer's side of one transfer: receives the chunks in order and writes their rows to a store
// beside the one in use. It indexes each batch of rows while that is written.
//
//   building  -> finishing  the end has arrived, and its totals agree
//   finishing -> finished   the store is durable
//   finished  -> taken      Raft accepts the snapshot
//
// Before "taken", damaged rows, a disk failure, a newer offer or a silent leader lead to "over".

import type { MemberId, Term } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import type { SnapshotMeta } from "../../raft/types.ts";
import type { ArrivingState } from "../../state/apply/arrivingState.ts";
import type { TableRow } from "../../storage/engine.ts";
import type { IncomingStore } from "../../storage/storeBackend.ts";
import type { PeerMessage } from "../peer/messages.ts";
import { ChunksToRows, RowsFault } from "./snapshotRows.ts";
import { ackTicks, stalledTicksMax, windowFramesMax } from "./snapshotSender.ts";

/** Limits of one batch for the new store, and thus of the rows decoded per turn. */
const addRowsMax = 1_024;
const addBytesMax = 1 << 20;
/** A short step decodes this many rows nevertheless, since each commit is costly. */
const addRowsMin = 256;
/** Rows that are indexed per turn. A whole batch takes too long while the code is still cold. */
export const indexedRowsMax = 256;
/** Ticks without a chunk after which the leader counts as gone. Slow links may need long. */
export const leaderSilentTicksMax = stalledTicksMax;

export interface ReceiverPorts {
  readonly from: MemberId;
  readonly offer: PeerMessage<"snapshotOffer">;
  readonly incoming: IncomingStore;
  readonly state: ArrivingState;
  readonly send: (message: PeerMessage<"snapshotAck" | "snapshotRejection">) => void;
  /** Requests a turn. */
  readonly wake: () => void;
  readonly clock: Clock;
  readonly onStoreError: (error: Error) => void;
  /** Replaces `indexedRowsMax`. */
  readonly stepRows?: number | undefined;
  /** Once it returns false, no more rows are decoded for a batch. */
  readonly hasTime?: () => boolean;
}

type Step = "building" | "finishing" | "finished" | "taken" | "over";

export class SnapshotReceiver {
  readonly from: MemberId;
  readonly transfer: number;
  readonly meta: SnapshotMeta;

  readonly #ports: ReceiverPorts;
  readonly #rows = new ChunksToRows();
  /** The chunks that are not decoded yet. The first has the number `#decodedSequence`. */
  #chunks: PeerMessage<"snapshotChunk">[] = [];
  #step: Step = "building";
  #isAdding = false;
  /** Rows of the last batch that the state does not have yet. */
  #rowsToIndex: TableRow[] = [];

  /**
   * Sequence numbers up to which chunks are written to the store, decoded, and received. The offer
   * has number 0.
   */
  #writtenSequence = 1;
  #decodedSequence = 1;
  #nextExpected = 1;
  #end: PeerMessage<"snapshotEnd"> | undefined;

  #isAckDue = true;
  #ticksSinceAck = 0;
  #silentTicks = 0;
  #reason = "";

  readonly #startMs: number;
  #endMs = 0;
  /** Seconds from the offer until the store is durable, and how many of them its last sync took. */
  saveDurationSec = 0;
  syncDurationSec = 0;

  constructor(ports: ReceiverPorts) {
    this.#ports = ports;
    this.#startMs = ports.clock.nowMs();
    this.from = ports.from;
    this.transfer = ports.offer.transfer;
    this.meta = ports.offer.meta;
  }

  get step(): Step {
    return this.#step;
  }

  /** The indexed state, which is complete from the step "finishing" on. */
  get state(): ArrivingState {
    return this.#ports.state;
  }

  /** Reason why the transfer ended, for the log; empty after success. */
  get reason(): string {
    return this.#reason;
  }

  /** The leader's term at the end of the transfer, which raft needs. */
  get leaderTerm(): Term {
    return this.#end?.leaderTerm ?? this.#ports.offer.leaderTerm;
  }

  /** Answers a repeated frame with the state of the transfer. */
  onRepeat(): void {
    this.#silentTicks = 0;
    this.#isAckDue = true;
  }

  onChunk(chunk: PeerMessage<"snapshotChunk">): void {
    if (!this.#checkSequence(chunk.sequence)) return;
    const isWindowFull = this.#nextExpected - this.#writtenSequence >= windowFramesMax;
    if (isWindowFull) return;

    this.#nextExpected++;
    this.#chunks.push(chunk);
  }

  onEnd(end: PeerMessage<"snapshotEnd">): void {
    if (!this.#checkSequence(end.sequence)) return;
    this.#nextExpected++;
    this.#end = end;
  }

  turn(): void {
    if (this.#step === "building") {
      if (this.state.sortIfDue()) this.#ports.wake();
      else if (this.#rowsToIndex.length > 0) this.#index();
      else if (!this.#isAdding) this.#build();
    }
    if (this.#isAckDue) this.#ack();
  }

  tick(): void {
    this.#silentTicks++;
    this.#ticksSinceAck++;
    if (this.#ticksSinceAck >= ackTicks) this.#isAckDue = true;
    // After "finishing", nothing more is needed from the leader.
    if (this.#step === "building" && this.#silentTicks > leaderSilentTicksMax) {
      this.cancel("the leader stopped responding");
    }
  }

  /** Called when raft has accepted the snapshot. Only the store has to be replaced then. */
  take(): void {
    this.#step = "taken";
  }

  /** Replaces the store in use with the new one. */
  commit(done: (error: Error | undefined) => void): void {
    this.#ports.incoming.commit(done);
  }

  /** Ends the transfer after the store was replaced, or if the snapshot was not needed. */
  close(): void {
    if (this.#step !== "taken") this.#ports.incoming.abandon();
    this.#step = "over";

    const { transfer } = this;
    const next = this.#nextExpected;
    this.#ports.send({ kind: "snapshotAck", transfer, next, nextExpected: next, done: true });
  }

  /** Cancels the transfer and removes the new store. Must not be called after `take`. */
  cancel(reason: string, rejection?: PeerMessage<"snapshotRejection">["reason"]): void {
    if (this.#step === "over") return;
    this.#step = "over";
    this.#reason = reason;
    this.#chunks = [];
    this.#ports.incoming.abandon();

    const { transfer } = this;
    if (rejection !== undefined) {
      this.#ports.send({ kind: "snapshotRejection", transfer, reason: rejection });
    }
  }

  #fail(error: Error): void {
    this.#ports.onStoreError(error);
    this.cancel(error.message, "failed");
  }

  #checkSequence(sequence: number): boolean {
    this.#silentTicks = 0;
    const isNext =
      sequence === this.#nextExpected && this.#end === undefined && this.#step === "building";
    if (!isNext) this.#isAckDue = true;
    return isNext;
  }

  #build(): void {
    let rows: readonly TableRow[];
    try {
      rows = this.#decode();
    } catch (error) {
      if (!(error instanceof RowsFault)) throw error;
      this.cancel(error.message, "damaged");
      return;
    }

    if (rows.length > 0) {
      this.#add(rows);
    } else {
      this.#markWritten(this.#decodedSequence);
      if (this.#end !== undefined) this.#finish(this.#end);
    }
  }

  /** Decodes the rows of the next batch. */
  #decode(): readonly TableRow[] {
    const rows: TableRow[] = [];
    let bytes = 0;
    while (rows.length < addRowsMax && bytes < addBytesMax) {
      const row = this.#rows.next();
      if (row !== undefined) {
        rows.push(row);
        bytes += row.key.length + row.value.length;
        if (rows.length >= addRowsMin && this.#ports.hasTime?.() === false) break;
        continue;
      }

      // The last pushed chunk is completely decoded.
      const endFrames = this.#end === undefined ? 0 : 1;
      this.#decodedSequence = this.#nextExpected - this.#chunks.length - endFrames;
      const chunk = this.#chunks.shift();
      if (chunk === undefined) break;
      this.#rows.push(chunk.payload, chunk.checksum);
    }
    return rows;
  }

  #add(rows: readonly TableRow[]): void {
    this.#isAdding = true;
    const decoded = this.#decodedSequence;
    this.#ports.incoming.add(rows, (error) => {
      if (this.#step === "over") return;
      this.#isAdding = false;
      if (error !== undefined) this.#fail(error);
      else this.#markWritten(decoded);
      this.#ports.wake();
    });

    const { stepRows = indexedRowsMax } = this.#ports;
    this.#rowsToIndex = rows.slice(stepRows);
    this.state.add(rows.slice(0, stepRows));
    if (this.#rowsToIndex.length > 0) this.#ports.wake();
  }

  #index(): void {
    this.state.add(this.#rowsToIndex.splice(0, this.#ports.stepRows ?? indexedRowsMax));
    this.#ports.wake();
  }

  #markWritten(written: number): void {
    if (written <= this.#writtenSequence) return;
    this.#writtenSequence = written;
    this.#isAckDue = true;
  }

  #finish(end: PeerMessage<"snapshotEnd">): void {
    const { rows, bytes, digest } = this.#rows.totals;
    const isComplete = rows === end.rows && bytes === end.bytes && digest === end.digest;
    if (!isComplete || !this.#rows.isBetweenRows) {
      this.cancel("the received rows differ from those that the leader sent", "damaged");
      return;
    }

    if (this.state.step()) {
      this.#silentTicks = 0;
      this.#ports.wake();
      return;
    }

    this.#step = "finishing";
    this.#endMs = this.#ports.clock.nowMs();
    const { index, term } = this.meta;
    this.#ports.incoming.finish({ index, term }, (error) => {
      if (this.#step === "over") return;
      if (error !== undefined) this.#fail(error);
      else this.#onFinished();
      this.#ports.wake();
    });
  }

  #onFinished(): void {
    const nowMs = this.#ports.clock.nowMs();
    this.#step = "finished";
    this.saveDurationSec = (nowMs - this.#startMs) / 1000;
    this.syncDurationSec = (nowMs - this.#endMs) / 1000;
  }

  #ack(): void {
    if (this.#step === "over") return;
    this.#isAckDue = false;
    this.#ticksSinceAck = 0;

    const { transfer } = this;
    const next = this.#writtenSequence;
    const nextExpected = this.#nextExpected;
    this.#ports.send({ kind: "snapshotAck", transfer, next, nextExpected, done: false });
  }
}
