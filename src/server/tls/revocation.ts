// Certificate revocation lists (RFC 5280, section 5), used as in etcd: serials are looked up, but
// neither the age nor the signature of a list is checked.

import type { X509Certificate } from "node:crypto";
import type { Name } from "@peculiar/asn1-x509";
import type { BerReader } from "asn1";
import { attempt } from "../../base/attempt.ts";
import { loadX509 } from "../../base/x509Library.ts";
import {
  CertificateFileError,
  pemBlocks,
  pemBytes,
  readBytes,
} from "../../net/certificateFiles.ts";

interface RevocationList {
  readonly issuer: string;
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
      return new RevocationLists(found.map(parseList));
    } catch (error) {
      throw new CertificateFileError(
        path,
        "not a certificate revocation list in PEM or DER format",
        { cause: error },
      );
    }
  }

  /**
   * @param chain the other side's certificate, then those of its issuers, if any.
   * @returns the first revoked one.
   */
  findRevoked(chain: readonly X509Certificate[]): X509Certificate | undefined {
    return chain.find((certificate, at) => this.#isRevoked(certificate, at === 0));
  }

  // Serials are unique only for one issuer, so its own lists decide if there are any. Otherwise any
  // list with the serial revokes the certificate itself, as in etcd.
  #isRevoked(certificate: X509Certificate, isFirst: boolean): boolean {
    const serial = normalizeSerial(certificate);
    const matches = this.#lists.filter(({ serials }) => serials.has(serial));
    if (matches.length === 0) return false;

    const issuer = parseIssuer(certificate);
    const isOwn = (list: RevocationList): boolean => list.issuer === issuer;
    return issuer === undefined || matches.some(isOwn) || (isFirst && !this.#lists.some(isOwn));
  }
}

/** Returns signed lower-case hexadecimal without leading zeros, as the lists have it. */
const normalizeSerial = ({ serialNumber }: X509Certificate): string =>
  serialNumber.toLowerCase().replace(/^(-?)0+(?=.)/, "$1");

/** @returns undefined for a certificate that OpenSSL accepts although it is malformed. */
function parseIssuer({ raw }: X509Certificate): string | undefined {
  const { AsnConvert, Certificate } = loadX509();
  return attempt(() => nameKey(AsnConvert.parse(raw, Certificate).tbsCertificate.issuer));
}

/**
 * Uses a streaming reader. The schema parser needs over a second for 10,000 entries, and a reload
 * runs on the member's thread.
 */
function parseList(der: Buffer): RevocationList {
  const { AsnConvert, Ber, BerReader, Name } = loadX509();
  const sequence = Ber.Constructor | Ber.Sequence;
  const read = (reader: BerReader, tag: number): Buffer => {
    const content = reader.readString(tag, true);
    if (content === null) throw new RangeError("truncated DER value");
    return content;
  };
  const enter = (reader: BerReader): BerReader => new BerReader(read(reader, sequence));

  const list = enter(enter(new BerReader(der)));
  const skip = (tag: number): boolean => list.peek() === tag && read(list, tag).length > 0;
  const skipTime = (): boolean => skip(Ber.UTCTime) || skip(Ber.GeneralizedTime);

  // TBSCertList: [version], signature, issuer, thisUpdate, [nextUpdate], [revokedCertificates].
  skip(Ber.Integer);
  read(list, sequence);
  const { buffer, offset } = list;
  read(list, sequence);
  const issuer = nameKey(AsnConvert.parse(buffer.subarray(0, list.offset - offset), Name));
  if (!skipTime()) throw new RangeError("thisUpdate is missing");
  skipTime();

  const serials = new Set<string>();
  const entries = list.peek() === sequence ? enter(list) : undefined;
  while (entries !== undefined && entries.remain > 0) {
    const bytes = read(enter(entries), Ber.Integer);
    serials.add(BigInt.asIntN(8 * bytes.length, BigInt(`0x${bytes.toString("hex")}`)).toString(16));
  }
  return { issuer, serials };
}

/** Equal names get equal keys, whichever ASN.1 string types encode them. */
const nameKey = (name: Name): string =>
  JSON.stringify([...name].map((part) => [...part].map(({ type, value }) => `${type}=${value}`)));
