// The trust state in memory, indexed so that a renewal or the deletion of a user costs the same in a
// fleet of any size.
//
// `mergeTrust` decides every result. A rotation or a revoked certificate is merged with the whole
// state. Other records can affect only their own families, and are merged with those. The revocation
// of a name affects no record. Changes of the records and of the restrictions (the rotation and all
// revocations) are counted, so that a peer can ask for the ones that it lacks.
import { randomUUID } from "node:crypto";
import { familyOf } from "./clientCertificate.ts";
import {
  type CertificateRecord,
  descendsFrom,
  laterRotation,
  mergeRecords,
  mergeTrust,
  type NameRevocation,
  type Rotation,
  revokedFamilies,
  type TrustState,
} from "./trustState.ts";

/** A point in one member's sequence of changes. */
export interface Position {
  /** Random for each start, because the counts are not stored. */
  readonly instance: string;
  readonly restrictions: number;
  readonly records: number;
}

/** A member with the changes until `from` has those until `to` after merging `trust`. */
export interface Page {
  readonly from: Position;
  readonly to: Position;
  readonly trust: TrustState;
}

export interface Merged {
  /** The new or changed records that are not revoked. */
  readonly records: readonly CertificateRecord[];
  readonly hasNewFamily: boolean;
  /** The new or extended revocations of names, unless `mayAffectAll` is set. */
  readonly names: readonly NameRevocation[];
  /** Whether the restrictions have changed in a way that can affect any certificate. */
  readonly mayAffectAll: boolean;
}

interface Family {
  readonly id: string;
  records: readonly CertificateRecord[];
  /** `Position.records` after its last change. */
  readonly version: number;
}

/** Encoding or merging this many records takes a few milliseconds. */
export const pageRecordsMax = 500;
/** Each merge also removes the expired records of this many other families, in turn. */
const prunedFamilies = 16;

export const initialPosition = ({ instance }: Position): Position => ({
  instance,
  restrictions: 0,
  records: 0,
});

export const hasReached = (own: Position | undefined, other: Position): boolean =>
  own?.instance === other.instance &&
  own.restrictions >= other.restrictions &&
  own.records >= other.records;

export class TrustIndex {
  readonly #families = new Map<string, Family>();
  /** The families in order of version, including versions that have since been replaced. */
  #changes: Family[] = [];
  #nextToPrune = this.#families.keys();
  #position: Position = { instance: randomUUID(), restrictions: 0, records: 0 };

  #rotation: Rotation | undefined;
  #revokedRecords: readonly CertificateRecord[] = [];
  #revokedFamilies: ReadonlySet<string> = new Set();
  #names = new Map<string, NameRevocation>();
  /** The latest changes of the restrictions, as far back as each of them has revoked one name. */
  #nameChanges: NameRevocation[] = [];
  #recordCount = 0;

  constructor(state: TrustState) {
    this.#replaceAll(state);
  }

  get position(): Position {
    return this.#position;
  }

  get rotation(): Rotation | undefined {
    return this.#rotation;
  }

