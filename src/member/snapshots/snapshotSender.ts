// The leader's side of one transfer: offers a snapshot to a peer and then sends its chunks within a
// window. Lost frames are sent again from the position that the peer reports (go-back-N). The peer
// acknowledges rows when they are in its store, so the window also limits the sender to the speed
// of that store.

import type { MemberId, Term } from "../../base/brand.ts";
import type { SnapshotMeta } from "../../raft/types.ts";
import { encodeInPlace, encodeMessage } from "../peer/messageFrame.ts";
import type { PeerMessage } from "../peer/messages.ts";
import type { Operation } from "../store/operations.ts";
import { RowsToChunks } from "./snapshotRows.ts";
import type { StateSnapshot } from "./stateSnapshot.ts";

/** The limit on frames in transit. They are kept until the peer has stored their rows. */
export const windowFramesMax = 16;
/**
 * Frames sent, and rows read for them, in one turn. A put waits for two turns, so the work for a
 * lagging peer must be short (bench catch-up).
 */
export const framesPerTurnMax = 1;
export const rowsPerTurnMax = 1_024;
/**
 * A receiver acknowledges at least this often, which shows that it works even if its disk or the
 * link is slow.
 */
export const ackTicks = 5;
/**
 * Ticks without progress before frames are sent again. The time doubles after each attempt, up to
 * the second value.
 */
export const resendTicksMin = 5;
const resendTicksMax = 80;
/**
 * Ticks of silence before the last frame is repeated. A receiver normally sends several
 * acknowledgements in this time; one that is silent may itself be waiting for a response.
 */
const probeTicks = 4 * ackTicks;
/**
 * Ticks after which a transfer is cancelled: without any frame from the peer, and without progress,
 * since the transfer keeps the store pinned.
 */
export const silentTicksMax = 100;
export const stalledTicksMax = 600;

export type TransferEnd =
  /** The peer has this state or a newer one. */
  { readonly kind: "done" } | { readonly kind: "failed"; readonly reason: string };

export interface SenderPorts {
  readonly peer: MemberId;
  /** Identifies the transfer. The peer must not remember another one with the same number. */
  readonly transfer: number;
  readonly snapshot: StateSnapshot;
  readonly leaderTerm: Term;
  readonly startMs: number;
  /**
   * Sends a frame without changing its bytes.
   * @returns false if the bulk connection is full.
   */
  readonly sendBulk: (frame: Uint8Array) => boolean;
  /**
   * Identifies the connection, which delivers all accepted frames while it exists. Undefined if
   * frames may be lost.
   */
  readonly connection: () => number | undefined;
}

export class SnapshotSender {
  readonly peer: MemberId;
  readonly transfer: number;
  readonly leaderTerm: Term;
  /** Time of the member's clock. */
  readonly startMs: number;

  readonly #snapshot: StateSnapshot;
  readonly #ports: SenderPorts;
  readonly #chunks: RowsToChunks;

  /** Frames that are not acknowledged; the first has sequence number `#firstUnackedSequence`. */
  #window: Uint8Array[];
  #firstUnackedSequence = 0;
  /** The sequence number of the next frame to send; at most one beyond the end of the window. */
  #cursor = 0;
  /** The peer has reported that it has all frames before this one. */
  #nextExpected = 0;
  #isEndFrameBuilt = false;

  #resendTicks = resendTicksMin;
  #waitedTicks = 0;
  #silentTicks = 0;
  #stalledTicks = 0;
  #sentBytes = 0;
  /** The connection that has accepted the frames in transit. */
  #connection: number | undefined;
  #end: TransferEnd | undefined;

  constructor(ports: SenderPorts) {
    this.#ports = ports;
    this.peer = ports.peer;
    this.transfer = ports.transfer;
    this.leaderTerm = ports.leaderTerm;
    this.startMs = ports.startMs;
    this.#connection = ports.connection();
    this.#snapshot = ports.snapshot;
    this.#chunks = new RowsToChunks(ports.snapshot.rows);

    const { transfer, leaderTerm } = ports;
    const { meta } = ports.snapshot;
    this.#window = [encodeMessage({ kind: "snapshotOffer", transfer, meta, leaderTerm })];
  }

  get meta(): SnapshotMeta {
    return this.#snapshot.meta;
  }

