// Creates a key and a self-signed certificate for --auto-tls.
import { generateKeyPairSync, randomBytes, sign, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { Extension } from "@peculiar/asn1-x509";
import { loadX509 } from "../libraries.ts";
import type { CertificatePair } from "./certificateFiles.ts";

const dayMs = 86_400_000;
const yearMs = 365 * dayMs;
const organizationOid = "2.5.4.10";
const ecdsaWithSha256Oid = "1.2.840.10045.4.3.2";

/** @param hosts names and addresses for which the certificate is valid. */
export function makeCertificate(
  hosts: readonly string[],
  nowMs: number,
  validYears = 1,
): CertificatePair {
  const { AsnConvert, ...x509 } = loadX509();
  const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const signatureAlgorithm = new x509.AlgorithmIdentifier({ algorithm: ecdsaWithSha256Oid });
  const value = new x509.AttributeValue({ utf8String: "quorlet" });
  const organization = new x509.AttributeTypeAndValue({ type: organizationOid, value });
  const name = new x509.Name([new x509.RelativeDistinguishedName([organization])]);
  const spki = publicKey.export({ type: "spki", format: "der" });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The first byte keeps the number positive and its encoding minimal.
    serialNumber: Uint8Array.of(0x40, ...randomBytes(15)).buffer,
    signature: signatureAlgorithm,
    issuer: name,
    subject: name,
    validity: new x509.Validity({
      notBefore: new Date(nowMs - dayMs),
      notAfter: new Date(nowMs + validYears * yearMs),
    }),
    subjectPublicKeyInfo: AsnConvert.parse(spki, x509.SubjectPublicKeyInfo),
    extensions: new x509.Extensions(extensionsFor(hosts)),
  });
  const signature = sign("sha256", Buffer.from(AsnConvert.serialize(tbsCertificate)), privateKey);
  const signatureValue = Uint8Array.from(signature).buffer;
  const certificate = new x509.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue });
  return {
    cert: new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString(),
    key: `${privateKey.export({ type: "pkcs8", format: "pem" })}`,
  };
}

function extensionsFor(hosts: readonly string[]): Extension[] {
  const { AsnConvert, OctetString, ...x509 } = loadX509();
  const extension = (extnID: string, value: object, critical = false): Extension =>
    new x509.Extension({
      extnID,
      critical,
      extnValue: new OctetString(AsnConvert.serialize(value)),
    });
  const names = hosts.map(
    (host) =>
      new x509.GeneralName(isIP(host) ? { iPAddress: host.replace(/%.*/, "") } : { dNSName: host }),
  );
  const { digitalSignature, keyCertSign } = x509.KeyUsageFlags;
  const purposes = [x509.id_kp_serverAuth, x509.id_kp_clientAuth];
  return [
    // Clients can also use the certificate as their trusted CA.
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: true }), true),
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(digitalSignature | keyCertSign), true),
    extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(purposes)),
    extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names)),
  ];
}
