// The trusted issuers of certificates in a file.
import type { X509Certificate } from "node:crypto";
import { readCertificates } from "./certificateFiles.ts";

/** @throws {CertificateFileError} for an unusable file. */
export function issuersOfFile(path: string): readonly X509Certificate[] {
  return readCertificates(path);
}

/** `SEQUENCE { SEQUENCE { serverAuth, clientAuth } }`: OpenSSL's trust settings. */
const trustedForTls = Buffer.from("3016301406082b0601050507030106082b06010505070302", "hex");

/**
 * PEM in which each certificate may end a chain, even if another authority signed it. Otherwise
 * OpenSSL requires a root at the end, and Node's servers have no option for that.
 */
export function asAnchors(issuers: readonly X509Certificate[]): string {
  return issuers.map(formatAnchor).join("");
}

function formatAnchor({ raw }: X509Certificate): string {
  const base64 = Buffer.concat([raw, trustedForTls]).toString("base64");
  const lines = base64.match(/.{1,64}/g) ?? [];
  return [
    "-----BEGIN TRUSTED CERTIFICATE-----",
    ...lines,
    "-----END TRUSTED CERTIFICATE-----\n",
  ].join("\n");
}
