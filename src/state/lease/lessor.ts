// The replicated table of leases: their ids, granted TTLs and attached keys. It does not measure
// time; the leader does (deadlines.ts). Each lease has one row in Table.lease:
//
//   key    | id, signed 64 bits as u64 BE |
//   value  | u8 = 1 | TTL s f64 BE | remainder s f64 BE | index of the last change u48 BE |
//
// Attachments are not stored: the rows of keys contain their lease, and Store.open attaches them.

import { assert } from "../../base/assert.ts";
import { LeaseId, LogIndex, noLease } from "../../base/brand.ts";
import { asBuffer } from "../../base/bytes.ts";
import { type Engine, Table } from "../../storage/engine.ts";
import { finalizeDigest, mixInteger, mixWord } from "../mvcc/checksums/digest.ts";
import type { KeysOfSlots } from "../mvcc/leases.ts";
import { Attachments, type Holder } from "./attachments.ts";
import { Coverage, coveredKeysMin, type KeyFilter } from "./coverage.ts";

/** The public data of a lease. */
export interface GrantedLease {
  readonly id: LeaseId;
  /** TTL as granted. */
  readonly ttlSec: number;
  /** Remaining time at the last checkpoint; 0 if there was none, or the lease was renewed since. */
  readonly remainingSec: number;
  /**
   * Index of the entry that granted the lease or last changed its remaining time. A command that
   * the leader proposed before it saw this entry refers to an earlier lease with the same id, or to
   * an outdated remaining time.
   */
  readonly changedIndex: LogIndex;
}

/** Receives granted and removed leases, in the order of the log. */
export interface LeaseSink {
  /** @param isWindow whether the lease ends the window of an increment with `max`. */
  onGranted(lease: GrantedLease, isWindow: boolean): void;
  onRemoved(id: LeaseId): void;
}

interface LeaseRecord extends Holder {
  readonly id: LeaseId;
  readonly ttlSec: number;
  remainingSec: number;
  changedIndex: LogIndex;
  owner: Owner;
  hasHadKeys: boolean;
}

/** A client that has granted leases. Each member remembers this for itself, until it restarts. */
interface Owner {
  readonly client: string;
  count: number;
}

const formatVersion = 1;
const rowBytes = 23;
const lowestKey = new Uint8Array(8);
const noSlots: readonly number[] = [];
const noKeys: KeysOfSlots = { text: () => "", isAlive: () => false, isSettled: true };

export class Lessor {
  readonly #leases = new Map<LeaseId, LeaseRecord>();
  /** After a long deletion, it may still contain deleted keys for some time. */
  readonly #attached = new Attachments<LeaseRecord>();
  #attachedCount = 0;
  /** Whether a row has named an unknown lease, as in data from etcd. */
  #hasOrphans = false;
  #digest = 0;
  readonly #coverage = new Map<LeaseId, Coverage>();
  readonly #unknownOwner: Owner = { client: "", count: 0 };
  readonly #owners = new Map([["", this.#unknownOwner]]);
  #keys = noKeys;
  #sink: LeaseSink | undefined;

  /** Number of keys attached to any lease. */
  get attachedCount(): number {
    return this.#attachedCount;
  }

  /**
   * Loads the leases of the engine's last batch, without their keys.
   * @throws {AssertionFailure} for an unknown format.
   */
  static load(engine: Engine): Lessor {
    const lessor = new Lessor();
    engine.scan({ table: Table.lease, from: lowestKey }, (key, value) => {
      lessor.loadRow(key, value);
      return true;
    });
    return lessor;
  }

  /** @throws {AssertionFailure} for an unknown format. */
  loadRow(key: Uint8Array, value: Uint8Array): void {
    this.#add(decodeLeaseRow(key, value));
  }

  /** Must be called before keys are attached. */
  bind(keys: KeysOfSlots): void {
    this.#keys = keys;
  }

  get count(): number {
    return this.#leases.size;
  }

  /**
   * The digest covers only IDs and TTLs, because members that were imported from etcd may differ in
   * the remaining times.
   */
  get digest(): number {
    return this.#digest >>> 0;
  }

  get(id: LeaseId): GrantedLease | undefined {
    return this.#leases.get(id);
  }

