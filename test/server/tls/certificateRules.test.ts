// Each rule for the certificates of callers. certificatePolicy.slow.test.ts uses real handshakes.
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { loadX509 } from "../../../src/base/x509Library.ts";
import { type CertificateRequest, issueCertificate, yearMs } from "../../../src/pki/issue.ts";
import {
  type CertificatePolicy,
  certificateError,
  requiresClientCert,
} from "../../../src/server/tls/certificatePolicy.ts";
import { PeerTls } from "../../../src/server/tls/peerTls.ts";
import { RevocationLists } from "../../../src/server/tls/revocation.ts";
import { socketWith } from "./fakeSocket.ts";

type Chain = readonly X509Certificate[];

function issue(commonName: string, request: Partial<CertificateRequest> = {}) {
  const pair = issueCertificate({ commonName, validMs: yearMs, ...request });
  return Object.assign(new X509Certificate(pair.cert), pair);
}

const ca = issue("ca", { isCa: true });
const unrelated = issue("unrelated", { isCa: true });
const middle = issue("middle", { isCa: true, issuer: ca });
const hosts = ["ann.invalid", "*.team.invalid", "w*.part.invalid", "127.0.0.1"];
const ann = issue("ann", { issuer: ca, hosts, purposes: ["serverAuth", "clientAuth"] });
const bob = issue("bob, jr", { issuer: middle });
const expired = { validMs: -60_000 };

function accepts(
  chain: Chain,
  issuers: Chain,
  policy: CertificatePolicy,
  error?: string,
  revoked?: X509Certificate,
): boolean {
  const revocationFault = (checked: Chain): string | undefined =>
    checked.some((one) => revoked?.raw.equals(one.raw)) ? "revoked" : undefined;
  return (
    certificateError(socketWith(chain, error), { issuers, revocationFault }, policy) === undefined
  );
}

test("each rule about certificates requires one", () => {
  for (const policy of [
    { clientCertAuth: true },
    { trustedCaFile: "ca" },
    { allowedCn: "a" },
    { allowedHostname: "a" },
  ]) {
    assert.equal(requiresClientCert(policy), true);
    assert.equal(accepts([], [ca], policy), false);
  }

  assert.equal(requiresClientCert({}), false);
  assert.equal(requiresClientCert({ clientCertAuth: false }), false);
});

test("a certificate must have one of the allowed names", () => {
  for (const [policy, expected] of [
    [{ allowedCn: "ann" }, true],
    [{ allowedCn: "bob, ann" }, true],
    [{ allowedCn: "anna,an" }, false],
    [{ allowedHostname: "bob.invalid, ann.invalid" }, true],
    [{ allowedHostname: "a.team.invalid" }, true],
    [{ allowedHostname: "a.b.team.invalid" }, false],
    [{ allowedHostname: "www.part.invalid" }, false],
    [{ allowedHostname: "127.0.0.1" }, true],
    [{ allowedHostname: "127.0.0.2,::1%lo" }, false],
    [{ allowedCn: "ann", allowedHostname: "bob.invalid" }, false],
    [{ allowedCn: "bob", allowedHostname: "ann.invalid" }, false],
  ] as const) {
    assert.equal(accepts([ann], [ca], policy), expected, JSON.stringify(policy));
  }

  assert.equal(accepts([bob], [ca], { allowedCn: "bob, jr" }), true);
  assert.equal(accepts([middle], [ca], { allowedHostname: "middle" }), false);
});

test("a certificate that OpenSSL rejects is accepted only where Go accepts it", () => {
  const purpose = "INVALID_PURPOSE";
  const unknown = "UNABLE_TO_VERIFY_LEAF_SIGNATURE";

  for (const { what, certificate, issuer, error, isAccepted } of [
    { what: "listed itself", certificate: bob, issuer: bob, error: unknown, isAccepted: true },
    { what: "only the key usage", certificate: ann, issuer: ca, error: purpose, isAccepted: true },
    { what: "another error", certificate: ann, issuer: ca, error: unknown, isAccepted: true },
    { what: "no direct issuer", certificate: bob, issuer: ca, error: purpose, isAccepted: false },
    {
      what: "an issuer with another key",
      certificate: ann,
      issuer: issue("ca", { isCa: true }),
      error: purpose,
      isAccepted: false,
    },
    {
      what: "an issuer with another name",
      certificate: ann,
      issuer: issue("x", { isCa: true, key: ca.key }),
      error: purpose,
      isAccepted: false,
    },
    {
      what: "an expired issuer",
      certificate: ann,
      issuer: issue("ca", { isCa: true, key: ca.key, ...expired }),
      error: purpose,
      isAccepted: false,
    },
    {
      what: "an issuer that is no CA",
      certificate: issue("x", { issuer: ann }),
      issuer: ann,
      error: purpose,
      isAccepted: false,
    },
    {
      what: "a wrong signature",
      certificate: issue("x", { issuer: { cert: ca.cert, key: ann.key } }),
      issuer: ca,
      error: purpose,
      isAccepted: false,
    },
    {
      what: "for servers",
      certificate: issue("x", { issuer: ca, purposes: ["serverAuth"] }),
      issuer: ca,
      error: purpose,
      isAccepted: false,
    },
    {
      what: "expired",
      certificate: issue("x", { issuer: ca, ...expired }),
      issuer: ca,
      error: purpose,
      isAccepted: false,
    },
    {
      what: "not yet valid",
      certificate: issue("x", { issuer: ca, nowMs: Date.now() + yearMs }),
      issuer: ca,
      error: purpose,
      isAccepted: false,
    },
  ] as const) {
    assert.equal(accepts([certificate], [unrelated, issuer], {}, error), isAccepted, what);
  }
});

