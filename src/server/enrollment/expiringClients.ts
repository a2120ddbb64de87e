// Finds the users that lose access soon, because a certificate expires or its CA is retired.

import { familyOf } from "../../pki/clientCertificate.ts";
import {
  type CertificateRecord,
  markRevokedNames,
  Phase,
  type TrustState,
} from "../../pki/trustState.ts";
import type { AuthState } from "../../state/auth/authState.ts";

const warningMsMax = 30 * 86_400_000;
/** A shorter lifetime is deliberate, so its end causes no warning. */
const lifetimeMsMin = 30 * 86_400_000;
/** Limits the number of series in the metrics. */
const clientsMax = 100;

/** `expiresMs` is the time at which the access ends. */
export type ExpiringClient = Pick<CertificateRecord, "name" | "expiresMs">;

/** Returns the earliest expiry first. An expired certificate counts for as long as it is listed. */
export function expiringClients(
  stored: TrustState,
  { isEnabled, users }: Pick<AuthState, "isEnabled" | "users">,
  nowMs: number,
): readonly ExpiringClient[] {
  const state = { ...stored, certificates: markRevokedNames(stored) };
  const newest = new Map<string, CertificateRecord>();
  for (const record of state.certificates) {
    const { name, revoked, expiresMs } = record;
    if (!revoked && expiresMs > (newest.get(name)?.expiresMs ?? 0)) newest.set(name, record);
  }

  const isExpiring = ({ expiresMs, terms }: CertificateRecord): boolean => {
    // The record of an earlier release has no lifetime until its certificate is used again.
    const { lifetimeMs = Infinity } = terms ?? {};
    if (lifetimeMs < lifetimeMsMin) return false;
    // `credentials renew --daemon` renews when a third remains, so it never reaches a quarter.
    return expiresMs - nowMs < Math.min(warningMsMax, lifetimeMs / 4);
  };
  const endingSoon = [
    ...[...newest.values()].filter(isExpiring),
    ...lockedOutByRotation(state, nowMs),
  ];

  const ends = new Map<string, number>();
  for (const { name, expiresMs } of endingSoon) {
    if (!isEnabled || users.has(name)) {
      ends.set(name, Math.min(expiresMs, ends.get(name) ?? Infinity));
    }
  }

  const expiring = [...ends].map(([name, expiresMs]) => ({ name, expiresMs }));
  return expiring.sort((a, b) => a.expiresMs - b.expiresMs).slice(0, clientsMax);
}

/**
 * Each holder of a user's certificates must renew its own. If the user has a family that began with
 * the new CA, that is taken to replace the others.
 */
function lockedOutByRotation(
  { rotation, certificates }: TrustState,
  nowMs: number,
): readonly ExpiringClient[] {
  const endsMs = rotation?.overlapEndsMs ?? Infinity;
  if (rotation?.phase !== Phase.overlap || endsMs - nowMs >= warningMsMax) return [];

  const valid = certificates.filter(({ revoked }) => !revoked);
  const old = valid.filter(({ generation }) => generation < rotation.generation);
  const current = valid.filter(({ generation }) => generation >= rotation.generation);

  const familiesOf = (records: readonly CertificateRecord[]): ReadonlySet<string> =>
    new Set(records.map(({ serial }) => familyOf(serial)));
  const oldFamilies = familiesOf(old);
  const renewed = familiesOf(current);
  const reissued = new Set(
    current.flatMap(({ serial, name }) => (oldFamilies.has(familyOf(serial)) ? [] : [name])),
  );

  return old
    .filter((one) => one.expiresMs > endsMs && !renewed.has(familyOf(one.serial)))
    .flatMap(({ name }) => (reissued.has(name) ? [] : [{ name, expiresMs: endsMs }]));
}
