// A valid chain, and named changes that make it unusual or invalid.
import { generateKeyPairSync, type X509Certificate } from "node:crypto";
import {
  altNames,
  authorityKeyId,
  basicConstraints,
  clientAuth,
  commonName,
  type Draft,
  der,
  dnsName,
  encodeCertificate,
  extendedUsage,
  extension,
  hex,
  keyId,
  keyUsage,
  netscapeType,
  newKey,
  oid,
  sequence,
  serverAuth,
} from "./certificate.ts";

export interface Chain {
  readonly changes: readonly string[];
  readonly presented: readonly X509Certificate[];
  readonly trusted: readonly X509Certificate[];
  readonly host: string;
  /** The private key of the first presented certificate. */
  readonly key: string;
}

interface Plan {
  readonly leaf: Draft;
  /** The direct issuer of the leaf. */
  readonly ca: Draft;
  /** If there is a root, the CA is an intermediate. */
  root?: Draft;
  trusts: "top" | "ca" | "both" | "leaf" | "stranger";
  host: string;
}

const keys = {
  leaf: newKey(),
  ca: newKey(),
  root: newKey(),
  other: newKey(),
  p384: newKey("P-384"),
  k283: newKey("K-283"),
  rsa: generateKeyPairSync("rsa", { modulusLength: 2048 }),
  ed25519: generateKeyPairSync("ed25519"),
  ed448: generateKeyPairSync("ed448"),
};

function draftCa(name: "ca" | "root" | "other", serial: string): Draft {
  const subject = commonName(name);
  return {
    version: 3,
    serial,
    subject,
    issuer: subject,
    validity: [-9, 9],
    key: keys[name],
    signer: keys[name],
    hash: "sha256",
    extensions: {
      constraints: basicConstraints("0101ff"),
      usage: keyUsage("0106"),
      id: keyId(name),
    },
  };
}

function setExtension(name: string, value: Buffer | undefined): (draft: Draft) => void {
  return ({ extensions }) => {
    extensions[name] = value;
  };
}

const setFields =
  (fields: Partial<Draft>) =>
  (draft: Draft): void => {
    Object.assign(draft, fields);
  };

function constrainNames(tag: number, name: Buffer, isCritical = true): (draft: Draft) => void {
  return setExtension(
    "nameConstraints",
    extension("551d1e", sequence(der(tag, sequence(name))), isCritical),
  );
}

const host = "a.store.test";
const withName = (name: Buffer) => setExtension("names", altNames(dnsName(host), name));
const policy = sequence(oid("2a0304"));
const url = der(0x86, "http://ca.test/ca");
const access = sequence(sequence(oid("2b06010505073002"), url));

