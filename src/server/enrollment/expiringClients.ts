// Finds the users whose newest client certificate expires soon.
import type { AuthState } from "../../state/auth/authState.ts";
import type { CertificateRecord, TrustState } from "./trustState.ts";

const warningMsMax = 30 * 86_400_000;
/** A shorter lifetime is deliberate. */
const lifetimeMsMin = 30 * 86_400_000;
/** Limits the number of series in the metrics. */
const clientsMax = 100;

export type ExpiringClient = Pick<CertificateRecord, "name" | "expiresMs">;

/** @returns the earliest first. An expired certificate is included for as long as it is listed. */
export function expiringClients(
  { certificates }: TrustState,
  { isEnabled, users }: Pick<AuthState, "isEnabled" | "users">,
  nowMs: number,
): readonly ExpiringClient[] {
  const newest = new Map<string, CertificateRecord>();
  for (const record of certificates) {
    const { name, revoked, expiresMs } = record;
    if (!revoked && expiresMs > (newest.get(name)?.expiresMs ?? 0)) newest.set(name, record);
  }
  const isExpiring = ({ name, expiresMs, terms }: CertificateRecord): boolean => {
    // The record of an earlier release has no lifetime until its certificate is used again.
    const { lifetimeMs = Infinity } = terms ?? {};
    if (lifetimeMs < lifetimeMsMin || (isEnabled && !users.has(name))) return false;
    // `credentials renew --daemon` renews when a third remains.
    return expiresMs - nowMs < Math.min(warningMsMax, lifetimeMs / 4);
  };
  const expiring = [...newest.values()].filter(isExpiring);
  return expiring.sort((a, b) => a.expiresMs - b.expiresMs).slice(0, clientsMax);
}
