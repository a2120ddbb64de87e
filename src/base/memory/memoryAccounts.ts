// The root of a member's memory accounts. It reads what each account uses, and keeps their limits
// current.
import type { MemoryBudget } from "./memoryBudget.ts";
import {
  type BorrowingAccounts,
  computeLentLimits,
  computeMemoryLimits,
  type MemoryLimits,
  type MemoryUse,
  noMemoryUse,
} from "./memoryLimits.ts";

/** Writes the present use of some accounts. */
export type MemoryMeter = (use: MemoryUse) => void;

/** The limits follow the use in steps of this share of a guarantee, so few turns change them. */
const stepShare = 1 / 32;

export class MemoryAccounts {
  /** Its fields change, so read them when they are needed. */
  readonly limits: MemoryLimits;
  readonly #use: MemoryUse = { ...noMemoryUse };
  readonly #meters: MemoryMeter[] = [];
  readonly #backlogBytesMin: number;
  #budget: MemoryBudget;
  /** The use for which the limits were calculated. */
  #lastUse = noMemoryUse;

  /**
   * @param backlogBytesMin lets a few writes of the largest size wait for the store in any budget.
   */
  constructor(budget: MemoryBudget, backlogBytesMin = 0) {
    this.#budget = budget;
    this.#backlogBytesMin = backlogBytesMin;
    this.limits = computeMemoryLimits(budget);
    this.#set(this.limits);
  }

  get budget(): MemoryBudget {
    return this.#budget;
  }

  addMeter(meter: MemoryMeter): void {
    this.#meters.push(meter);
  }

  setBudget(budget: MemoryBudget): void {
    this.#budget = budget;
    this.#set(computeMemoryLimits(budget, this.#use));
  }

  /** Call it in every turn that can change the use. */
  update(): void {
    const use = this.#use;
    const last = this.#lastUse;
    for (const meter of this.#meters) meter(use);

    const changedBytes =
      Math.abs(use.watcherBytes - last.watcherBytes) +
      Math.abs(use.callBytes - last.callBytes) +
      Math.abs(use.unfinishedRequestBytes - last.unfinishedRequestBytes) +
      Math.abs(use.responseBytes - last.responseBytes) +
      Math.abs(use.storeBacklogBytes - last.storeBacklogBytes) +
      Math.abs(use.indexBytes - last.indexBytes) +
      Math.abs(use.connectionBytes - last.connectionBytes) +
      Math.abs(use.eventBytes - last.eventBytes);
    if (changedBytes < stepShare * this.limits.guaranteedBytes) return;

    this.#lastUse = { ...use };
    this.#set(computeLentLimits(this.limits, use));
  }

  #set(limits: BorrowingAccounts): void {
    const storeBacklogBytes = Math.max(limits.storeBacklogBytes, this.#backlogBytesMin);
    Object.assign(this.limits, limits, { storeBacklogBytes });
  }
}
