// A lease lasts at least its TTL, counted from the request, and expires eventually. Its keys are
// deleted with it, exactly once. A disposable lease may end early, but only while it has no key.
import type { LeaseId } from "../../base/brand.ts";
import type { AppliedChange } from "./history.ts";
import { check } from "./violation.ts";

const name = "leases";

/** Keys of leases are in [leaseKeysFrom, leaseKeysTo); no other operation touches these. */
const leaseKeysFrom = "n";
const leaseKeysTo = "o";

export class LeaseChecker {
  readonly #nowUs: () => number;
  /** A member's clock may run this much too fast, in parts per thousand. */
  readonly #driftMax: number;
  readonly #byKey = new Map<string, HeldLease>();

  constructor(nowUs: () => number, driftMax: number) {
    this.#nowUs = nowUs;
    this.#driftMax = driftMax;
  }

  /** Keys of leases that still exist. */
  get liveKeys(): readonly string[] {
    return [...this.#byKey.values()].filter((lease) => lease.keyExists).map(({ key }) => key);
  }

  open(id: LeaseId): HeldLease {
    const key = `${leaseKeysFrom}${id}`;
    const lease = new HeldLease({ id, key, nowUs: this.#nowUs, driftMax: this.#driftMax });
    this.#byKey.set(key, lease);
    return lease;
  }

  /** Whether a revision changes only keys of leases. */
  owns(changes: readonly AppliedChange[]): boolean {
    return changes.every(({ key }) => key >= leaseKeysFrom && key < leaseKeysTo);
  }

  onRevision(revision: number, changes: readonly AppliedChange[]): void {
    for (const { key, state } of changes) {
      const lease = this.#byKey.get(key);
      check(
        lease !== undefined,
        name,
        () => `${revision} changes ${key}, which no client requested`,
      );

      if (state === undefined) lease.onKeyDeleted(revision);
      else lease.onKeyPut(state.version);
    }
  }
}

/** One lease as its client knows it. */
export class HeldLease {
  readonly id: LeaseId;
  readonly key: string;
  readonly #nowUs: () => number;
  readonly #driftMax: number;

  #validUntilUs = 0;
  #expiredUs: number | undefined;
  #isRevokeRequested = false;
  #keyExists = false;
  /** Set from the request to delete the key until the key is written again. */
  #isDetached = false;

  constructor(parts: { id: LeaseId; key: string; nowUs: () => number; driftMax: number }) {
    this.id = parts.id;
    this.key = parts.key;
    this.#nowUs = parts.nowUs;
    this.#driftMax = parts.driftMax;
  }

  get keyExists(): boolean {
    return this.#keyExists;
  }

  onRevoke(): void {
    this.#isRevokeRequested = true;
  }

  /** The client of a disposable lease asks to delete its key. */
  onDetach(): void {
    this.#isDetached = true;
  }

  /** A request sent at `callUs` returned a TTL of `ttlSec`. */
  onTtlGranted(callUs: number, ttlSec: number): void {
    check(
      this.#expiredUs === undefined || callUs <= this.#expiredUs,
      name,
      () => `lease ${this.id} expired at ${this.#expiredUs} us but was renewed at ${callUs}`,
    );

    const us = (ttlSec * 1_000_000) / (1 + this.#driftMax / 1000);
    this.#validUntilUs = Math.max(this.#validUntilUs, callUs + us);
    this.#checkExpiry();
  }

  /** The cluster reports that the lease no longer exists. */
  onExpired(): void {
    this.#expiredUs ??= this.#nowUs();
    this.#checkExpiry();
  }

  onKeyPut(version: number): void {
    check(version === 1, name, () => `${this.key} is put again, as version ${version}`);
    check(
      this.#expiredUs === undefined,
      name,
      () => `${this.key} is written after its lease expired`,
    );
    this.#keyExists = true;
    this.#isDetached = false;
  }

  onKeyDeleted(revision: number): void {
    check(this.#keyExists, name, () => `${this.key} is deleted at ${revision} and was not there`);
    this.#keyExists = false;
    if (!this.#isDetached) this.onExpired();
  }

  #checkExpiry(): void {
    const expiredUs = this.#expiredUs;
    if (expiredUs === undefined || this.#isRevokeRequested || this.#isDetached) return;
    check(
      expiredUs >= this.#validUntilUs,
      name,
      () => `lease ${this.id} ends at ${expiredUs} us, promised until ${this.#validUntilUs} us`,
    );
  }
}
