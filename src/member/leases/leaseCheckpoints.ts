// Writes the remaining time of long leases to the log, so that it survives a change of leader.
//
// A renewal waits until the lease's checkpoint has been cleared in the log. Otherwise:
// 1. The leader checkpoints a lease of 600 s that has 20 s left.
// 2. It confirms a renewal, which changes only its own deadline, and then fails.
// 3. The next leader counts from the checkpoint, and expires the lease after 20 s.
//
// The same applies while a checkpoint is only proposed, because it can be applied after the
// renewal.

import { assert } from "../../base/assert.ts";
import type { LeaseId } from "../../base/brand.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { encodeCheckpoints, type LeaseCommandHeader } from "../../state/apply/leaseCommands.ts";
import {
  type Checkpoint,
  checkpointsPerCommandMax,
  dueCheckpoints,
} from "../../state/lease/checkpoint.ts";
import type { GrantedLease, Lessor } from "../../state/lease/lessor.ts";
import { type ProposeLeaseCommand, retryTicks } from "./leaseProposals.ts";

/** How often in each period the leader looks for due checkpoints. */
const checksPerPeriod = 5;

export interface LeaseCheckpointsParts {
  readonly lessor: Lessor;
  readonly period: { readonly sec: number; readonly tickMs: number };
  /** Remaining time, as counted by the leader. */
  readonly leftMs: (id: LeaseId) => number | undefined;
  readonly isExpiring: (id: LeaseId) => boolean;
  readonly propose: ProposeLeaseCommand;
}

export class LeaseCheckpoints {
  readonly #parts: LeaseCheckpointsParts;
  readonly #checkIntervalTicks: number;

  /** Leases whose checkpoint is due but not proposed. */
  #leasesToCheckpoint: readonly LeaseId[] = [];
  /**
   * Leases with a proposed checkpoint. If the result of a proposal is unknown, they stay here,
   * since it may still be applied.
   */
  readonly #checkpointing = new Set<LeaseId>();
  #checkpointsInFlight = false;
  /** Leases whose remainder must be cleared, and those for which this is already proposed. */
  readonly #checkpointsToClear = new Set<LeaseId>();
  readonly #checkpointsBeingCleared = new Set<LeaseId>();

  #tick = 0;
  #nextCheckTick: number;
  #retryTick = 0;

  constructor(parts: LeaseCheckpointsParts) {
    this.#parts = parts;
    this.#checkIntervalTicks = Math.ceil(
      (parts.period.sec * 1_000) / checksPerPeriod / parts.period.tickMs,
    );
    this.#nextCheckTick = this.#checkIntervalTicks;
  }

  /**
   * @returns false if the lease has a recorded remainder or may get one. Then this call also starts
   * to clear it.
   */
  mayRenew({ id, remainingSec }: GrantedLease): boolean {
    const isClear = remainingSec === 0 && !this.#checkpointing.has(id);
    if (isClear && !this.#checkpointsToClear.has(id) && !this.#checkpointsBeingCleared.has(id)) {
      return true;
    }

    if (!this.#checkpointsBeingCleared.has(id)) this.#checkpointsToClear.add(id);
    return false;
  }

  forget(id: LeaseId): void {
    this.#checkpointing.delete(id);
    this.#checkpointsToClear.delete(id);
  }

  tick(): void {
    this.#tick++;
    if (this.#tick >= this.#nextCheckTick) {
      this.#nextCheckTick = this.#tick + this.#checkIntervalTicks;
      const { lessor, leftMs, period } = this.#parts;
      this.#leasesToCheckpoint = dueCheckpoints(lessor.all(), leftMs, period.sec);
    }

    if (this.#leasesToCheckpoint.length > 0 && !this.#checkpointsInFlight) {
      this.#proposeCheckpoints();
    }
  }

  turn(): void {
    const mayClear = this.#checkpointsToClear.size > 0 && this.#checkpointsBeingCleared.size === 0;
    if (mayClear && this.#tick >= this.#retryTick) this.#proposeClears();
  }

  #proposeCheckpoints(): void {
    const ids = this.#leasesToCheckpoint.slice(0, checkpointsPerCommandMax);
    this.#leasesToCheckpoint = this.#leasesToCheckpoint.slice(ids.length);
    const checkpoints = ids.flatMap((id) => this.#buildCheckpoint(id));
    if (checkpoints.length === 0) return;

    for (const { id } of checkpoints) this.#checkpointing.add(id);
    this.#checkpointsInFlight = true;
    this.#propose(checkpoints, (applied) => {
      this.#checkpointsInFlight = false;
      if (applied) {
        for (const { id } of checkpoints) this.#checkpointing.delete(id);
      }
    });
  }

  #buildCheckpoint(id: LeaseId): readonly Checkpoint[] {
    const leftMs = this.#parts.leftMs(id) ?? 0;
    const isBusy =
      this.#checkpointsToClear.has(id) ||
      this.#checkpointsBeingCleared.has(id) ||
      this.#parts.isExpiring(id);
    return isBusy || leftMs <= 0 ? [] : [{ id, remainingSec: Math.ceil(leftMs / 1_000) }];
  }

  #proposeClears(): void {
    const ids = [...this.#checkpointsToClear].slice(0, checkpointsPerCommandMax);
    for (const id of ids) {
      assert(
        !this.#checkpointsBeingCleared.has(id),
        "a checkpoint is cleared by one command at a time",
      );
      this.#checkpointsToClear.delete(id);
      this.#checkpointsBeingCleared.add(id);
    }

    const checkpoints = ids.map((id) => ({ id, remainingSec: 0 }));
    this.#propose(checkpoints, (applied) => {
      if (!applied) this.#retryTick = this.#tick + retryTicks;
      for (const id of ids) {
        this.#checkpointsBeingCleared.delete(id);
        // A checkpoint proposed before this clearing has no effect if it is applied after it.
        if (applied) this.#checkpointing.delete(id);
        else this.#checkpointsToClear.add(id);
      }
    });
  }

  #propose(checkpoints: readonly Checkpoint[], onDone: (applied: boolean) => void): void {
    const encodeBody = (head: LeaseCommandHeader): Uint8Array =>
      encodeCheckpoints({ ...head, checkpoints });
    this.#parts.propose(CommandKind.leaseCheckpoint, encodeBody, onDone);
  }
}
