// The rows of the table: certificates that each meet or break one restriction of a member.
import type { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import type { CertificatePair } from "../../../../src/net/certificateFiles.ts";
import {
  altNames,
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
  netscapeType,
  newKey,
  oid,
  sequence,
  serverAuth,
} from "../chains/certificate.ts";

export type Role = "client" | "server";

export interface Row {
  readonly name: string;
  readonly pair: CertificatePair;
  /** The roles in which a member accepts the certificate. */
  readonly roles: readonly Role[];
  /** The roles in which etcd accepts it, if they differ. */
  readonly rolesInEtcd?: readonly Role[];
}

/** The settings of a member, for its client port and its peers alike. */
export interface Settings {
  readonly certFile: string;
  readonly keyFile: string;
  readonly trustedCaFile: string;
  readonly crlFile?: string;
  readonly allowedCn?: readonly string[];
  readonly allowedHostname?: readonly string[];
}

export interface Table {
  readonly name: string;
  readonly settings: Settings;
  readonly rows: readonly Row[];
}

interface Issued {
  readonly draft: Draft;
  readonly certificate: X509Certificate;
}

const folder = tempDir();
const both = ["client", "server"] as const;
const past = { validity: [-9, -1] } as const;
const future = { validity: [1, 9] } as const;
const loopback = der(0x87, hex("7f000001"));
let serialCount = 0;

function issue(name: string, issuer: Issued | undefined, fields: Partial<Draft>): Issued {
  const key = fields.key ?? newKey();
  const subject = commonName(name);
  serialCount++;
  const draft: Draft = {
    version: 3,
    serial: (0x1000 + serialCount).toString(16),
    subject,
    issuer: issuer?.draft.subject ?? subject,
    validity: [-9, 9],
    key,
    signer: issuer?.draft.key ?? key,
    hash: "sha256",
    extensions: {},
    ...fields,
  };
  return { draft, certificate: encodeCertificate(draft) };
}

function issueCa(name: string, issuer?: Issued, fields: Partial<Draft> = {}): Issued {
  const extensions = { constraints: basicConstraints("0101ff"), ...fields.extensions };
  return issue(name, issuer, { ...fields, extensions });
}

/** By default, the certificate has the allowed common name and the allowed host. */
function issueLeaf(issuer: Issued, fields: Partial<Draft> = {}): Issued {
  const extensions = { names: altNames(loopback, dnsName("member.test")), ...fields.extensions };
  return issue("member", issuer, { ...fields, extensions });
}

const pemOf = (chain: readonly Issued[]): string =>
  chain.map(({ certificate }) => certificate).join("");

const present = (leaf: Issued, ...issuers: readonly Issued[]): CertificatePair => ({
  cert: pemOf([leaf, ...issuers]),
  key: `${leaf.draft.key.privateKey.export({ type: "pkcs8", format: "pem" })}`,
});

const limitedTo = (purpose: string): Partial<Draft> => ({
  extensions: { purposes: extendedUsage(purpose) },
});

function write(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

/** Neither Quorlet nor etcd checks the signature of a list. */
function encodeCrl(issuer: Issued, revoked: readonly Issued[]): Buffer {
  const algorithm = sequence(oid("2a8648ce3d040302"));
  const time = der(0x17, "200101000000Z");
  const entries = revoked.map(({ draft }) => sequence(der(2, hex(draft.serial)), time));
  const version = der(2, hex("01"));
  const list = sequence(version, algorithm, issuer.draft.subject, time, sequence(...entries));
  return sequence(list, algorithm, der(3, hex("0000")));
}

const root = issueCa("root");
const absentRoot = issueCa("absent root");
const renewed = issueCa("renewed", absentRoot);
const trusted = {
  root,
  rootless: issueCa("rootless", absentRoot),
  expiredRoot: issueCa("expired root", undefined, past),
  expired: issueCa("expired", root, past),
  early: issueCa("early", root, future),
  forServers: issueCa("for servers", root, limitedTo(serverAuth)),
  forClients: issueCa("for clients", undefined, limitedTo(clientAuth)),
  forCode: issueCa("for code", undefined, limitedTo("2b06010505070303")),
  beforeRenewal: issueCa("renewed", absentRoot, { ...past, key: renewed.draft.key }),
  renewed,
};

const validPair = present(issueLeaf(root));
const own = {
  certFile: write("own.crt", validPair.cert),
  keyFile: write("own.key", validPair.key),
};
const trustedCaFile = write("trusted.crt", pemOf(Object.values(trusted)));
/** For the variables that add to the CAs of the system and of Node.js. */
export const rootFile = write("root.crt", pemOf([root]));

function row(name: string, roles: readonly Role[], leaf: Issued, ...issuers: Issued[]): Row {
  return { name, roles, pair: present(leaf, ...issuers) };
}

function rowWithChain(name: string, roles: readonly Role[], ca: Issued): Row {
  return row(name, roles, issueLeaf(ca), ca);
}

const hiddenFault = {
  type: netscapeType("0410"),
  unknown: extension("2a0305", der(5), true),
};
const ignoredType = { extensions: { type: netscapeType("0410") } };
const otherName = { subject: commonName("printer") };
const otherHost = { extensions: { names: altNames(loopback, dnsName("printer.test")) } };
const revoked = issueLeaf(root);
const revokedWithType = issueLeaf(root, ignoredType);
const revokedCa = issueCa("revoked", root);
/** etcd applies a CRL only to callers. */
const unlikeEtcd = (one: Row): Row => ({ ...one, rolesInEtcd: ["server"] });

export const tables: readonly Table[] = [
  {
    name: "CAs, dates, purposes and an allowed name",
    settings: { ...own, trustedCaFile, allowedCn: ["member"] },
    rows: [
      row("a valid certificate", both, issueLeaf(root)),
      row("an unknown CA", [], issueLeaf(absentRoot)),
      row("a trusted intermediate without its root", both, issueLeaf(trusted.rootless)),
      rowWithChain("a presented intermediate", both, issueCa("presented", root)),
      row("a type that needs the second check", both, issueLeaf(root, ignoredType)),
      row("that type and a critical extension", [], issueLeaf(root, { extensions: hiddenFault })),

      row("an expired certificate", [], issueLeaf(root, past)),
      row("a certificate that is not yet valid", [], issueLeaf(root, future)),
      row("an expired root", [], issueLeaf(trusted.expiredRoot)),
      row("an expired trusted intermediate", [], issueLeaf(trusted.expired)),
      rowWithChain("that intermediate, also presented", [], trusted.expired),
      row("a trusted intermediate that is not yet valid", [], issueLeaf(trusted.early)),
      rowWithChain("an expired presented intermediate", [], issueCa("former", root, past)),
      row("a CA beside its expired certificate", both, issueLeaf(renewed)),

      row("a certificate for servers", ["server"], issueLeaf(root, limitedTo(serverAuth))),
      row("a certificate for clients", ["client"], issueLeaf(root, limitedTo(clientAuth))),
      row("an intermediate for servers", ["server"], issueLeaf(trusted.forServers)),
      row("a root for clients", ["client"], issueLeaf(trusted.forClients)),
      row("a root for signing code", [], issueLeaf(trusted.forCode)),

      row("another name", [], issueLeaf(root, otherName)),
      row(
        "another name and the second check",
        [],
        issueLeaf(root, { ...otherName, ...ignoredType }),
      ),
    ],
  },
  {
    name: "an allowed host and a CRL",
    settings: {
      ...own,
      trustedCaFile,
      allowedHostname: ["member.test"],
      crlFile: write("revoked.crl", encodeCrl(root, [revoked, revokedWithType, revokedCa])),
    },
    rows: [
      row("a valid certificate", both, issueLeaf(root)),
      rowWithChain("a presented intermediate", both, issueCa("presented", root)),
      row("a type that needs the second check", both, issueLeaf(root, ignoredType)),
      row("another host", [], issueLeaf(root, otherHost)),
      unlikeEtcd(row("a revoked certificate", [], revoked)),
      unlikeEtcd(row("a revoked certificate and the second check", [], revokedWithType)),
      unlikeEtcd(rowWithChain("a revoked intermediate", [], revokedCa)),
    ],
  },
  {
    name: "a file without a valid CA",
    settings: { ...own, trustedCaFile: write("expired.crt", pemOf([trusted.expired])) },
    rows: [
      row("the expired CA", [], issueLeaf(trusted.expired)),
      row("a CA of the system", [], issueLeaf(root)),
    ],
  },
];

const ending = issueCa("ending", root, { validity: [-9, 2] });
const beginning = issueCa("beginning", root, { validity: [-2, 9] });
const presentedEnding = issueCa("presented ending", root, { validity: [-9, 4] });

/** Certificates that are all valid now, but not at every time between six days ago and ahead. */
export const overTime = {
  settings: { ...own, trustedCaFile: write("changing.crt", pemOf([root, ending, beginning])) },
  lasting: present(issueLeaf(root)),
  endsOnDay1: present(issueLeaf(root, { validity: [-9, 1] })),
  caEndsOnDay2: present(issueLeaf(ending)),
  caBegan2DaysAgo: present(issueLeaf(beginning)),
  presentedCaEndsOnDay4: present(issueLeaf(presentedEnding), presentedEnding),
};
