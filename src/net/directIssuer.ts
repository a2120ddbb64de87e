// The second check, for certificates that OpenSSL rejects and Go accepts: one with its CA's subject,
// one whose CA has another key identifier by now, or one with an nsCertType. It accepts only what
// the key of a trusted CA has signed directly, and never more than Go's crypto/x509 does.
import type { X509Certificate } from "node:crypto";
import { type CertificateFields, readFields, UnsupportedCertificate } from "./certificateFields.ts";

export type Purpose = "serverAuth" | "clientAuth";

export interface CertificateFault {
  /** The cause, unless no trusted CA has signed the certificate. */
  readonly reason?: string;
  /** OpenSSL's error code that says the same. */
  readonly code?: string;
}

export const signedByTrustedCa = "a trusted CA has signed it";

const purposeIds = { serverAuth: "1.3.6.1.5.5.7.3.1", clientAuth: "1.3.6.1.5.5.7.3.2" };
const anyPurposeId = "2.5.29.37.0";
const tlsKeyUsages = ["digitalSignature", "keyEncipherment", "keyAgreement"];
/** RSA (PKCS #1 v1.5) and ECDSA with SHA-256, SHA-384 or SHA-512, and Ed25519. */
const signatureIds =
  /^(1\.2\.840\.113549\.1\.1\.1[123]|1\.2\.840\.10045\.4\.3\.[234]|1\.3\.101\.112)$/;

const pssId = "1.2.840.113549.1.1.10";
/** The parameters of RSA-PSS that Go accepts: MGF1 with the same hash, and a salt of that length. */
const pssParameters = [
  ["01", "20"],
  ["02", "30"],
  ["03", "40"],
].map(([sha2Id, saltBytes]) => {
  const hash = `30..06096086480165030402${sha2Id}(0500)?`;
  return new RegExp(`^30..a0..${hash}a1..30..06092a864886f70d010108${hash}a2030201${saltBytes}$`);
});

/**
 * The caller must still check revocation, and names with `coversHost`.
 * @returns undefined if the certificate is accepted.
 */
export function checkDirectIssuer(
  certificate: X509Certificate,
  trusted: readonly X509Certificate[],
  purpose: Purpose,
): CertificateFault | undefined {
  if (trusted.some(({ raw }) => raw.equals(certificate.raw))) {
    return checkCertificate(certificate, purpose);
  }

  // The signature comes first, so that a stranger's certificate never reaches the parser.
  const signers = signersOf(certificate, trusted);
  if (signers.length === 0) return {};
  return checkCertificate(certificate, purpose) ?? checkSigners(certificate, signers, purpose, 0);
}

/**
 * Applies the same rules to each link of a chain that has passed OpenSSL or the second check. This
 * is required for a host name that only Go's rules match.
 *
 * @param trusted is empty if the trusted CAs are unknown. The chain then ends with its root.
 */
export function checkEachLink(
  chain: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
  purpose: Purpose,
): CertificateFault | undefined {
  const [leaf] = chain;
  if (leaf === undefined) return {};

  const anchors = trusted.length > 0 ? trusted : chain.slice(-1);
  const directFault = checkDirectIssuer(leaf, anchors, purpose);
  if (directFault === undefined || directFault.reason !== undefined) return directFault;

  for (const [at, certificate] of chain.entries()) {
    const anchoring = signersOf(certificate, anchors);
    const isLast = anchoring.length > 0;
    const signers = isLast ? anchoring : signersOf(certificate, chain.slice(at + 1, at + 2));
    const fault = checkSigners(certificate, signers, purpose, at);
    if (fault !== undefined) return fault;
    if (isLast) return checkCertificate(leaf, purpose);
  }
  return {};
}

/** The candidates that have the name of the certificate's issuer, and whose key has signed it. */
export function signersOf(
  certificate: X509Certificate,
  candidates: readonly X509Certificate[],
): readonly X509Certificate[] {
  return candidates.filter((candidate) => {
    try {
      return candidate.subject === certificate.issuer && certificate.verify(candidate.publicKey);
    } catch {
      // OpenSSL cannot read the key.
      return false;
    }
  });
}