/** Each applies to any certificate of the chain. */
const certificateChanges: Readonly<Record<string, (draft: Draft) => void>> = {
  expired: setFields({ validity: [-9, -1] }),
  "not yet valid": setFields({ validity: [1, 9] }),
  "valid for a century": setFields({ validity: [-1, 36_500] }),
  "negative serial": setFields({ serial: "85" }),
  "long serial": setFields({ serial: `00${"9a".repeat(19)}` }),
  "version 1": (draft) => Object.assign(draft, { version: 1, extensions: {} }),
  "version 1 with extensions": setFields({ version: 1 }),
  "version 2": setFields({ version: 2 }),
  "SHA-1": setFields({ hash: "sha1" }),
  "SHA-224": setFields({ hash: "sha224" }),
  "SHA-384": setFields({ hash: "sha384" }),
  "RSA-PSS": setFields({ saltBytes: 32 }),
  "RSA-PSS with a long salt": setFields({ saltBytes: 48 }),
  RSA: setFields({ key: keys.rsa }),
  "P-384": setFields({ key: keys.p384 }),
  "K-283": setFields({ key: keys.k283 }),
  Ed25519: setFields({ key: keys.ed25519 }),
  Ed448: setFields({ key: keys.ed448 }),
  "name with an umlaut": setFields({ subject: commonName("Müller") }),
  "invalid PrintableString": setFields({ subject: commonName("a_b", 0x13) }),
  "invalid IA5String": setFields({ subject: commonName(hex("61e4"), 0x16) }),
  UniversalString: setFields({ subject: commonName(hex("00000061"), 0x1c) }),
  "no basic constraints": setExtension("constraints", undefined),
  "CA:false": setExtension("constraints", basicConstraints("")),
  "CA:true": setExtension("constraints", basicConstraints("0101ff")),
  "path length 0": setExtension("constraints", basicConstraints("0101ff020100")),
  "negative path length": setExtension("constraints", basicConstraints("0101ff0201fe")),
  "no key usage": setExtension("usage", undefined),
  "only digitalSignature": setExtension("usage", keyUsage("0780")),
  "only keyEncipherment": setExtension("usage", keyUsage("0520")),
  "only nonRepudiation": setExtension("usage", keyUsage("0640")),
  "only cRLSign": setExtension("usage", keyUsage("0102")),
  "malformed key usage": setExtension("usage", extension("551d0f", der(4, "x"))),
  "no extended usage": setExtension("extended", undefined),
  "only serverAuth": setExtension("extended", extendedUsage(serverAuth)),
  "only clientAuth": setExtension("extended", extendedUsage(clientAuth)),
  "only codeSigning": setExtension("extended", extendedUsage("2b06010505070303")),
  "only server-gated crypto": setExtension("extended", extendedUsage("6086480186f8420401")),
  "any extended usage": setExtension("extended", extendedUsage("551d2500")),
  "second extended usage": setExtension("extended2", extendedUsage(serverAuth, clientAuth)),
  "nsCertType client": setExtension("netscape", netscapeType("0780")),
  "nsCertType server": setExtension("netscape", netscapeType("0640")),
  "critical nsCertType": setExtension("netscape", netscapeType("06c0", true)),
  "unknown extension": setExtension("unknown", extension("2a0305", der(5))),
  "unknown critical extension": setExtension("unknown", extension("2a0305", der(5), true)),
  "extension with a long number": setExtension("unknown", extension("2affffffffff7f", der(5))),
  "critical key identifier": setExtension("id", extension("551d0e", der(4, "ca"), true)),
  "malformed key identifier": setExtension("id", extension("551d0e", der(5))),
  "permits the name": constrainNames(0xa0, dnsName("store.test")),
  "permits another name": constrainNames(0xa0, dnsName("other.test")),
  "permits another name, not critical": constrainNames(0xa0, dnsName("other.test"), false),
  "excludes the name": constrainNames(0xa1, dnsName(host)),
  "excludes the short name": constrainNames(0xa1, dnsName("a.store")),
  "permits another network": constrainNames(0xa0, der(0x87, hex("7f010000ffff0000"))),
  "requires a policy": setExtension("policyRule", extension("551d24", sequence(hex("800100")))),
  policy: setExtension("policies", extension("551d20", sequence(policy))),
  "repeated policy": setExtension("policies", extension("551d20", sequence(policy, policy))),
  "issuer URL": setExtension("access", extension("2b06010505070101", access)),
  "critical issuer URL": setExtension("access", extension("2b06010505070101", access, true)),
  "CRL URL": setExtension(
    "crl",
    extension("551d1f", sequence(sequence(der(0xa0, der(0xa0, url))))),
  ),
  "malformed CRL URL": setExtension("crl", extension("551d1f", der(4, "x"))),
  URI: withName(der(0x86, "spiffe://cluster.test/ns/store")),
  "invalid URI": withName(der(0x86, "https://a..b/%zz")),
  "name outside ASCII": withName(dnsName("ä.test")),
  "address with a mask": withName(der(0x87, hex("7f000000ff000000"))),
  "address of five bytes": withName(der(0x87, hex("7f00000100"))),
};

function nameHost(wanted: string, ...names: readonly Buffer[]): (plan: Plan) => void {
  return (plan) => {
    plan.host = wanted;
    plan.leaf.extensions.names = altNames(...names);
  };
}

const setTrust =
  (trusts: Plan["trusts"]) =>
  (plan: Plan): void => {
    plan.trusts = trusts;
  };

const ipv6 = der(0x87, hex(`${"00".repeat(15)}01`));
const ipv4 = der(0x87, hex("7f000001"));

/** Changes that Go accepts and Node.js alone rejects, in at least one direction. */
export const goOnlyChanges: Readonly<Record<string, (plan: Plan) => void>> = {
  "named like its CA": ({ leaf, ca }) => {
    leaf.subject = ca.subject;
    leaf.extensions.authority = undefined;
  },
  "CA issued again": ({ ca }) => setExtension("id", keyId("new"))(ca),
  "type for clients": ({ leaf }) => setExtension("netscape", netscapeType("0780"))(leaf),
  "type for servers": ({ leaf }) => setExtension("netscape", netscapeType("0640"))(leaf),
  "short wildcard": nameHost("a.store", dnsName("*.store")),
};

