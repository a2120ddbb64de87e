// What a cluster of `init` trusts: its latest CA rotation, and the issued and revoked client
// certificates. Copies merge in any order with the same result (docs/internals/enrollment.md).
//
// A revocation wins over its absence. Rotations are ordered by generation, phase and a random ID.

import type { CertificatePair } from "../net/certificateFiles.ts";
import type { ClientTerms } from "../protocol/clientTerms.ts";
import { familyOf } from "./clientCertificate.ts";
import { fieldsOf } from "./protocol.ts";

export const authorityNames = ["peer-ca", "client-ca"] as const;
export type AuthorityName = (typeof authorityNames)[number];

/** Each of the first two phases ends when all members have reached it. */
export const Phase = {
  /** Members accept both generations of CAs, and present certificates from the old one. */
  distributing: 1,
  /** Members present certificates from the new CAs. */
  switching: 2,
  /** The old peer CA is rejected. The old client CA is still accepted. */
  overlap: 3,
  complete: 4,
} as const;

export interface Rotation {
  /** The CAs of `init` are generation 1. */
  readonly generation: number;
  /** A random ID, which decides between rotations that start at the same time. */
  readonly id: string;
  readonly phase: number;

  readonly authorities: Readonly<Record<AuthorityName, CertificatePair>>;
  /** The certificates of the replaced CAs. */
  readonly previous: Readonly<Record<AuthorityName, string>>;
  /** The new client CA, signed by the previous one, for clients that trust only that one. */
  readonly crossCertificate: string;
  /** The fingerprints of all earlier CAs, which identify their tokens and credentials as ours. */
  readonly formerFingerprints: readonly string[];

  /** The IDs of the members that had been removed when the rotation started. */
  readonly removedMembers: readonly string[];
  /** The fingerprints of the client certificates that were listed when it started. */
  readonly listedClients?: readonly string[];
  readonly overlapMs: number;
  /** The end of the overlap, which is set when that phase begins. */
  readonly overlapEndsMs?: number;
}

export interface CertificateRecord {
  /** The serial number, in lower-case hexadecimal. */
  readonly serial: string;
  /** The user, or "" if the certificate is known only by its revoked serial number. */
  readonly name: string;
  /** The time of expiry, or 0 if it is unknown. */
  readonly expiresMs: number;
  /** The generation of the CA that issued the certificate. */
  readonly generation: number;
  readonly revoked: boolean;
  /** A record from before 0.7.0 lacks the terms until its certificate is used again. */
  readonly terms?: RecordedTerms | undefined;
}

export interface RecordedTerms extends ClientTerms {
  readonly fingerprint: string;
  /**
   * Whether a member has signed it for a client. Anyone with the CA key can have signed the others.
   */
  readonly isRemote: boolean;
}

/** Revokes all certificates of a user that were issued until a time, including unrecorded ones. */
export interface NameRevocation {
  readonly name: string;
  readonly untilMs: number;
  readonly generation: number;
}

export interface TrustState {
  readonly rotation?: Rotation | undefined;
  readonly certificates: readonly CertificateRecord[];
  readonly names: readonly NameRevocation[];
}

export const emptyTrust: TrustState = { certificates: [], names: [] };
/** How long an expired certificate stays listed. */
export const retentionMs = 86_400_000;
/**
 * Only the newest renewals of a certificate are listed, so that one client cannot fill the list.
 */
export const familyRecordsMax = 100;

/** A certificate is dated after a revocation of its name, whatever this host's clock shows. */
export function issueTimeMs(revocation: NameRevocation | undefined): number {
  return Math.max(Date.now(), (revocation?.untilMs ?? 0) + 1000);
}

/** Without terms, a certificate was issued before any revocation that this release makes. */
export const listedIssueMs = ({ expiresMs, terms }: CertificateRecord): number =>
  terms === undefined ? 0 : expiresMs - terms.lifetimeMs;

/**
 * Marks the certificates that only their name's revocation rejects. The result is for display: a
 * stored mark would also revoke the certificates that were issued with them.
 */
export function markRevokedNames({ certificates, names }: TrustState): CertificateRecord[] {
  const ends = new Map(names.map(({ name, untilMs }) => [name, untilMs]));
  return certificates.map((one) =>
    listedIssueMs(one) <= (ends.get(one.name) ?? -Infinity) ? { ...one, revoked: true } : one,
  );
}

export const revokedFamilies = (records: readonly CertificateRecord[]): ReadonlySet<string> =>
  new Set(records.flatMap(({ serial, revoked }) => (revoked ? [familyOf(serial)] : [])));

/** Whether the certificate belongs to one of the families, or was obtained with one. */
export const descendsFrom = (
  families: ReadonlySet<string>,
  { serial, terms }: { readonly serial: string; readonly terms?: ClientTerms | undefined },
): boolean => [familyOf(serial), ...(terms?.origins ?? [])].some((one) => families.has(one));

export const generationOf = ({ rotation }: Pick<TrustState, "rotation">): number =>
  rotation?.generation ?? 1;

/** Whether members have yet to switch to new CAs. */
export const isRotating = (rotation: Rotation | undefined): rotation is Rotation =>
  rotation !== undefined && rotation.phase < Phase.overlap;

/** The CA certificates that a rotation accepts in its current phase, the new one first. */
export function acceptedAuthorities(rotation: Rotation, name: AuthorityName): readonly string[] {
  const isRetired = rotation.phase >= (name === "peer-ca" ? Phase.overlap : Phase.complete);
  const { cert } = rotation.authorities[name];
  return isRetired ? [cert] : [cert, rotation.previous[name]];
}

