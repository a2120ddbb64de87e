// Reads certificates and keys from files as people and tools save them.
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { isError } from "../base/builtins.ts";
import { createDecoder, TextEncodingError } from "../base/text/text.ts";

/** A file that cannot be used; the message names it. */
export class CertificateFileError extends Error {
  override readonly name = "CertificateFileError";

  constructor(path: string, reason: string, options?: ErrorOptions) {
    super(`${path}: ${reason}`, options);
  }
}

export interface PemBlock {
  /** The type in the BEGIN line, such as "CERTIFICATE". */
  readonly label: string;
  /** The block in OpenSSL's form, without spaces around the lines. */
  readonly text: string;
}

/** A certificate and its private key, both in PEM. */
export interface CertificatePair {
  readonly cert: string;
  readonly key: string;
}

/** @throws {CertificateFileError} instead of the system's error. */
export function readBytes(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    const [, reason] = /^\w+: ([^,]+)/.exec(isError(error) ? error.message : "") ?? [];
    throw new CertificateFileError(path, reason ?? `${error}`, { cause: error });
  }
}

/**
 * The PEM blocks of a file; text around them is ignored.
 * @throws {CertificateFileError} for an unsupported encoding, or for a block without an end, as in
 * a partly written file.
 */
export function pemBlocks(path: string, bytes: Buffer): readonly PemBlock[] {
  const text = createDecoder(bytes, { fatal: false }).decode(bytes);
  const blocks = completeBlocks(text);
  if (blocks.length < text.split("-----BEGIN ").length - 1) {
    throw new CertificateFileError(path, "a PEM block has no END line");
  }
  if (blocks.length === 0 && text.includes("\0") && !startsLikeDer(bytes)) {
    throw new CertificateFileError(path, new TextEncodingError("nul").message);
  }
  return blocks;
}

/** The blocks that have both a BEGIN and an END line. */
export function completeBlocks(text: string): readonly PemBlock[] {
  const block = /-----BEGIN ([A-Z0-9 ]+)-----[^-]*(?:-(?!----)[^-]*)*-----END \1-----/g;
  return [...text.matchAll(block)].map(([whole, label = ""]) => ({
    label,
    text: whole.replace(/\s*[\r\n]\s*/g, "\n"),
  }));
}

const startsLikeDer = (bytes: Buffer): boolean => bytes[0] === 0x30;

/** The decoded bytes of a block. */
export function pemBytes({ text }: PemBlock): Buffer {
  return Buffer.from(text.replace(/-----[^-]+-----/g, ""), "base64");
}

/**
 * All certificates of a PEM file, or the one of a DER file; at least one.
 * @throws {CertificateFileError} for a file that is unreadable, damaged or without a certificate.
 */
export function readCertificates(path: string): readonly X509Certificate[] {
  const bytes = readBytes(path);
  const blocks = pemBlocks(path, bytes).filter(({ label }) =>
    /^(X509 |TRUSTED )?CERTIFICATE$/.test(label),
  );
  if (blocks.length === 0 && !startsLikeDer(bytes)) {
    throw new CertificateFileError(path, "the file contains no certificate");
  }

  try {
    const found = blocks.length === 0 ? [bytes] : blocks.map(pemBytes);
    return found.map((der) => new X509Certificate(der));
  } catch (error) {
    throw new CertificateFileError(path, "the file contains a malformed certificate", {
      cause: error,
    });
  }
}

/**
 * A certificate followed by those of its issuers, whatever their order in the file, and its key.
 * @throws {CertificateFileError} for files that are unreadable or do not belong together.
 */
export function readPair(certFile: string, keyFile: string): CertificatePair {
  const certificates = readCertificates(certFile);
  const key = readKey(keyFile);
  const own = certificates.find((certificate) => certificate.checkPrivateKey(key));
  if (own === undefined) {
    throw new CertificateFileError(
      keyFile,
      `the private key does not match any certificate in ${certFile}`,
    );
  }

  return {
    cert: chainFrom(own, certificates).join(""),
    key: `${key.export({ type: "pkcs8", format: "pem" })}`,
  };
}

/** Puts each certificate's issuer after it, if the file has it; the rest keeps its order. */
function chainFrom(
  own: X509Certificate,
  certificates: readonly X509Certificate[],
): readonly X509Certificate[] {
  const chain = [own];
  const rest = certificates.filter((certificate) => certificate !== own);

  let last = own;
  for (;;) {
    const issuer = rest.find((candidate) => last.checkIssued(candidate));
    if (issuer === undefined) break;
    rest.splice(rest.indexOf(issuer), 1);
    chain.push(issuer);
    last = issuer;
  }

  return [...chain, ...rest];
}

function readKey(path: string): KeyObject {
  const blocks = pemBlocks(path, readBytes(path));
  const block = blocks.find(({ label }) => label.endsWith("PRIVATE KEY"));
  if (block === undefined) {
    throw new CertificateFileError(path, "the file contains no private key in PEM");
  }
  if (block.label.startsWith("ENCRYPTED") || /^Proc-Type:.*ENCRYPTED/m.test(block.text)) {
    throw new CertificateFileError(
      path,
      "the private key is encrypted; only a key without a password can be used",
    );
  }

  try {
    return createPrivateKey(block.text);
  } catch (error) {
    throw new CertificateFileError(path, "the private key is malformed", { cause: error });
  }
}