/** @returns a suffix for OpenSSL's error; "" if it would add nothing. */
export function describeFault({ reason, code }: CertificateFault, opensslCode = ""): string {
  if (reason === undefined || code === opensslCode) return "";
  return `; ${signedByTrustedCa}, but ${reason}`;
}

export function isValidNow({ validFrom, validTo }: X509Certificate): boolean {
  const now = Date.now();
  return Date.parse(validFrom) <= now && now <= Date.parse(validTo);
}

function checkCertificate(
  certificate: X509Certificate,
  purpose: Purpose,
): CertificateFault | undefined {
  if (!isValidNow(certificate)) {
    return Date.now() < Date.parse(certificate.validFrom)
      ? { reason: "it is not yet valid", code: "CERT_NOT_YET_VALID" }
      : { reason: "it has expired", code: "CERT_HAS_EXPIRED" };
  }

  return checkFields("it", certificate, (fields) => {
    if (!permits(fields, purpose)) {
      return { reason: `its extended key usage lacks ${purpose}`, code: "INVALID_PURPOSE" };
    }
    // Go ignores the key usage, and some CAs issue client certificates without one for TLS.
    if (purpose === "clientAuth") return undefined;

    const { keyUsages = tlsKeyUsages } = fields;
    if (keyUsages.some((usage) => tlsKeyUsages.includes(usage))) return undefined;
    return { reason: "its key usage lacks digitalSignature" };
  });
}

/** One signer suffices: a file may have both the expired and the renewed certificate of a CA. */
function checkSigners(
  certificate: X509Certificate,
  signers: readonly X509Certificate[],
  purpose: Purpose,
  casBelow: number,
): CertificateFault | undefined {
  return checkFields("it", certificate, (fields) => {
    if (!hasSupportedSignature(fields)) {
      return { reason: `it has the unsupported signature algorithm ${fields.signatureAlgorithm}` };
    }

    const faults = signers.map((signer) =>
      checkFields("the CA", signer, (ca) => {
        if (!ca.subject.equals(fields.issuer)) {
          return { reason: "it encodes the CA's name differently" };
        }
        if (ca.subject.equals(fields.subject) && signer.publicKey.equals(certificate.publicKey)) {
          return { reason: "it has both the subject and the key of the CA" };
        }
        if (!isValidNow(signer)) return { reason: "the CA has expired, or is not yet valid" };
        return checkAuthority(ca, purpose, casBelow);
      }),
    );
    return faults.includes(undefined) ? undefined : (faults[0] ?? {});
  });
}

function hasSupportedSignature(fields: CertificateFields): boolean {
  if (fields.signatureAlgorithm !== pssId) return signatureIds.test(fields.signatureAlgorithm);
  return pssParameters.some((pattern) => pattern.test(fields.signatureParameters));
}

function checkAuthority(
  ca: CertificateFields,
  purpose: Purpose,
  casBelow: number,
): CertificateFault | undefined {
  const maySign = ca.keyUsages?.includes("keyCertSign") ?? true;
  if (!ca.isCa) return { reason: "the CA's basic constraints lack CA:true" };
  if (!maySign) return { reason: "the CA's key usage lacks keyCertSign" };
  if (!permits(ca, purpose)) return { reason: `the CA's extended key usage lacks ${purpose}` };
  if (casBelow > ca.pathLengthMax) return { reason: "the CA's path length is exceeded" };
  return undefined;
}

/** Any error is a rejection. */
function checkFields(
  subject: string,
  certificate: X509Certificate,
  check: (fields: CertificateFields) => CertificateFault | undefined,
): CertificateFault | undefined {
  try {
    return check(readFields(certificate));
  } catch (error) {
    const fault = error instanceof UnsupportedCertificate ? error.message : "cannot be parsed";
    return { reason: `${subject} ${fault}` };
  }
}

export const permits = (
  { extendedUsages = [anyPurposeId] }: Pick<CertificateFields, "extendedUsages">,
  purpose: Purpose,
): boolean => extendedUsages.includes(purposeIds[purpose]) || extendedUsages.includes(anyPurposeId);
