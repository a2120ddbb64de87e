// A counter is the sum of the increments that were applied since it was created. Each of them was
// requested, is applied once, and respects its `max`. A response has the value at its revision.
// A counter with a TTL has one lease, which lasts as long as promised.
import type { MemberId } from "../../base/brand.ts";
import { features } from "../../base/features.ts";
import type { IncrementResponse } from "../../protocol/proto/counterCodec.ts";
import type { Applier } from "../../state/apply/applier.ts";
import type { AppliedChange, History } from "./history.ts";
import { check } from "./violation.ts";

const name = "counters";

const counterPrefix = "c/";
export const lastingCounterKey = `${counterPrefix}sum`;
export const expiringCounterKey = `${counterPrefix}window`;
/** No other client uses this TTL, so it identifies the leases of counters. */
export const counterTtlSec = 6;

export interface Increment {
  readonly key: string;
  /** No two increments have the same amount, so a change of the value identifies its cause. */
  readonly by: number;
  readonly max: number | undefined;
  readonly callUs: number;
  /** The latest revision at the time of the call. */
  readonly floor: number;
  revision: number | undefined;
  /** Whether its response has promised that it has no effect. */
  hasFailed: boolean;
}

export class CounterChecker {
  readonly #history: History;
  readonly #nowUs: () => number;
  /** The TTL on the fastest clock. */
  readonly #ttlUsMin: number;
  readonly #byAmount = new Map<number, Increment>();
  #firstRevision = Number.POSITIVE_INFINITY;
  #validUntilUs = 0;

  /** @param driftMax a member's clock may run this much too fast, in parts per thousand. */
  constructor(history: History, nowUs: () => number, driftMax: number) {
    this.#history = history;
    this.#nowUs = nowUs;
    this.#ttlUsMin = (counterTtlSec * 1_000_000) / (1 + driftMax / 1_000);
  }

  /** The counters that have yet to expire. */
  get liveKeys(): readonly string[] {
    return this.#history.at(expiringCounterKey, this.#history.latest) ? [expiringCounterKey] : [];
  }

  owns(changes: readonly AppliedChange[]): boolean {
    return changes.every(({ key }) => key.startsWith(counterPrefix));
  }

  /** @param headroom how far `max` lies above the result that the present value would give. */
  begin(key: string, sign: 1 | -1, headroom: number | undefined): Increment {
    const by = sign * (this.#byAmount.size + 1);
    const floor = this.#history.latest;
    const max = headroom === undefined ? undefined : this.#valueAt(key, floor) + by + headroom;
    const callUs = this.#nowUs();
    const increment = { key, by, max, callUs, floor, revision: undefined, hasFailed: false };
    this.#byAmount.set(by, increment);
    return increment;
  }

  onRevision(revision: number, changes: readonly AppliedChange[]): void {
    this.#firstRevision = Math.min(this.#firstRevision, revision);
    for (const { key, state } of changes) {
      if (state === undefined) {
        const isDue = key === expiringCounterKey && this.#nowUs() >= this.#validUntilUs;
        check(isDue, name, () => `${key} is deleted at ${revision}, before its TTL has ended`);
        continue;
      }

      const increment = this.#onApplied(key, revision);
      if (key === expiringCounterKey && state.version === 1) {
        this.#validUntilUs = increment.callUs + this.#ttlUsMin;
      }
    }
  }

  onResponse(increment: Increment, { header, succeeded, value }: IncrementResponse): void {
    const { key, by, max = Number.POSITIVE_INFINITY, floor } = increment;
    const { revision } = header;
    const expected = this.#valueAt(key, revision);
    const describe = (problem: string) => (): string =>
      `the response for ${by} has ${value} at revision ${revision}, ${problem}`;
    check(Number(value) === expected, name, describe(`but ${key} was ${expected}`));

    if (succeeded) {
      check(revision === increment.revision, name, describe("which another write has created"));
    } else {
      check(revision >= floor, name, describe("which precedes the call"));
      check(expected + by > max, name, describe(`and refuses a result within ${max}`));
      this.onFailed(increment);
    }
  }

  onFailed(increment: Increment): void {
    increment.hasFailed = true;
    this.#checkPromise(increment);
  }

  afterTurn(id: MemberId, { store, lessor }: Applier): void {
    if (this.#byAmount.size === 0) return;

    const isAllowed = store.featureLevel >= features.increment.level;
    const hasApplied = store.revision >= this.#firstRevision;
    check(isAllowed || !hasApplied, name, () => `m${id} increments below the feature's level`);

    for (const lease of lessor.all()) {
      const isUnused = lease.ttlSec === counterTtlSec && !lessor.hasKeys(lease.id);
      check(!isUnused, name, () => `m${id} has the lease ${lease.id} without its counter`);
    }
  }

  #onApplied(key: string, revision: number): Increment {
    const value = this.#valueAt(key, revision);
    const by = value - this.#valueAt(key, revision - 1);
    const increment = this.#byAmount.get(by);
    check(increment?.key === key, name, () => `nobody has added ${by} to ${key} at ${revision}`);

    const { max = Number.POSITIVE_INFINITY } = increment;
    check(increment.revision === undefined, name, () => `${by} is added twice`);
    check(value <= max, name, () => `${key} becomes ${value} despite the max ${max}`);
    increment.revision = revision;
    this.#checkPromise(increment);
    return increment;
  }

  #checkPromise({ hasFailed, revision, by }: Increment): void {
    check(!hasFailed || revision === undefined, name, () => `${by} is added despite its refusal`);
  }

  #valueAt(key: string, revision: number): number {
    return Number(this.#history.at(key, revision)?.value ?? 0);
  }
}
