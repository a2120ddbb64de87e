// The system's trusted issuers of certificates, found as Go finds them.
import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { attempt } from "../base/attempt.ts";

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

/**
 * The system's trusted issuers. SSL_CERT_FILE and SSL_CERT_DIR replace the usual places;
 * NODE_EXTRA_CA_CERTS adds a file. Unreadable files are skipped.
 * @returns an empty list on systems that keep theirs elsewhere.
 */
export const issuersOfSystem = (environment: NodeJS.ProcessEnv): readonly X509Certificate[] =>
  unparsedIssuers(environment).flatMap((der) => attempt(() => new X509Certificate(der)) ?? []);

/**
 * The same issuers in PEM, for a TLS context. They are not parsed, which is slow, since the context
 * skips invalid ones itself.
 */
export const systemIssuerTexts = (environment: NodeJS.ProcessEnv): string[] =>
  unparsedIssuers(environment).map((der) => formatPem("CERTIFICATE", der));

/** Windows keeps its list in no file, and a slim container image has none. */
export function lacksSystemIssuers(environment: NodeJS.ProcessEnv, files = systemFiles): boolean {
  if (environment.SSL_CERT_FILE) return false;
  if (process.platform === "win32") return true;
  return !environment.SSL_CERT_DIR && !files.some((file) => existsSync(file));
}

function unparsedIssuers(environment: NodeJS.ProcessEnv): readonly Buffer[] {
  const { SSL_CERT_FILE: file, SSL_CERT_DIR: folders, NODE_EXTRA_CA_CERTS: extra } = environment;
  const found = new Map<string, Buffer>();
  const add = (path: string): boolean => {
    const ders = certificatesAt(path);
    for (const der of ders ?? []) found.set(der.toString("latin1"), der);
    return ders !== undefined;
  };

  for (const path of file ? [file] : systemFiles) {
    const isReadable = add(path);
    if (isReadable) break;
  }
  for (const folder of folders ? folders.split(":") : systemFolders) {
    const names = attempt(() => readdirSync(folder)) ?? [];
    for (const name of names) add(join(folder, name));
  }
  if (extra) add(extra);
  return [...found.values()];
}

function certificatesAt(path: string): readonly Buffer[] | undefined {
  try {
    const blocks = readFileSync(path, "latin1").matchAll(
      /-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----/g,
    );
    return [...blocks].map(([, base64 = ""]) => Buffer.from(base64, "base64"));
  } catch {
    return undefined;
  }
}

export function formatPem(label: string, der: Buffer): string {
  const lines = der.toString("base64").replace(/.{1,64}/g, "$&\n");
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`;
}