test("revocation is checked along a verified chain, except for its root", () => {
  const impostor = issue("middle", { isCa: true, issuer: ca });
  const outdated = issue("middle", { isCa: true, issuer: ca, key: middle.key, ...expired });

  const full = [bob, middle, ca];
  const accepted = [
    { what: "another certificate", chain: [bob, middle], issuers: [unrelated, ca], revoked: ann },
    { what: "the root", chain: full, issuers: [ca], revoked: ca },
    { what: "a listed caller", chain: [bob], issuers: [bob], revoked: ann },
    { what: "a root of the system", chain: full, issuers: [], revoked: ann },
  ];
  const rejected = [
    { what: "the caller", chain: full, issuers: [ca], revoked: bob },
    { what: "its issuer", chain: full, issuers: [ca], revoked: middle },
    { what: "a self-signed caller", chain: [ca], issuers: [ca], revoked: ca },
    {
      what: "an issuer of the same name",
      chain: [bob, impostor, ca],
      issuers: [ca],
      revoked: middle,
    },
    {
      what: "an expired copy of the issuer",
      chain: [bob, outdated, ca],
      issuers: [ca],
      revoked: middle,
    },
    { what: "an omitted issuer", chain: [bob], issuers: [ca], revoked: middle },
    { what: "another root", chain: full, issuers: [unrelated], revoked: ann },
    { what: "no root", chain: [bob, middle], issuers: [], revoked: ann },
  ];

  for (const { what, chain, issuers, revoked } of accepted) {
    assert.equal(accepts(chain, issuers, { crlFile: "crl" }, undefined, revoked), true, what);
  }
  for (const { what, chain, issuers, revoked } of rejected) {
    assert.equal(accepts(chain, issuers, { crlFile: "crl" }, undefined, revoked), false, what);
  }
});

/** An unsigned revocation list in DER. */
function listOf(issuer: X509Certificate, ...revoked: Chain): Buffer {
  const { AsnConvert, ...x509 } = loadX509();
  const fieldsOf = ({ raw }: X509Certificate) =>
    AsnConvert.parse(raw, x509.Certificate).tbsCertificate;
  const { subject, signature } = fieldsOf(issuer);
  const time = new x509.Time(new Date(Date.UTC(revoked.length > 1 ? 2060 : 2020)));
  const entries = revoked.map(
    (one) =>
      new x509.RevokedCertificate({
        userCertificate: fieldsOf(one).serialNumber,
        revocationDate: time,
      }),
  );
  const optional = revoked.length > 0 && {
    version: 1,
    nextUpdate: time,
    revokedCertificates: entries,
  };
  const tbsCertList = new x509.TBSCertList({
    signature,
    issuer: subject,
    thisUpdate: time,
    ...optional,
  });

  return Buffer.from(
    AsnConvert.serialize(new x509.CertificateList({ tbsCertList, signatureAlgorithm: signature })),
  );
}

test("the lists of a certificate's issuer decide, and without one, any list does", () => {
  const path = join(tempDir(), "crl");
  const read = (content: string | Buffer): RevocationLists => {
    writeFileSync(path, content);
    return RevocationLists.read(path);
  };
  const pem = (der: Buffer): string =>
    `-----BEGIN X509 CRL-----\n${der.toString("base64")}\n-----END X509 CRL-----\n`;

  for (const [lists, expected] of [
    [[listOf(middle, ann)], undefined],
    [[listOf(middle, ann, bob)], bob],
    [[listOf(middle), listOf(ca, bob), listOf(middle, bob)], bob],
    [[listOf(ca, bob)], bob],
    [[listOf(ca, bob), listOf(middle)], undefined],
    [[listOf(ca, middle)], middle],
    [[listOf(unrelated, middle)], undefined],
  ] as const) {
    assert.equal(read(ca.cert + lists.map(pem).join("")).findRevoked([bob, middle]), expected);
  }

  for (const serialPrefix of ["01", "0080", "80", "f1", "1001"]) {
    const certificate = issue("x", { issuer: ca, serialPrefix });
    assert.equal(
      read(listOf(ca, certificate)).findRevoked([certificate]),
      certificate,
      serialPrefix,
    );
  }

  for (const content of ["", ca.cert, ca.raw, listOf(ca, ann).subarray(0, -30)]) {
    assert.throws(() => read(content), /revocation list|empty/);
  }
});

test("the TLS URLs that a member's certificate does not cover are found", () => {
  const file = join(tempDir(), "peer.pem");
  writeFileSync(file, ann.cert + ann.key);
  const tls = new PeerTls({ certFile: file, keyFile: file, trustedCaFile: file }, silentLog);
  const uncovered = ["https://bob.invalid:1", "wss://[::1]:1"];

  assert.deepEqual(
    tls.uncoveredUrls([...uncovered, "https://ann.invalid:1", "http://bob.invalid:1"]),
    uncovered,
  );
  assert.equal(tls.callOptions().rejectUnauthorized, true);
});
