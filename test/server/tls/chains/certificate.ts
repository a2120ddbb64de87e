// Encodes certificates byte by byte, so that tests can make those that no library would issue.
import { constants, generateKeyPairSync, type KeyObject, sign, X509Certificate } from "node:crypto";

export function der(tag: number, ...parts: readonly (Buffer | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)));
  const { length } = content;
  let header = [tag, length];
  if (length > 0x7f) header = [tag, 0x81, length];
  if (length > 0xff) header = [tag, 0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.from(header), content]);
}

export const hex = (text: string): Buffer => Buffer.from(text, "hex");
export const sequence = (...parts: readonly Buffer[]): Buffer => der(0x30, ...parts);
export const oid = (encoded: string): Buffer => der(6, hex(encoded));

/** A name with only a common name, by default as a UTF8String. */
export const commonName = (text: string | Buffer, tag = 0x0c): Buffer =>
  sequence(der(0x31, sequence(oid("550403"), der(tag, text))));

export const extension = (id: string, value: Buffer, isCritical = false): Buffer =>
  sequence(oid(id), hex(isCritical ? "0101ff" : ""), der(4, value));

export const dnsName = (name: string): Buffer => der(0x82, name);
export const altNames = (...names: readonly Buffer[]): Buffer =>
  extension("551d11", sequence(...names));
export const keyUsage = (bits: string): Buffer => extension("551d0f", der(3, hex(bits)), true);
export const basicConstraints = (content: string): Buffer =>
  extension("551d13", sequence(hex(content)), true);
export const extendedUsage = (...ids: readonly string[]): Buffer =>
  extension("551d25", sequence(...ids.map(oid)));
export const keyId = (id: string): Buffer => extension("551d0e", der(4, id));
export const authorityKeyId = (id: string): Buffer => extension("551d23", sequence(der(0x80, id)));
export const netscapeType = (bits: string, isCritical = false): Buffer =>
  extension("6086480186f8420101", der(3, hex(bits)), isCritical);

export const serverAuth = "2b06010505070301";
export const clientAuth = "2b06010505070302";

interface KeyPair {
  readonly publicKey: KeyObject;
  readonly privateKey: KeyObject;
}

export const newKey = (namedCurve = "P-256"): KeyPair => generateKeyPairSync("ec", { namedCurve });

export interface Draft {
  version: number;
  /** In hexadecimal. */
  serial: string;
  subject: Buffer;
  issuer: Buffer;
  /** Days from now. */
  validity: readonly [from: number, to: number];
  key: KeyPair;
  signer: KeyPair;
  hash: "sha1" | "sha224" | "sha256" | "sha384";
  /** If set, an RSA signer uses RSA-PSS, with a salt of this length. */
  saltBytes?: number;
  /** By any name, so that a change can replace or remove one. */
  extensions: Record<string, Buffer | undefined>;
}

const rsaIds = { sha1: "05", sha224: "0e", sha256: "0b", sha384: "0c" };
const ecdsaIds = { sha1: "01", sha224: "0301", sha256: "0302", sha384: "0303" };

const hashIds = {
  sha1: "2b0e03021a",
  sha224: "608648016503040204",
  sha256: "608648016503040201",
  sha384: "608648016503040202",
};

function encodePss(hash: Draft["hash"], saltBytes: number): Buffer {
  const hashAlgorithm = sequence(oid(hashIds[hash]), der(5));
  const parameters = sequence(
    der(0xa0, hashAlgorithm),
    der(0xa1, sequence(oid("2a864886f70d010108"), hashAlgorithm)),
    der(0xa2, der(2, Buffer.of(saltBytes))),
  );
  return sequence(oid("2a864886f70d01010a"), parameters);
}

function encodeAlgorithm({ signer, hash, saltBytes }: Draft): Buffer {
  const type = signer.publicKey.asymmetricKeyType;
  if (type === "rsa" && saltBytes !== undefined) return encodePss(hash, saltBytes);
  if (type === "rsa") return sequence(oid(`2a864886f70d0101${rsaIds[hash]}`), der(5));
  if (type === "ec") return sequence(oid(`2a8648ce3d04${ecdsaIds[hash]}`));
  return sequence(oid(type === "ed25519" ? "2b6570" : "2b6571"));
}

function encodeTime(days: number): Buffer {
  const digits = new Date(Date.now() + days * 86_400_000)
    .toISOString()
    .replace(/\D/g, "")
    .slice(0, 14);
  return digits < "2050" ? der(0x17, `${digits.slice(2)}Z`) : der(0x18, `${digits}Z`);
}

export function encodeCertificate(draft: Draft): X509Certificate {
  const algorithm = encodeAlgorithm(draft);
  const extensions = Object.values(draft.extensions).filter((one) => one !== undefined);
  const body = sequence(
    draft.version === 1 ? hex("") : der(0xa0, der(2, Buffer.of(draft.version - 1))),
    der(2, hex(draft.serial)),
    algorithm,
    draft.issuer,
    sequence(...draft.validity.map(encodeTime)),
    draft.subject,
    draft.key.publicKey.export({ type: "spki", format: "der" }),
    extensions.length === 0 ? hex("") : der(0xa3, sequence(...extensions)),
  );

  const { privateKey } = draft.signer;
  const pss = privateKey.asymmetricKeyType === "rsa" &&
    draft.saltBytes !== undefined && {
      padding: constants.RSA_PKCS1_PSS_PADDING,
      saltLength: draft.saltBytes,
    };
  const signature = sign(privateKey.asymmetricKeyType?.startsWith("ed") ? null : draft.hash, body, {
    key: privateKey,
    ...pss,
  });
  return new X509Certificate(sequence(body, algorithm, der(3, hex("00"), signature)));
}