  /** Returns the stored leases in any order, and then those that were granted since, oldest first. */
  all(): Iterable<GrantedLease> {
    return this.#leases.values();
  }

  exists(id: LeaseId): boolean {
    return this.#leases.has(id);
  }

  /** The number of leases that a client has granted. The client "" stands for unknown owners. */
  countOf(client: string): number {
    return this.#owners.get(client)?.count ?? 0;
  }

  largestOwner(): Readonly<Owner> {
    let largest = this.#unknownOwner;
    for (const owner of this.#owners.values()) {
      if (owner.count > largest.count) largest = owner;
    }
    return largest;
  }

  /** Does nothing if the lease has ended, or already has an owner. */
  setOwner(id: LeaseId, client: string): void {
    const lease = this.#leases.get(id);
    if (lease?.owner !== this.#unknownOwner) return;
    lease.owner.count--;
    lease.owner = this.#addToOwner(client);
  }

  /** Sets the only receiver of changes; undefined for none. */
  listen(sink: LeaseSink | undefined): void {
    this.#sink = sink;
  }

  /**
   * @param index of the entry that grants it.
   * @throws {AssertionFailure} if the lease exists.
   */
  grant(id: LeaseId, ttlSec: number, index: LogIndex, isWindow = false): GrantedLease {
    assert(!this.#leases.has(id), "a lease is granted once");
    const lease = this.#add({ id, ttlSec, remainingSec: 0, changedIndex: index });
    this.#sink?.onGranted(lease, isWindow);
    return lease;
  }

  /**
   * Removes a lease whose keys are deleted.
   * @throws {AssertionFailure} if the lease is unknown or still has keys.
   */
  remove(id: LeaseId): void {
    const hasKeys = this.#keys.isSettled && this.#attachedCountOf(id) > 0;
    const { owner, ttlSec = 0 } = this.#leases.get(id) ?? {};
    assert(owner !== undefined && !hasKeys, "a lease ends once, without keys");

    owner.count--;
    if (owner.count === 0 && owner !== this.#unknownOwner) this.#owners.delete(owner.client);
    this.#leases.delete(id);
    this.#digest ^= leaseDigest(id, ttlSec);
    this.#coverage.delete(id);
    this.#sink?.onRemoved(id);
  }

  /**
   * @param note a `remainingSec` of 0 removes an earlier checkpoint.
   * @throws {AssertionFailure} for an unknown lease.
   */
  checkpoint(id: LeaseId, note: { readonly remainingSec: number; index: LogIndex }): GrantedLease {
    const lease = this.#leases.get(id);
    assert(lease !== undefined, "only a lease that exists has a remainder");
    lease.remainingSec = note.remainingSec;
    lease.changedIndex = note.index;
    return lease;
  }

  /**
   * The keys of a lease (latin1), sorted. With `countMax`, they are an arbitrary subset. Empty for
   * an unknown lease.
   */
  listKeys(id: LeaseId, countMax?: number): readonly string[] {
    return this.listUnsortedKeys(id, countMax).toSorted();
  }

  /** Like `listKeys`, without sorting. */
  listUnsortedKeys(id: LeaseId, countMax = Number.POSITIVE_INFINITY): readonly string[] {
    const { count, at } = this.listKeysLazily(id);
    return Array.from({ length: Math.min(count, countMax) }, (_, i) => at(i));
  }

  /** Whether a set contains all attached keys. A large lease's keys are read once per set. */
  isWithin(id: LeaseId, filter: KeyFilter): boolean {
    const known = this.#coverage.get(id);
    if (known?.includes(filter)) return true;

    const keys = this.#keys;
    const slots = this.#slotsOf(id);
    for (const slot of slots) {
      if (!filter.has(keys.text(slot)) && keys.isAlive(slot)) return false;
    }

    if (slots.length >= coveredKeysMin) {
      const coverage = known ?? new Coverage();
      coverage.add(filter);
      this.#coverage.set(id, coverage);
    }
    return true;
  }

  /** The current keys; each one is read on request, which works while their revision is held. */
  listKeysLazily(id: LeaseId): { readonly count: number; readonly at: (i: number) => string } {
    const slots = this.copySlots(id);
    return { count: slots.length, at: (i) => this.#keys.text(slots[i] ?? 0) };
  }

  /** Slots of the attached keys, in no order. */
  copySlots(id: LeaseId): Uint32Array {
    const slots = new Uint32Array(this.#slotsOf(id));
    return this.#keys.isSettled ? slots : slots.filter((slot) => this.#keys.isAlive(slot));
  }

  /** After a long deletion, it may be true for some more time. */
  hasKeys(id: LeaseId): boolean {
    return this.#leases.get(id)?.slots !== undefined;
  }

  /** Each member remembers this for itself, until it restarts. */
  hasHadKeys(id: LeaseId): boolean {
    return this.#leases.get(id)?.hasHadKeys === true;
  }

  keyCountOf(id: LeaseId): number {
    return this.#keys.isSettled ? this.#attachedCountOf(id) : this.copySlots(id).length;
  }

  /**
   * Attaches the key of a slot to `id`, and detaches it from any other lease. If the lease is
   * unknown, the key is only detached: puts are checked earlier, and a key that outlived its lease
   * is no worse than one without a lease.
   */
  attach(id: LeaseId, slot: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) this.#hasOrphans = true;
    else lease.hasHadKeys = true;
    // An attached slot needs this too, since a long deletion may have hidden its key meanwhile.
    if (this.#coverage.size > 0) this.#coverage.get(id)?.onAttached(this.#keys.text(slot));
    if (this.#attached.leaseOf(slot) === lease) return;

    this.#attached.detach(slot);
    if (lease !== undefined) this.#attached.attach(lease, slot);
    this.#attachedCount = this.#attached.count;
  }

  leaseOf(slot: number): LeaseId | undefined {
    return this.#attached.leaseOf(slot)?.id ?? (this.#hasOrphans ? undefined : noLease);
  }

  /** Detaches the key of a slot. */
  detach(slot: number): void {
    this.#attached.detach(slot);
    this.#attachedCount = this.#attached.count;
  }

  #add({ id, ttlSec, remainingSec, changedIndex }: GrantedLease): LeaseRecord {
    const owner = this.#addToOwner("");
    const lease = {
      id,
      ttlSec,
      remainingSec,
      changedIndex,
      slots: undefined,
      owner,
      hasHadKeys: false,
    };
    this.#leases.set(id, lease);
    this.#digest ^= leaseDigest(id, ttlSec);
    return lease;
  }

  #addToOwner(client: string): Owner {
    const owner = this.#owners.get(client) ?? { client, count: 0 };
    if (owner.count === 0) this.#owners.set(client, owner);
    owner.count++;
    return owner;
  }

  #slotsOf(id: LeaseId): readonly number[] {
    const slots = this.#leases.get(id)?.slots;
    return typeof slots === "number" ? [slots] : (slots ?? noSlots);
  }

  /** Includes the slots of deleted keys. */
  #attachedCountOf(id: LeaseId): number {
    return this.#slotsOf(id).length;
  }
}

function leaseDigest(id: LeaseId, ttlSec: number): number {
  const idDigest = mixWord(mixWord(0, Number(id >> 32n)), Number(BigInt.asIntN(32, id)));
  return finalizeDigest(mixInteger(idDigest, ttlSec));
}

export function leaseRowKey(id: LeaseId): Uint8Array {
  const key = Buffer.allocUnsafeSlow(8);
  key.writeBigInt64BE(id);
  return key;
}

export function leaseRow({ ttlSec, remainingSec, changedIndex }: GrantedLease): Uint8Array {
  const row = Buffer.allocUnsafeSlow(rowBytes);
  row[0] = formatVersion;
  row.writeDoubleBE(ttlSec, 1);
  row.writeDoubleBE(remainingSec, 9);
  row.writeUIntBE(changedIndex, 17, 6);
  return row;
}

/** @throws {AssertionFailure} for an unknown format. */
export function decodeLeaseRow(key: Uint8Array, value: Uint8Array): GrantedLease {
  const row = asBuffer(value);
  assert(row.length === rowBytes && row[0] === formatVersion, "unknown format of a lease");
  return {
    id: LeaseId(asBuffer(key).readBigInt64BE(0)),
    ttlSec: row.readDoubleBE(1),
    remainingSec: row.readDoubleBE(9),
    changedIndex: LogIndex(row.readUIntBE(17, 6)),
  };
}
