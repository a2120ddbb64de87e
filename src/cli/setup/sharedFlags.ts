// The flags of a member that a joining member should repeat.
import { shellWord } from "../../base/text/shellWord.ts";
import { serverSettings } from "../../server/host/settings.ts";
import { sharedSettings } from "../../server/metrics/doctorFamilies.ts";
import type { Flags } from "../../setup/setupRecord.ts";

/**
 * `doctor` does not compare these, but a check or restriction on one member alone has little
 * effect.
 */
const others = [
  "auth-token-ttl",
  "bcrypt-cost",
  "cipher-suites",
  "client-cert-allowed-hostname",
  "client-crl-file",
  "compact-hash-check-enabled",
  "compact-hash-check-time",
  "corrupt-check-time",
  "cors",
  "feature-gates",
  "initial-corrupt-check",
  "peer-cert-allowed-cn",
  "peer-cert-allowed-hostname",
  "peer-crl-file",
  "tls-max-version",
  "tls-min-version",
  "ui",
];

/** @returns words for a shell. */
export const sharedFlags = (stored: Flags): readonly string[] =>
  Object.entries(stored)
    .filter(([flag]) => flag in sharedSettings(serverSettings()) || others.includes(flag))
    .map(([flag, text]) => `--${flag}=${shellWord(text)}`);
