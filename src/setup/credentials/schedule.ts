// Decides when a client's certificate is renewed, for the daemon and for the typed client.
import { X509Certificate } from "node:crypto";
import { expiresMsOf, fingerprintOf, parseClientTerms } from "../../protocol/clientTerms.ts";

/** Interval at which a member is asked whether the CAs or members have changed. */
const pollMs = 10_000;
/** A cluster can have thousands of idle programs, so each asks less often as it gets older. */
const programPollMsMax = 60_000;
const programPollsPerAge = 10;
export const retryMsMin = 200;

/**
 * Processes that started or failed together must not keep asking together.
 * @param lifetimeMs shortens the interval, so that ten attempts fit before the expiry.
 * @param programAgeMs the time for which a typed client has run.
 */
export function choosePollMs(lifetimeMs = Infinity, programAgeMs = 0): number {
  const usualMs = Math.min(Math.max(pollMs, programAgeMs / programPollsPerAge), programPollMsMax);
  return Math.min(usualMs, Math.max(retryMsMin, lifetimeMs / 30)) * (0.5 + Math.random() / 2);
}

/** A renewal is due when a third of the lifetime remains. */
export const findDueMs = (certificate: X509Certificate): number =>
  expiresMsOf(certificate) - parseClientTerms(certificate).lifetimeMs / 3;

const certificatePattern = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

const parseCas = (ca: string): readonly X509Certificate[] =>
  (ca.match(certificatePattern) ?? []).map((text) => new X509Certificate(text));

/**
 * Separates the cluster's present and former CAs from those that a person has added to a CA file.
 * @param response that of the method Authorities.
 */
export function splitCas(
  ca: string,
  { fingerprints }: Readonly<Record<string, unknown>>,
): { readonly own: string; readonly added: string } {
  const { own = [], added = [] } = Object.groupBy(parseCas(ca), (one) =>
    Array.isArray(fingerprints) && !fingerprints.includes(fingerprintOf(one)) ? "added" : "own",
  );
  return { own: own.join(""), added: added.join("") };
}

/**
 * @param ca the text of the directory's CA file.
 * @param response that of the method Authorities.
 * @returns the time until a renewal is due, by the member's clock; 0 if the CAs have changed.
 */
export function findRemainingMs(
  certificate: X509Certificate,
  ca: string,
  response: Readonly<Record<string, unknown>>,
): number {
  const own = parseCas(ca);
  const isCurrent =
    own.join("") === response.ca && own.some(({ publicKey }) => certificate.verify(publicKey));
  return isCurrent ? Math.max(0, findDueMs(certificate) - Number(response.nowMs)) : 0;
}