  get operation(): Operation {
    const { peer, startMs } = this;
    const total = this.#snapshot.rowCount ?? 0;
    return { kind: "snapshot_send", peer, done: this.#chunks.totals.rows, total, startMs };
  }

  /** The result, once the transfer is over. Then `close` must be called. */
  get end(): TransferEnd | undefined {
    return this.#end;
  }

  /** Whether rows of the store still have to be read. */
  get isReading(): boolean {
    return !this.#isEndFrameBuilt && this.#snapshot.rows.isOpen;
  }

  /** Whether chunks are reaching the peer. The offer is small, and may arrive when they do not. */
  get isDelivering(): boolean {
    // A peer whose disk hangs has received everything, so the link is idle.
    const isInTransit = this.#nextExpected < this.#cursor;
    return isInTransit && this.#firstUnackedSequence > 1 && this.#stalledTicks < silentTicksMax;
  }

  get framesInFlight(): number {
    return this.#cursor - this.#firstUnackedSequence;
  }

  /** Bytes sent, including repeated frames. */
  get sentBytes(): number {
    return this.#sentBytes;
  }

  /**
   * Sends as many frames as the window allows.
   *
   * @param hasTime once it returns false, no more rows are read, since the member waits for the
   * disk.
   * @returns whether there is more to do now.
   */
  turn(hasTime: () => boolean = () => true): boolean {
    this.#detectLoss();

    for (let frames = 0; frames < framesPerTurnMax && this.#end === undefined; frames++) {
      if (this.#cursor === this.#firstUnackedSequence + this.#window.length) {
        if (frames > 0 && !hasTime()) return true;
        const built = this.#build(hasTime);
        if (built !== "built") return built === "more";
      }

      const frame = this.#window[this.#cursor - this.#firstUnackedSequence];
      if (frame === undefined || !this.#ports.sendBulk(frame)) return false;
      this.#sentBytes += frame.length;
      this.#cursor++;
    }
    return this.#end === undefined;
  }

  tick(): void {
    this.#silentTicks++;
    this.#stalledTicks++;
    this.#waitedTicks++;

    if (this.#silentTicks > silentTicksMax) {
      this.#fail("the peer stopped responding");
    } else if (this.#stalledTicks > stalledTicksMax) {
      this.#fail("the peer makes no progress");
    } else if (this.#connection !== undefined) {
      this.#probeIfIdle();
    } else if (this.#waitedTicks >= this.#resendTicks) {
      this.#rewind();
      this.#waitedTicks = 0;
      this.#resendTicks = Math.min(2 * this.#resendTicks, resendTicksMax);
    }
  }

  onAck({ next, nextExpected, done }: PeerMessage<"snapshotAck">): void {
    const windowEnd = this.#firstUnackedSequence + this.#window.length;
    if (this.#end !== undefined || nextExpected > windowEnd) return;

    this.#silentTicks = 0;
    this.#nextExpected = Math.max(this.#nextExpected, nextExpected);
    if (done) this.#end = { kind: "done" };
    if (next <= this.#firstUnackedSequence) return;

    this.#window.splice(0, next - this.#firstUnackedSequence);
    this.#firstUnackedSequence = next;
    this.#cursor = Math.max(this.#cursor, next);
    this.#stalledTicks = 0;
    this.#waitedTicks = 0;
    this.#resendTicks = resendTicksMin;
  }

  onReject({ reason }: PeerMessage<"snapshotRejection">): void {
    this.#fail(`the peer refused it (${reason})`);
  }

  /** Releases the pinned rows. */
  close(): void {
    this.#snapshot.rows.close();
    this.#window = [];
  }

  /** @returns "more" if another turn must read more rows; "full" if the peer must answer first. */
  #build(hasTime: () => boolean): "built" | "more" | "full" {
    // Send nothing after the offer until the peer has accepted it.
    const awaitsAcceptance = this.#firstUnackedSequence === 0 && this.#cursor > 0;
    const isFull = this.#window.length >= windowFramesMax || awaitsAcceptance;
    if (isFull || this.#isEndFrameBuilt) return "full";

    const { rows } = this.#snapshot;
    const { transfer, leaderTerm } = this;
    const sequence = this.#firstUnackedSequence + this.#window.length;
    if (!rows.isOpen) {
      this.#fail("the store released the snapshot");
      return "full";
    }

    const payload = this.#chunks.next(rowsPerTurnMax, hasTime);
    if (payload !== undefined) {
      const { checksum } = this.#chunks;
      this.#window.push(
        encodeInPlace({ kind: "snapshotChunk", transfer, sequence, checksum, payload }),
      );
      return "built";
    }

    if (!this.#chunks.isEnded) return "more";
    const { totals } = this.#chunks;
    this.#window.push(
      encodeMessage({ kind: "snapshotEnd", transfer, sequence, leaderTerm, ...totals }),
    );
    this.#isEndFrameBuilt = true;
    return "built";
  }

  /** Sends the frames again that were lost with their connection. */
  #detectLoss(): void {
    const connection = this.#ports.connection();
    if (connection === this.#connection) return;
    this.#connection = connection;
    this.#rewind();
  }

  /**
   * Repeats the last frame. The connection delivers all frames, but the peer's response may have
   * been lost.
   */
  #probeIfIdle(): void {
    if (this.#window.length === 0 || this.#silentTicks % probeTicks !== 0) return;
    this.#cursor = Math.min(this.#cursor, this.#firstUnackedSequence + this.#window.length - 1);
  }

  /**
   * Continues with the first frame that the peer lacks. If it has all, repeats the last one, since
   * the response to it may have been lost.
   */
  #rewind(): void {
    const last = this.#firstUnackedSequence + this.#window.length - 1;
    const from = Math.max(this.#firstUnackedSequence, Math.min(this.#nextExpected, last));
    this.#cursor = Math.min(this.#cursor, from);
  }

  #fail(reason: string): void {
    this.#end ??= { kind: "failed", reason };
  }
}
