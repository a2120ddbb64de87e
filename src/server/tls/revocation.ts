// Certificate revocation lists (RFC 5280, section 5), used as in etcd: serials are looked up, but
// neither the age nor the signature of a list is checked.
import type { X509Certificate } from "node:crypto";
import { CertificateFileError, pemBlocks, pemBytes, readBytes } from "./certificateFiles.ts";
import { DerTag, type DerValue, derSequence, derValues } from "./der.ts";

interface RevocationList {
  /** DER of the issuer's name, as latin1 text. */
  readonly issuer: string;
  /** In hexadecimal, as in `X509Certificate`. */
  readonly serials: ReadonlySet<string>;
}

export class RevocationLists {
  readonly #lists: readonly RevocationList[];

  private constructor(lists: readonly RevocationList[]) {
    this.#lists = lists;
  }

  /**
   * Reads one or more lists in PEM, or one in DER.
   * @throws {CertificateFileError} for a file that is unreadable, damaged or without a list.
   */
  static read(path: string): RevocationLists {
    const bytes = readBytes(path);
    const blocks = pemBlocks(path, bytes).filter(({ label }) => label === "X509 CRL");
    try {
      const found = blocks.length === 0 ? [bytes] : blocks.map(pemBytes);
      return new RevocationLists(found.map(listOf));
    } catch (error) {
      throw new CertificateFileError(path, "it is not a revocation list", { cause: error });
    }
  }

  /**
   * @param shown the other side's certificate, then those of its issuers, if any.
   * @returns the first revoked one.
   */
  revokedOf(shown: readonly X509Certificate[]): X509Certificate | undefined {
    return shown.find((certificate, at) => this.#isRevoked(certificate, at === 0));
  }

  // Serials are unique only for one issuer, so its own lists decide if there are any. Otherwise any
  // list with the serial revokes the certificate itself, as in etcd.
  #isRevoked(certificate: X509Certificate, isFirst: boolean): boolean {
    const issuer = issuerOf(certificate);
    const own = this.#lists.filter((list) => list.issuer === issuer);
    const isAny = issuer === undefined || (own.length === 0 && isFirst);
    return (isAny ? this.#lists : own).some(({ serials }) => serials.has(certificate.serialNumber));
  }
}

/** @returns undefined for a certificate that OpenSSL accepts although it is not valid DER. */
function issuerOf({ raw }: X509Certificate): string | undefined {
  try {
    return issuerIn(bodyOf(raw));
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

// TBSCertList: [version], signature, issuer, thisUpdate, [nextUpdate], [revoked certificates], [extensions].
function listOf(der: Buffer): RevocationList {
  const body = bodyOf(der);
  const [, , thisUpdate, ...more] = body.filter(({ tag }) => tag !== DerTag.integer);
  if (thisUpdate?.tag !== DerTag.utcTime && thisUpdate?.tag !== DerTag.generalizedTime) {
    throw new RangeError("it has no time");
  }
  const revoked = more.find(({ tag }) => tag === DerTag.sequence);
  const entries = revoked === undefined ? [] : derSequence(revoked);
  return { issuer: issuerIn(body), serials: new Set(entries.map(serialIn)) };
}

/** The signed part, which comes first in both certificates and lists. */
function bodyOf(der: Buffer): readonly DerValue[] {
  const [signed] = derValues(der);
  return derSequence(derSequence(signed)[0]);
}

/** In both, the signature algorithm and the issuer are the first two sequences. */
function issuerIn(body: readonly DerValue[]): string {
  const [, issuer] = body.filter(({ tag }) => tag === DerTag.sequence);
  if (issuer === undefined) throw new RangeError("it has no issuer");
  return issuer.whole.toString("latin1");
}

function serialIn(entry: DerValue): string {
  const [serial] = derSequence(entry);
  if (serial?.tag !== DerTag.integer) throw new RangeError("a serial is missing");
  return serial.content
    .toString("hex")
    .toUpperCase()
    .replace(/^(00)+(?=.)/, "");
}