  /** Copies the whole list, which is in no particular order. */
  get state(): TrustState {
    const certificates: CertificateRecord[] = [];
    for (const { records } of this.#families.values()) certificates.push(...records);
    return { rotation: this.#rotation, certificates, names: this.#listNames() };
  }

  get nameCount(): number {
    return this.#names.size;
  }

  get revocationCount(): number {
    return this.#revokedRecords.length + this.#names.size;
  }

  get familyCount(): number {
    return this.#families.size;
  }

  get recordCount(): number {
    return this.#recordCount;
  }

  hasFamilyOf(serial: string): boolean {
    return this.#families.has(familyOf(serial));
  }

  find(serial: string): CertificateRecord | undefined {
    return this.listFamilyOf(serial).find((one) => one.serial === serial);
  }

  listFamilyOf(serial: string): readonly CertificateRecord[] {
    return this.#families.get(familyOf(serial))?.records ?? [];
  }

  listRecordsOf(name: string): readonly CertificateRecord[] {
    const found: CertificateRecord[] = [];
    for (const { records } of this.#families.values()) {
      for (const one of records) {
        if (one.name === name) found.push(one);
      }
    }
    return found;
  }

  revocationOf(name: string): NameRevocation | undefined {
    return this.#names.get(name);
  }

  hasRevokedOrigin(certificate: Parameters<typeof descendsFrom>[1]): boolean {
    return descendsFrom(this.#revokedFamilies, certificate);
  }

  merge(change: Partial<TrustState>, nowMs: number): Merged {
    const { rotation } = this;
    const certificates = (change.certificates ?? []).filter((one) => this.#isNew(one));
    const needsWholeState =
      laterRotation(rotation, change.rotation) !== rotation ||
      certificates.some((one) => one.revoked || this.hasRevokedOrigin(one));
    if (needsWholeState) {
      return this.#replaceAll(mergeTrust(this.state, { ...change, certificates }, nowMs));
    }

    const ids = new Set([...certificates.map((one) => familyOf(one.serial)), ...this.#toPrune()]);
    const names = (change.names ?? []).filter((one) => this.#isNewName(one));
    const own = {
      rotation,
      certificates: [...ids].flatMap((id) => this.#families.get(id)?.records ?? []),
      names: names.flatMap(({ name }) => this.#names.get(name) ?? []),
    };

    const merged = mergeTrust(own, { certificates, names }, nowMs);
    const addedNames = merged.names.filter((one) => this.#isNewName(one));
    for (const one of addedNames) this.#addName(one);
    return { ...this.#replace(ids, merged.certificates), names: addedNames, mayAffectAll: false };
  }

  /** A page has all restrictions after the cursor, so that they never wait for other records. */
  pageAfter(cursor: Position | undefined): Page {
    const position = this.#position;
    const from = cursor?.instance === position.instance ? cursor : initialPosition(position);
    const restrictions = this.#listRestrictionsAfter(from);

    const records: CertificateRecord[] = [];
    let at = this.#changes.findLastIndex(({ version }) => version <= from.records) + 1;
    for (; at < this.#changes.length && records.length < pageRecordsMax; at++) {
      const family = this.#changes[at];
      if (family && this.#isCurrent(family)) {
        records.push(...family.records.filter(({ revoked }) => !revoked));
      }
    }

    const next = this.#changes[at];
    const certificates = [...restrictions.certificates, ...records];
    return {
      from,
      to: next === undefined ? position : { ...position, records: next.version - 1 },
      trust: { ...restrictions, certificates },
    };
  }

  #listRestrictionsAfter({ restrictions }: Position): TrustState {
    const knownCount = this.#nameChanges.length - (this.#position.restrictions - restrictions);
    if (knownCount >= 0) return { certificates: [], names: this.#nameChanges.slice(knownCount) };
    const names = this.#listNames();
    return { rotation: this.#rotation, certificates: this.#revokedRecords, names };
  }

  /** The order is that of `mergeTrust`, so that equal states have equal JSON. */
  #listNames(): readonly NameRevocation[] {
    return [...this.#names.values()].sort((x, y) => (x.name < y.name ? -1 : 1));
  }

  #addName(revocation: NameRevocation): void {
    // A name can be revoked any number of times.
    if (this.#nameChanges.length > 2 * this.#names.size) this.#nameChanges = [];

    this.#names.set(revocation.name, revocation);
    this.#nameChanges.push(revocation);
    this.#position = { ...this.#position, restrictions: this.#position.restrictions + 1 };
  }

  #isNewName({ name, untilMs, generation }: NameRevocation): boolean {
    const known = this.#names.get(name);
    return known === undefined || known.untilMs < untilMs || known.generation < generation;
  }

  #isCurrent(family: Family): boolean {
    return this.#families.get(family.id) === family;
  }

  #isNew(record: CertificateRecord): boolean {
    const known = this.find(record.serial);
    return !known || JSON.stringify(mergeRecords(known, record)) !== JSON.stringify(known);
  }

  *#toPrune(): Iterable<string> {
    for (let left = prunedFamilies; left > 0; left--) {
      const { value: id } = this.#nextToPrune.next();
      if (id === undefined) this.#nextToPrune = this.#families.keys();
      else if (!this.#revokedFamilies.has(id)) yield id;
    }
  }

  #replaceAll({ rotation, certificates, names }: TrustState): Merged {
    const revoked = certificates.filter((one) => one.revoked);
    const before = [this.#revokedRecords, this.#listNames()];
    const mayAffectAll =
      rotation !== this.#rotation || JSON.stringify([revoked, names]) !== JSON.stringify(before);

    if (mayAffectAll) {
      this.#rotation = rotation;
      this.#revokedRecords = revoked;
      this.#revokedFamilies = revokedFamilies(revoked);
      this.#names = new Map(names.map((one) => [one.name, one]));
      this.#nameChanges = [];
      this.#position = { ...this.#position, restrictions: this.#position.restrictions + 1 };
    }

    return { ...this.#replace(this.#families.keys(), certificates), names: [], mayAffectAll };
  }

  /**
   * Replaces the records of these families. A removal is not counted as a change, because each
   * member removes expired records by its own clock.
   */
  #replace(
    ids: Iterable<string>,
    certificates: readonly CertificateRecord[],
  ): Pick<Merged, "records" | "hasNewFamily"> {
    const groups = new Map<string, CertificateRecord[]>([...ids].map((id) => [id, []]));
    for (const one of certificates) {
      const id = familyOf(one.serial);
      groups.getOrInsert(id, []).push(one);
    }

    const changed: CertificateRecord[] = [];
    let hasNewFamily = false;
    for (const [id, records] of groups) {
      const known = this.#families.get(id);
      const added = records.filter((one) => !one.revoked && !known?.records.includes(one));
      this.#recordCount += records.length - (known?.records.length ?? 0);
      if (records.length === 0) {
        this.#families.delete(id);
      } else if (known !== undefined && added.length === 0) {
        known.records = records;
      } else {
        this.#position = { ...this.#position, records: this.#position.records + 1 };
        const family = { id, records, version: this.#position.records };
        this.#families.set(id, family);
        this.#changes.push(family);
        changed.push(...added);
        hasNewFamily ||= known === undefined;
      }
    }

    if (this.#changes.length > 2 * this.#families.size) {
      this.#changes = this.#changes.filter((one) => this.#isCurrent(one));
    }
    return { records: changed, hasNewFamily };
  }
}
