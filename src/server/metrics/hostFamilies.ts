// Metrics for the member's release, clock and peer certificate.
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { attempt } from "../../base/attempt.ts";
import type { MetricsText } from "../../telemetry/metricsText.ts";

/** The release is read at startup, since an upgrade replaces the file before the restart. */
export const ownRelease = attempt(
  (): string => createRequire(import.meta.url)("quorlet/package.json").version,
);

export function writeHost(text: MetricsText, peerCertFile: string | undefined): void {
  text.gauge("quorlet_build_info", "Release of Quorlet.", 1, { version: ownRelease ?? "unknown" });
  text.gauge("quorlet_time_seconds", "The member's clock, in Unix time.", Date.now() / 1_000);

  // A missing or partly written file must not fail the scrape.
  const expiry =
    peerCertFile && attempt(() => new X509Certificate(readFileSync(peerCertFile)).validToDate);
  if (!expiry) return;
  const help = "Expiry of the peer certificate, in Unix time.";
  text.gauge("quorlet_peer_certificate_expiry_seconds", help, expiry.getTime() / 1_000);
}
