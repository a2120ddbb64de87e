// Records when each of a member's recent batches passed the steps of the write path.

import type { MemberId } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import type { MemberObserver } from "../../member/observer.ts";
import { type Entry, EntryKind } from "../../raft/types.ts";
import { batchOrigin } from "../../state/apply/command.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import { replaceMethod } from "./replaceMethod.ts";

/** This is far more batches than a member has in progress. */
const timedBatchesMax = 256;

export interface BatchTime {
  readonly sequence: number;
  readonly closedMs: number;
  /** When this member began to write the batch to its log, and when that was durable. */
  saveMs: number | undefined;
  syncedMs: number | undefined;
  /** When this member began to apply the batch, and when it had finished. */
  applyMs: number | undefined;
  appliedMs: number | undefined;
}

export class BatchTimes implements MemberObserver {
  /** The sequence number of the last batch that was closed. */
  lastSequence = 0;
  /** The batch whose callers are being answered. */
  answering: BatchTime | undefined = undefined;

  readonly #clock: Clock;
  readonly #self: { readonly id: MemberId; readonly incarnation: number };
  /** The recent batches, indexed by sequence number modulo `timedBatchesMax`. */
  readonly #batches: BatchTime[] = [];
  #applyMs = 0;

  constructor(clock: Clock, self: { readonly id: MemberId; readonly incarnation: number }) {
    this.#clock = clock;
    this.#self = self;
  }

  get(sequence: number): BatchTime | undefined {
    const batch = this.#batches[sequence % timedBatchesMax];
    return batch?.sequence === sequence ? batch : undefined;
  }

  /** Times the saves of the log until the returned function is called. */
  timeSaves(log: Pick<RaftLog, "save">): () => void {
    return replaceMethod(log, "save", (save) => (write, mustSync, done) => {
      const batches = write.entries.flatMap((entry) => this.#findOwnBatch(entry) ?? []);
      if (batches.length === 0) return save(write, mustSync, done);

      const onSynced = (): void => {
        for (const batch of batches) batch.syncedMs = this.#clock.nowMs();
      };
      for (const batch of batches) batch.saveMs = this.#clock.nowMs();
      const isDurable = save(write, mustSync, (error) => {
        onSynced();
        done(error);
      });
      if (isDurable) onSynced();
      return isDurable;
    });
  }

  onMessages(): void {}

  onBatch(sequence: number): void {
    this.lastSequence = sequence;
    this.#batches[sequence % timedBatchesMax] = {
      sequence,
      closedMs: this.#clock.nowMs(),
      saveMs: undefined,
      syncedMs: undefined,
      applyMs: undefined,
      appliedMs: undefined,
    };
  }

  onApply(): void {
    this.#applyMs = this.#clock.nowMs();
  }

  onOutcome(sequence: number): void {
    this.answering = this.get(sequence);
    if (this.answering !== undefined) {
      this.answering.applyMs = this.#applyMs;
      this.answering.appliedMs = this.#clock.nowMs();
    }
    queueMicrotask(() => {
      this.answering = undefined;
    });
  }

  #findOwnBatch({ kind, data }: Entry): BatchTime | undefined {
    if (kind !== EntryKind.normal) return undefined;
    const { member, incarnation, sequence } = batchOrigin(data);
    const isOwn = member === this.#self.id && incarnation === this.#self.incarnation;
    return isOwn ? this.get(sequence) : undefined;
  }
}