export const chainChanges: Readonly<Record<string, (plan: Plan) => void>> = {
  intermediate: (plan) => {
    plan.root = draftCa("root", "03");
  },
  "trusts the direct issuer": setTrust("ca"),
  "trusts both CAs": setTrust("both"),
  "trusts the leaf": setTrust("leaf"),
  "trusts a stranger": setTrust("stranger"),
  "wrong signer": ({ leaf }) => setFields({ signer: keys.other })(leaf),
  "self-signed": ({ leaf }) => setFields({ signer: leaf.key })(leaf),
  "key of the CA": ({ leaf, ca }) => setFields({ key: ca.key })(leaf),
  "wrong issuer": ({ leaf }) => setFields({ issuer: commonName("x") })(leaf),
  "issuer in capitals": ({ leaf }) => setFields({ issuer: commonName("CA") })(leaf),
  "issuer as PrintableString": ({ leaf }) => setFields({ issuer: commonName("ca", 0x13) })(leaf),
  "only a common name": ({ leaf }) => {
    leaf.subject = commonName(host);
    leaf.extensions.names = undefined;
  },
  "other host": nameHost("b.store.test", dnsName(host)),
  "host in capitals": nameHost("A.Store", dnsName("*.STORE")),
  "host with a final dot": nameHost("a.store.", dnsName("*.store")),
  "pattern with a final dot": nameHost("a.store", dnsName("*.store.")),
  wildcard: nameHost(host, dnsName("*.store.test")),
  "wildcard for two labels": nameHost("a.b.store", dnsName("*.store")),
  "wildcard for no label": nameHost("store", dnsName("*.store")),
  "wildcard alone": nameHost("store", dnsName("*")),
  "partial wildcard": nameHost(host, dnsName("a*.store.test")),
  "inner wildcard": nameHost(host, dnsName("a.*.test")),
  "host with a leading hyphen": nameHost("-a.store", dnsName("*.store")),
  "name with a comma": nameHost(host, dnsName(`x, DNS:${host}`)),
  IPv4: nameHost("127.0.0.1", ipv4),
  IPv6: nameHost("::1", ipv6),
  "other address": nameHost("::2", ipv6, ipv4),
  "mapped address": nameHost("::ffff:7f00:1", ipv4),
  "address as a name": nameHost("127.0.0.1", dnsName("127.0.0.1"), dnsName("*.0.0.1")),
};

export const certificateChangeNames = Object.keys(certificateChanges);

/** OpenSSL cannot even load some chains with this key, so random chains leave it out. */
const shortKeyChange = {
  "short key": (draft: Draft): void => {
    draft.key = generateKeyPairSync("rsa", { modulusLength: 768 });
  },
};
const allCertificateChanges: typeof certificateChanges = {
  ...certificateChanges,
  ...shortKeyChange,
};

/** @param changes are applied in order. One of a certificate is written as "ca: expired". */
export function buildChain(...changes: readonly string[]): Chain {
  const ca = draftCa("ca", "02");
  const leaf: Draft = {
    ...ca,
    serial: "01",
    subject: commonName("leaf"),
    key: keys.leaf,
    extensions: {
      usage: keyUsage("05a0"),
      extended: extendedUsage(serverAuth, clientAuth),
      names: altNames(dnsName(host)),
      authority: authorityKeyId("ca"),
    },
  };
  const plan: Plan = { leaf, ca, trusts: "top", host };
  const { issuer, signer } = leaf;

  for (const change of changes) {
    const [role, name] = change.split(": ") as ["leaf" | "ca" | "root", string?];
    const isApplied =
      name === undefined
        ? applyTo(plan, goOnlyChanges[role] ?? chainChanges[role])
        : applyTo(plan[role], allCertificateChanges[name]);
    if (!isApplied) throw new Error(`cannot apply the change ${change}`);
  }

  // Each certificate follows the changes of its issuer, unless a change has broken that link.
  const { root } = plan;
  const top = root ?? ca;
  if (leaf.issuer === issuer) leaf.issuer = ca.subject;
  if (leaf.signer === signer) leaf.signer = ca.key;
  for (const draft of [ca, top]) Object.assign(draft, { issuer: top.subject, signer: top.key });

  const own = encodeCertificate(leaf);
  const direct = encodeCertificate(ca);
  const highest = root ? encodeCertificate(root) : direct;
  const stranger = encodeCertificate({
    ...draftCa("other", "04"),
    subject: top.subject,
    issuer: top.subject,
  });
  const trusted = {
    top: [highest],
    ca: [direct],
    both: [highest, direct],
    leaf: [own],
    stranger: [stranger],
  };
  return {
    changes,
    presented: root ? [own, direct] : [own],
    trusted: trusted[plan.trusts],
    host: plan.host,
    key: `${leaf.key.privateKey.export({ type: "pkcs8", format: "pem" })}`,
  };
}

function applyTo<T>(target: T | undefined, change: ((target: T) => void) | undefined): boolean {
  if (target === undefined || change === undefined) return false;
  change(target);
  return true;
}