export function mergeTrust(a: TrustState, b: Partial<TrustState>, nowMs: number): TrustState {
  const rotation = laterRotation(a.rotation, b.rotation);
  const oldestGeneration =
    (rotation?.generation ?? 1) - (rotation?.phase === Phase.complete ? 0 : 1);

  const certificates = mergeBy(
    [...a.certificates, ...(b.certificates ?? [])],
    ({ serial }) => serial,
    mergeRecords,
  );
  const names = mergeBy(
    [...a.names, ...(b.names ?? [])],
    ({ name }) => name,
    (x, y) => ({
      name: x.name,
      untilMs: Math.max(x.untilMs, y.untilMs),
      generation: Math.max(x.generation, y.generation),
    }),
  );

  // A revocation ends with its CA and not with the clock, which may be wrong.
  const kept = withoutSuperseded(certificates, nowMs).filter(
    (one) =>
      one.generation >= oldestGeneration && (one.revoked || nowMs < one.expiresMs + retentionMs),
  );

  // Each descendant is marked, since it can outlive that CA.
  const revoked = revokedFamilies(certificates);
  return {
    rotation,
    certificates: kept.map((one) => (descendsFrom(revoked, one) ? { ...one, revoked: true } : one)),
    names: names.filter(({ generation }) => generation >= oldestGeneration),
  };
}

/** Merges two records of the same certificate. */
export function mergeRecords(x: CertificateRecord, y: CertificateRecord): CertificateRecord {
  const order = x.expiresMs - y.expiresMs || x.generation - y.generation;
  const later = order >= 0 ? x : y;
  return { ...later, revoked: x.revoked || y.revoked, ...laterTerms(x.terms, y.terms) };
}

/** Prefers the terms of a remote issue, and then the greater fingerprint. */
function laterTerms(...all: (RecordedTerms | undefined)[]): Pick<CertificateRecord, "terms"> {
  const rank = ({ isRemote, fingerprint }: RecordedTerms): string =>
    (isRemote ? "1" : "0") + fingerprint;
  const [terms] = all.flatMap((one) => one ?? []).sort((x, y) => (rank(x) < rank(y) ? 1 : -1));
  return terms === undefined ? {} : { terms };
}

/** Removes renewed certificates that have expired, or exceed the limit of their family. */
function withoutSuperseded(
  records: readonly CertificateRecord[],
  nowMs: number,
): readonly CertificateRecord[] {
  const counts = new Map<string, number>();
  const superseded = new Set<CertificateRecord>();
  for (const one of records.toSorted((x, y) => y.expiresMs - x.expiresMs)) {
    const newer = counts.get(familyOf(one.serial)) ?? 0;
    counts.set(familyOf(one.serial), newer + 1);
    if (newer >= (nowMs < one.expiresMs ? familyRecordsMax : 1)) superseded.add(one);
  }
  return records.filter((one) => one.revoked || !superseded.has(one));
}

export function laterRotation(
  a: Rotation | undefined,
  b: Rotation | undefined,
): Rotation | undefined {
  if (a === undefined || b === undefined) return a ?? b;

  const order = a.generation - b.generation || a.phase - b.phase;
  if (order) return order > 0 ? a : b;
  if (a.id !== b.id) return a.id > b.id ? a : b;

  // Between two copies of one rotation, the earlier end of the overlap wins.
  const earlierByMs = (b.overlapEndsMs ?? 0) - (a.overlapEndsMs ?? 0);
  return earlierByMs >= 0 ? a : b;
}

/** The result is sorted by key, so that equal states have equal JSON. */
function mergeBy<T>(
  items: readonly T[],
  keyOf: (item: T) => string,
  merge: (a: T, b: T) => T,
): T[] {
  const byKey = new Map<string, T>();
  for (const item of items) {
    const known = byKey.get(keyOf(item));
    byKey.set(keyOf(item), known === undefined ? item : merge(known, item));
  }
  return [...byKey].sort(([x], [y]) => (x < y ? -1 : 1)).map(([, item]) => item);
}

const hasFields = (value: unknown, types: Readonly<Record<string, string>>): boolean => {
  const fields = fieldsOf(value);
  return Object.entries(types).every(([name, type]) => typeof fields[name] === type);
};

function isRotation(value: unknown): boolean {
  const { authorities, previous, formerFingerprints, removedMembers } = fieldsOf(value);
  return (
    hasFields(value, { generation: "number", phase: "number", overlapMs: "number" }) &&
    hasFields(value, { id: "string", crossCertificate: "string" }) &&
    [formerFingerprints, removedMembers].every(Array.isArray) &&
    authorityNames.every(
      (name) =>
        hasFields(fieldsOf(authorities)[name], { cert: "string", key: "string" }) &&
        hasFields(previous, { [name]: "string" }),
    )
  );
}

function hasValidTerms(record: unknown): boolean {
  const { terms } = fieldsOf(record);
  const types = { lifetimeMs: "number", fingerprint: "string", isRemote: "boolean" };
  return terms === undefined || (hasFields(terms, types) && Array.isArray(fieldsOf(terms).origins));
}

const commonTypes = { name: "string", generation: "number" };
const recordTypes = { ...commonTypes, serial: "string", expiresMs: "number", revoked: "boolean" };

export const isCertificateRecord = (value: unknown): value is CertificateRecord =>
  hasFields(value, recordTypes) && hasValidTerms(value);

export const isNameRevocation = (value: unknown): value is NameRevocation =>
  hasFields(value, { ...commonTypes, untilMs: "number" });

export function isTrustState(value: unknown): value is TrustState {
  const { rotation, certificates, names } = fieldsOf(value);
  return (
    (rotation === undefined || isRotation(rotation)) &&
    Array.isArray(certificates) &&
    certificates.every(isCertificateRecord) &&
    Array.isArray(names) &&
    names.every(isNameRevocation)
  );
}
