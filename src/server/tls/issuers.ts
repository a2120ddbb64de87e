// The trusted issuers of certificates, in the form that OpenSSL needs.
import type { X509Certificate } from "node:crypto";
import { isValidNow, permits } from "../../net/directIssuer.ts";
import { formatPem } from "../../net/systemIssuers.ts";

/** The object identifiers of the purposes, in DER. */
const encodedPurposes = [
  ["serverAuth", "06082b06010505070301"],
  ["clientAuth", "06082b06010505070302"],
] as const;

/**
 * PEM in which each certificate may end a chain, even if another authority signed it. Otherwise
 * OpenSSL requires a root at the end, and Node's servers have no option for that.
 *
 * OpenSSL then checks neither the dates nor the purposes of that certificate. The list therefore
 * has only those that are valid now, each trusted for its own purposes. Unlike an empty text, an
 * empty list does not make Node.js use its own roots.
 */
export function asAnchors(issuers: readonly X509Certificate[]): string[] {
  return issuers.filter(isValidNow).map(formatAnchor);
}

function formatAnchor({ raw, keyUsage: extendedUsages }: X509Certificate): string {
  const purposes = encodedPurposes.filter(([purpose]) => permits({ extendedUsages }, purpose));
  const ids = Buffer.from(purposes.map(([, id]) => id).join(""), "hex");
  // OpenSSL's trust settings follow the certificate, as `SEQUENCE { SEQUENCE { purposes } }`.
  const header = Buffer.of(0x30, ids.length + 2, 0x30, ids.length);
  return formatPem("TRUSTED CERTIFICATE", Buffer.concat([raw, header, ids]));
}
