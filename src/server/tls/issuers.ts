// Trusted issuers of certificates: those of a file, or the system's, found as Go finds them.
import { X509Certificate } from "node:crypto";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { completeBlocks, pemBytes, readBytes, readCertificates } from "./certificateFiles.ts";

/** Where distributions keep their lists; only the first existing one is read. */
const systemFiles = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/tls/cacert.pem",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/ssl/cert.pem",
];
/** All files in all of these folders are read, too. */
const systemFolders = ["/etc/ssl/certs", "/etc/pki/tls/certs"];

export type Environment = Readonly<Record<string, string | undefined>>;

/** @throws {CertificateFileError} for an unusable file. */
export function issuersOfFile(path: string): readonly X509Certificate[] {
  return readCertificates(path);
}

/**
 * The system's trusted issuers. SSL_CERT_FILE and SSL_CERT_DIR replace the usual places;
 * NODE_EXTRA_CA_CERTS adds a file. Unreadable files are skipped.
 * @returns an empty list on systems that keep theirs elsewhere.
 */
export function issuersOfSystem(environment: Environment): readonly X509Certificate[] {
  const { SSL_CERT_FILE: file, SSL_CERT_DIR: folders, NODE_EXTRA_CA_CERTS: extra } = environment;
  const found = new Map<string, X509Certificate>();
  const add = (path: string): boolean => {
    const ders = certificatesAt(path);
    for (const der of ders ?? []) {
      const id = der.toString("latin1");
      const certificate = found.has(id) ? undefined : parsed(der);
      if (certificate !== undefined) found.set(id, certificate);
    }
    return ders !== undefined;
  };
  (file ? [file] : systemFiles).some(add);
  for (const folder of folders ? folders.split(":") : systemFolders) {
    for (const name of namesIn(folder)) add(join(folder, name));
  }
  if (extra) add(extra);
  return [...found.values()];
}

function certificatesAt(path: string): readonly Buffer[] | undefined {
  try {
    return completeBlocks(readBytes(path).toString("latin1"))
      .filter(({ label }) => label === "CERTIFICATE")
      .map(pemBytes);
  } catch {
    return undefined;
  }
}

function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

function parsed(der: Buffer): X509Certificate | undefined {
  try {
    return new X509Certificate(der);
  } catch {
    return undefined;
  }
}

/** `SEQUENCE { SEQUENCE { serverAuth, clientAuth } }`: OpenSSL's trust settings. */
const trustedForTls = Buffer.from("3016301406082b0601050507030106082b06010505070302", "hex");

/**
 * PEM in which each certificate may end a chain, even if another authority signed it. Otherwise
 * OpenSSL requires a root at the end, and Node's servers have no option for that.
 */
export function asAnchors(issuers: readonly X509Certificate[]): string {
  return issuers
    .map(({ raw }) => {
      const base64 = Buffer.concat([raw, trustedForTls]).toString("base64");
      const lines = base64.match(/.{1,64}/g) ?? [];
      return [
        "-----BEGIN TRUSTED CERTIFICATE-----",
        ...lines,
        "-----END TRUSTED CERTIFICATE-----\n",
      ];
    })
    .map((lines) => lines.join("\n"))
    .join("");
}
