// Explains certificate date errors, which a wrong clock causes as often as an old certificate.
import type { PeerCertificate } from "node:tls";

/** Formats a time to the minute, so that repeated errors have the same text. */
const timeText = (ms: number): string => `${new Date(ms).toISOString().slice(0, 16)}Z`;

/** @returns a suffix for an error message; "" if the certificate is missing or valid now. */
export function validityDetail(certificate: Partial<PeerCertificate> | null): string {
  const fromMs = Date.parse(certificate?.valid_from ?? "");
  const toMs = Date.parse(certificate?.valid_to ?? "");
  const nowMs = Date.now();
  // A missing date is NaN, for which both comparisons are false.
  const isOutsideValidity = nowMs < fromMs || nowMs > toMs;
  if (!isOutsideValidity) return "";

  return `: it is valid from ${timeText(fromMs)} to ${timeText(toMs)}, and this host's time is ${timeText(nowMs)}`;
}
