// Creates a P-256 key and an X.509 certificate for it.
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from "node:crypto";
import { isIP } from "node:net";
import type {
  Extension,
  Name,
  SubjectPublicKeyInfo,
  TBSCertificate,
  Time,
} from "@peculiar/asn1-x509";
import { loadX509 } from "../base/x509Library.ts";
import type { CertificatePair } from "../net/certificateFiles.ts";
import { backdateMs } from "../protocol/clientTerms.ts";
import { newPrivateKey, privateKeyText } from "./privateKey.ts";

export const yearMs = 365 * 86_400_000;
const organizationOid = "2.5.4.10";
const commonNameOid = "2.5.4.3";
const ecdsaWithSha256Oid = "1.2.840.10045.4.3.2";

export interface CertificateRequest {
  readonly commonName?: string;
  /** Names and addresses for which the certificate is valid. */
  readonly hosts?: readonly string[];
  readonly purposes?: readonly ("serverAuth" | "clientAuth")[];
  readonly isCa?: boolean;
  /** Without an issuer, the certificate is self-signed. */
  readonly issuer?: CertificatePair;
  /** An existing private key to certify. Default: a new one. */
  readonly key?: string;
  /** The first bytes of the serial number, in hexadecimal. The others are random. */
  readonly serialPrefix?: string | undefined;
  readonly nowMs?: number;
  readonly validMs: number;
}

export function issueCertificate(request: CertificateRequest): CertificatePair {
  const privateKey = request.key === undefined ? newPrivateKey() : createPrivateKey(request.key);
  const key = privateKeyText(privateKey);
  return { cert: certify(createPublicKey(privateKey), request.issuer?.key ?? key, request), key };
}

/** @param signingKey the private key of `request.issuer`, or else that of `publicKey`. */
export function certify(
  publicKey: KeyObject,
  signingKey: string | KeyObject,
  request: CertificateRequest,
): string {
  const { AsnConvert, ...x509 } = loadX509();
  // The default prefix keeps the serial number positive and its encoding minimal.
  const { issuer, serialPrefix = "40", nowMs = Date.now(), validMs } = request;
  const serial = randomBytes(16);
  serial.write(serialPrefix, "hex");

  const signatureAlgorithm = new x509.AlgorithmIdentifier({ algorithm: ecdsaWithSha256Oid });
  const spki = publicKey.export({ type: "spki", format: "der" });
  const subjectPublicKeyInfo = AsnConvert.parse(spki, x509.SubjectPublicKeyInfo);
  const subject = buildSubject(request.commonName);
  const parent = issuer && parsedIssuer(issuer);

  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    serialNumber: Uint8Array.from(serial).buffer,
    signature: signatureAlgorithm,
    issuer: parent?.subject ?? subject,
    subject,
    validity: Object.assign(new x509.Validity(), {
      // A CA is valid from 1970, so that a wrong clock at its creation cannot delay its validity.
      notBefore: toX509Time(request.isCa ? 0 : nowMs - backdateMs),
      notAfter: toX509Time(nowMs + validMs),
    }),
    subjectPublicKeyInfo,
    extensions: new x509.Extensions(extensionsFor(request, subjectPublicKeyInfo, parent)),
  });

  const signed = Buffer.from(AsnConvert.serialize(tbsCertificate));
  const signatureValue = Uint8Array.from(sign("sha256", signed, signingKey)).buffer;
  const certificate = new x509.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue });
  return new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString();
}

const parsedIssuers = new WeakMap<CertificatePair, TBSCertificate>();

/** The result is cached, since parsing takes as long as the rest of `certify`. */
function parsedIssuer(issuer: CertificatePair): TBSCertificate {
  const { AsnConvert, Certificate } = loadX509();
  const parsed =
    parsedIssuers.get(issuer) ??
    AsnConvert.parse(new X509Certificate(issuer.cert).raw, Certificate).tbsCertificate;
  parsedIssuers.set(issuer, parsed);
  return parsed;
}

/**
 * RFC 5280 forbids fractions of a second. The library gets text, because it does not recognize a
 * Date from a test runner's sandbox.
 */
const toX509Time = (ms: number): Time =>
  new (loadX509().Time)(new Date(ms - (ms % 1000)).toISOString());

function buildSubject(commonName: string | undefined): Name {
  const x509 = loadX509();
  const part = (type: string, utf8String: string): Name[number] =>
    new x509.RelativeDistinguishedName([
      new x509.AttributeTypeAndValue({ type, value: new x509.AttributeValue({ utf8String }) }),
    ]);

  const parts = [part(organizationOid, "quorlet")];
  if (commonName !== undefined) parts.push(part(commonNameOid, commonName));
  return new x509.Name(parts);
}

function extensionsFor(
  { hosts = [], purposes = [], isCa = false }: CertificateRequest,
  key: SubjectPublicKeyInfo,
  parent: TBSCertificate | undefined,
): Extension[] {
  const { AsnConvert, OctetString, ...x509 } = loadX509();
  const extensions: Extension[] = [];
  const add = (extnID: string, value: object, critical = false): void => {
    const extnValue = new OctetString(AsnConvert.serialize(value));
    extensions.push(new x509.Extension({ extnID, critical, extnValue }));
  };

  const { digitalSignature, keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const usage = digitalSignature | (isCa ? keyCertSign | cRLSign : 0);
  add(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: isCa }), true);
  add(x509.id_ce_keyUsage, new x509.KeyUsage(usage), true);

  // Strict verifiers, such as Python's, require the key identifiers.
  add(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyId(key)));
  if (parent !== undefined) {
    const keyIdentifier = new x509.KeyIdentifier(keyId(parent.subjectPublicKeyInfo));
    add(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier }));
  }

  const oids = purposes.map((purpose) => x509[`id_kp_${purpose}`]);
  if (oids.length > 0) add(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(oids));
  const names = hosts.map((host) => new x509.GeneralName(alternativeName(host)));
  if (names.length > 0) add(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names));
  return extensions;
}

function alternativeName(host: string): { iPAddress: string } | { dNSName: string } {
  if (isIP(host) === 0) return { dNSName: host.replace(/\.$/, "") };
  // Certificates have no zones, as in fe80::1%eth0.
  return { iPAddress: host.replace(/%.*/, "") };
}

/** Method 1 of RFC 7093. Stored CA certificates depend on it. */
function keyId({ subjectPublicKey }: SubjectPublicKeyInfo): ArrayBuffer {
  const hash = createHash("sha256").update(Buffer.from(subjectPublicKey)).digest();
  return Uint8Array.from(hash.subarray(0, 20)).buffer;
}
