// Why the certificate of a remote end is rejected.

export interface CertificateRejection {
  /**
   * - `chain`: the certificate does not lead to a trusted CA, or is not valid now.
   * - `holder`: there is no certificate, or its holder is not admitted.
   * - `revocationList`: the reason may name local files, so the remote end must not learn it.
   */
  readonly kind: "chain" | "holder" | "revocationList";
  readonly reason: string;
}

type Role = "client" | "server";

/** The beginnings of reasons. A peer receives them as text, and chooses a hint for its log. */
export const certificateTexts = {
  missing: (role: Role): string => `${role} didn't provide a certificate`,
  unverified: (role: Role): string => `failed to verify ${role} certificate`,
  notAllowed: (role: Role): string => `${role} certificate authentication failed`,
} as const;
