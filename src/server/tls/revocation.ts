// Certificate revocation lists (RFC 5280, section 5), used as in etcd: serials are looked up, but
// neither the age nor the signature of a list is checked.
import type { X509Certificate } from "node:crypto";
import type { Name } from "@peculiar/asn1-x509";
import { loadX509 } from "../libraries.ts";
import { CertificateFileError, pemBlocks, pemBytes, readBytes } from "./certificateFiles.ts";

interface RevocationList {
  readonly issuer: string;
  readonly serials: ReadonlySet<bigint>;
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
  revokedOf(chain: readonly X509Certificate[]): X509Certificate | undefined {
    return chain.find((certificate, at) => this.#isRevoked(certificate, at === 0));
  }

  // Serials are unique only for one issuer, so its own lists decide if there are any. Otherwise any
  // list with the serial revokes the certificate itself, as in etcd.
  #isRevoked(certificate: X509Certificate, isFirst: boolean): boolean {
    const serial = serialOf(certificate);
    const matches = this.#lists.filter(({ serials }) => serials.has(serial));
    if (matches.length === 0) return false;
    const issuer = issuerOf(certificate);
    const isOwn = (list: RevocationList): boolean => list.issuer === issuer;
    return issuer === undefined || matches.some(isOwn) || (isFirst && !this.#lists.some(isOwn));
  }
}

const serialOf = ({ serialNumber: hex }: X509Certificate): bigint =>
  hex.startsWith("-") ? -BigInt(`0x${hex.slice(1)}`) : BigInt(`0x${hex}`);

/** @returns undefined for a certificate that OpenSSL accepts although it is malformed. */
function issuerOf({ raw }: X509Certificate): string | undefined {
  const { AsnConvert, Certificate } = loadX509();
  try {
    return nameKey(AsnConvert.parse(raw, Certificate).tbsCertificate.issuer);
  } catch {
    return undefined;
  }
}

function listOf(der: Buffer): RevocationList {
  const { AsnConvert, CertificateList } = loadX509();
  // The default limits would reject a list with more than about 3,000 entries.
  const berOptions = { maxNodes: der.length, maxContentLength: der.length };
  const { tbsCertList } = AsnConvert.parse(der, CertificateList, { berOptions });
  const serials = (tbsCertList.revokedCertificates ?? []).map(({ userCertificate: bytes }) =>
    BigInt.asIntN(8 * bytes.byteLength, BigInt(`0x${Buffer.from(bytes).toString("hex")}`)),
  );
  return { issuer: nameKey(tbsCertList.issuer), serials: new Set(serials) };
}

/** Equal for equal names, whichever ASN.1 string types encode them. */
const nameKey = (name: Name): string =>
  JSON.stringify([...name].map((part) => [...part].map(({ type, value }) => `${type}=${value}`)));
