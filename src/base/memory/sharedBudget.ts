// A limit that clients share, on bytes or on a number of things. A client that is alone may use all
// of it. When it is reached, the heaviest account of the heaviest group has to give something up.
import type { ClientKey } from "../collections/fairQueue.ts";

export interface AccountOptions {
  /** A user, or a host where users are not known. */
  readonly group: ClientKey;
  /**
   * Must release at least `amount`, or else all that the account has. It may do so in a microtask.
   */
  reclaim(amount: number): void;
}

export interface Account {
  readonly used: number;
  /** @returns false, without counting anything, if the limit is reached and nobody is heavier. */
  take(amount: number): boolean;
  /**
   * Use this for a resource whose owner checks the limit itself.
   * @returns false if nobody is heavier than this account with `amount` more; else asks them to
   *   release it.
   */
  reclaimFromOthers(amount: number): boolean;
  release(amount: number): void;
  /** Releases everything. The account must not take more afterwards. */
  close(): void;
}

interface Group {
  readonly accounts: Set<OpenAccount>;
  used: number;
}

interface Totals {
  readonly usedMax: () => number;
  readonly groups: Map<ClientKey, Group>;
  used: number;
  activeCount: number;
}

export class SharedBudget {
  readonly #totals: Totals;

  /** @param limit a function if the limit can change. */
  constructor(limit: number | (() => number)) {
    const usedMax = typeof limit === "number" ? () => limit : limit;
    this.#totals = { usedMax, groups: new Map(), used: 0, activeCount: 0 };
  }

  get usedMax(): number {
    return this.#totals.usedMax();
  }

  get used(): number {
    return this.#totals.used;
  }

  /** Number of accounts that use something. */
  get activeCount(): number {
    return this.#totals.activeCount;
  }

  open(options: AccountOptions): Account {
    return new OpenAccount(this.#totals, options);
  }

  /** Reclaims the excess after the limit has fallen. */
  reclaimExcess(): void {
    if (this.used > this.usedMax) this.reclaim(this.used - this.usedMax);
  }

  /** Asks the heaviest accounts to release this amount. */
  reclaim(amount: number): void {
    makeSpace(this.#totals, amount, { accounts: new Set(), used: 0 }, 0, 0);
  }
}

class OpenAccount implements Account {
  readonly #totals: Totals;
  readonly options: AccountOptions;
  readonly #group: Group;
  used = 0;

  constructor(totals: Totals, options: AccountOptions) {
    this.#totals = totals;
    this.options = options;
    this.#group = totals.groups.get(options.group) ?? { accounts: new Set(), used: 0 };
    this.#group.accounts.add(this);
    totals.groups.set(options.group, this.#group);
  }

  take(amount: number): boolean {
    const totals = this.#totals;
    const usedMax = totals.usedMax();
    const lacking = totals.used + amount - usedMax;
    if (lacking > 0) {
      if (this.used + amount > usedMax) return false;
      if (!this.#makeSpace(amount, lacking)) return false;
    }

    this.#add(amount);
    return true;
  }

  reclaimFromOthers(amount: number): boolean {
    return this.#makeSpace(amount, amount);
  }

  release(amount: number): void {
    this.#add(-amount);
  }

  close(): void {
    this.#add(-this.used);
    const { accounts } = this.#group;
    const wasOpen = accounts.delete(this);
    if (wasOpen && accounts.size === 0) this.#totals.groups.delete(this.options.group);
  }

  #makeSpace(amount: number, needed: number): boolean {
    const group = this.#group;
    return makeSpace(this.#totals, needed, group, group.used + amount, this.used + amount);
  }

  #add(amount: number): void {
    const totals = this.#totals;
    if (this.used > 0) totals.activeCount--;
    this.used += amount;
    if (this.used > 0) totals.activeCount++;
    this.#group.used += amount;
    totals.used += amount;
  }
}

/**
 * Reclaims `needed` from accounts that are heavier than the requester would be.
 * @param groupUsed what the requester's group would use.
 * @param used what the requester would use.
 */
function makeSpace(
  totals: Totals,
  needed: number,
  ownGroup: Group,
  groupUsed: number,
  used: number,
): boolean {
  const asked = new Set<OpenAccount>();
  for (let lacking = needed; lacking > 0;) {
    const group = heaviest(totals.groups.values(), groupUsed) ?? ownGroup;
    const others = [...group.accounts].filter((account) => !asked.has(account));
    const account = heaviest(others, group === ownGroup ? used : 0);
    if (account === undefined) return false;

    asked.add(account);
    const reclaimed = Math.min(lacking, account.used);
    account.options.reclaim(reclaimed);
    lacking -= reclaimed;
  }
  return true;
}

/** Returns the one that uses most, if that exceeds `usedMin`. In a tie, the newest one wins. */
function heaviest<T extends { readonly used: number }>(
  all: Iterable<T>,
  usedMin: number,
): T | undefined {
  let found: T | undefined;
  for (const one of all) {
    if (one.used > usedMin && one.used >= (found?.used ?? 0)) found = one;
  }
  return found;
}
