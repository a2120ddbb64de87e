// Certificate and key files in common formats, and the errors for unusable ones.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { createSecureContext } from "node:tls";
import { readCertificates, readPair } from "../../../src/net/certificateFiles.ts";
import { issuersOfSystem, lacksSystemIssuers } from "../../../src/net/systemIssuers.ts";
import { RevocationLists } from "../../../src/server/tls/revocation.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../../support/certificates.ts";

const skip = hasOpenssl() ? false : noOpensslReason;

test("certificate and key pairs are read in the formats that common tools write", { skip }, () => {
  using folder = new CertificateFolder();
  const { cert, key } = folder.issue("own");
  folder.openssl("ec -in own.key -out sec1");
  folder.openssl("x509 -in own.crt -outform DER -out der");
  const certText = readFileSync(cert, "utf8");
  const keyText = readFileSync(key, "utf8");

  const rows: readonly [reason: string, certFile: string, keyFile: string][] = [
    ["SEC 1", cert, folder.file("sec1")],
    ["DER", folder.file("der"), key],
    ["in one file", folder.write("both", keyText + certText), folder.file("both")],
    [
      "a mark",
      folder.write("mark", `\uFEFF${certText}`),
      folder.write("mark.key", `\uFEFF${keyText}`),
    ],
    ["UTF-16", folder.write("utf16", Buffer.from(`\uFEFF${certText}`, "utf16le")), key],
    ["CRLF", folder.write("crlf", certText.replaceAll("\n", "\r\n")), key],
    [
      "indented",
      folder.write("indented", certText.replace(/^/gm, "  ")),
      folder.write("indented.key", keyText.replace(/^/gm, "  ")),
    ],
    [
      "CR",
      folder.write("cr", certText.replaceAll("\n", "\r")),
      folder.write("cr.key", keyText.replaceAll("\n", "\r")),
    ],
  ];

  for (const [reason, certFile, keyFile] of rows) {
    const pair = readPair(certFile, keyFile);
    assert.equal(pair.cert, certText, reason);
    assert.doesNotThrow(() => createSecureContext({ ...pair }), reason);
  }
});

test("a certificate chain is presented in chain order, regardless of the file order", {
  skip,
}, () => {
  using folder = new CertificateFolder();
  using foreign = new CertificateFolder();
  const middle = folder.authority("middle");
  const { cert, key } = folder.issue("own", { by: middle });
  const [own, issuer, root, other] = [cert, middle.cert, folder.ca.cert, foreign.ca.cert].map(
    (path) => readFileSync(path, "utf8"),
  );
  const rows = [
    [own, issuer, root],
    [root, issuer, own],
    [issuer, own, root],
  ];

  for (const parts of rows) {
    const chain = folder.write("chain", parts.join("some words\n"));
    assert.equal(readPair(chain, key).cert, `${own}${issuer}${root}`);
  }

  const more = folder.write("more", `${other}${root}${own}`);
  assert.equal(readPair(more, key).cert, `${own}${other}${root}`, "the others stay as they are");
});

test("RSA and Ed25519 keys are read", { skip }, () => {
  using folder = new CertificateFolder();
  const cert = folder.file("cert");
  const key = folder.file("key");
  const old = folder.file("old");
  const selfSigned = "req -x509 -nodes -subj /CN=a -keyout key -out cert";

  folder.openssl(`${selfSigned} -newkey ed25519`);
  assert.match(readPair(cert, key).key, /PRIVATE KEY/);

  folder.openssl(`${selfSigned} -newkey rsa:2048`);
  folder.openssl("rsa -in key -traditional -out old");
  assert.match(readFileSync(old, "utf8"), /BEGIN RSA PRIVATE KEY/);
  assert.match(readPair(cert, old).key, /PRIVATE KEY/);
});

test("an unusable certificate file is rejected with an error that names it", { skip }, () => {
  using folder = new CertificateFolder();
  const { cert, key } = folder.issue("own");
  const other = folder.issue("other");
  const pkcs8 = folder.file("pkcs8");
  const legacy = folder.file("legacy");
  folder.openssl("pkcs8 -topk8 -in own.key -passout pass:x -out pkcs8");
  folder.openssl("ec -in own.key -aes128 -passout pass:x -out legacy");
  const junk = folder.write("junk", "junk");
  const damaged = folder.write("damaged", readFileSync(cert, "utf8").replace("MII", "MIA"));
  const cut = folder.write("cut", readFileSync(cert).subarray(0, 300));
  const utf32 = folder.write("utf32", Uint8Array.of(0xff, 0xfe, 0, 0, 0x2d, 0, 0, 0));
  const list = readFileSync(folder.revoke(other));
  const half = folder.write("half", Buffer.concat([list, list.subarray(0, 200)]));

  const rows: readonly [read: () => unknown, message: RegExp][] = [
    [() => readPair(folder.file("none"), key), /none: no such file or directory$/],
    [() => readPair(folder.path, key), /^\S+: illegal operation on a directory$/],
    [() => readPair(junk, key), /junk: the file contains no certificate$/],
    [() => readPair(damaged, key), /damaged: the file contains a malformed certificate$/],
    [() => readPair(cut, key), /cut: a PEM block has no END line$/],
    [() => readPair(utf32, key), /utf32: .*save the file as UTF-8$/],
    [() => RevocationLists.read(half), /half: a PEM block has no END line$/],
    [() => readPair(cert, cert), /own\.crt: the file contains no private key in PEM$/],
    [() => readPair(cert, pkcs8), /pkcs8: the private key is encrypted/],
    [() => readPair(cert, legacy), /legacy: the private key is encrypted/],
    [
      () => readPair(cert, other.key),
      /other\.key: the private key does not match any certificate in .*own\.crt$/,
    ],
    [
      () => RevocationLists.read(junk),
      /junk: not a certificate revocation list in PEM or DER format$/,
    ],
    [
      () => RevocationLists.read(cert),
      /own\.crt: not a certificate revocation list in PEM or DER format$/,
    ],
  ];

  for (const [read, message] of rows) {
    assert.throws(read, { name: "CertificateFileError", message });
  }
});

test("system CA certificates are loaded from the paths in the environment variables", {
  skip,
}, () => {
  using folder = new CertificateFolder();
  using other = new CertificateFolder();
  const subjects = (environment: Readonly<Record<string, string>>): readonly string[] =>
    issuersOfSystem({ SSL_CERT_FILE: "/none", SSL_CERT_DIR: "/none", ...environment }).map(
      ({ fingerprint256 }) => fingerprint256,
    );
  const [one] = readCertificates(folder.ca.cert);
  const [two] = readCertificates(other.ca.cert);

  assert.deepEqual(subjects({}), []);
  assert.deepEqual(subjects({ SSL_CERT_FILE: folder.ca.cert }), [one?.fingerprint256]);

  // Each folder also holds keys and settings, which are passed over; so are parts of certificates.
  const start = readFileSync(other.ca.cert, "utf8").slice(0, 300);
  folder.write("part", `${start}\n${readFileSync(folder.ca.cert)}${start}`);
  assert.deepEqual(subjects({ SSL_CERT_FILE: folder.file("part") }), [one?.fingerprint256]);

  const folders = `${folder.path}:${other.path}`;
  const both = [one?.fingerprint256, two?.fingerprint256];
  assert.deepEqual(subjects({ SSL_CERT_DIR: folders }), both);

  const twice = { SSL_CERT_FILE: folder.ca.cert, NODE_EXTRA_CA_CERTS: other.ca.cert };
  assert.deepEqual(subjects({ ...twice, SSL_CERT_DIR: folder.path }), both);
});

test("a system lacks CAs only if it has no list and no variable replaces that", {
  skip: process.platform === "win32" && "Windows has no list",
}, () => {
  assert.equal(lacksSystemIssuers({ NODE_EXTRA_CA_CERTS: "extra.crt" }, ["/none"]), true);
  assert.equal(lacksSystemIssuers({}, ["/none", process.execPath]), false);
  assert.equal(lacksSystemIssuers({ SSL_CERT_FILE: "own.crt" }, ["/none"]), false);
  assert.equal(lacksSystemIssuers({ SSL_CERT_DIR: "own" }, ["/none"]), false);
});

test("a revocation list with 20,000 entries is read, and a truncated one is not", { skip }, () => {
  using folder = new CertificateFolder();
  const serials = Array.from({ length: 20_000 }, (_, at) => (0x1000 + at).toString(16));
  const rows = serials.map(
    (hex) => `R\t300101000000Z\t250101000000Z\t${hex}\tunknown\t/CN=${hex}\n`,
  );
  folder.write("index", rows.join(""));
  folder.openssl("ca -config ca.cnf -gencrl -cert ca.crt -keyfile ca.key -out pem");
  folder.openssl("crl -in pem -outform DER -out der");

  const lists = RevocationLists.read(folder.file("der"));
  const isRevoked = (at: number): boolean =>
    lists.findRevoked(readCertificates(folder.issue("leaf", { serial: 0x1000 + at }).cert)) !==
    undefined;
  assert.equal(isRevoked(19_999), true);
  assert.equal(isRevoked(20_000), false);

  const truncated = folder.write("truncated", readFileSync(folder.file("der")).subarray(0, -200));
  assert.throws(() => RevocationLists.read(truncated), /not a certificate revocation list/);
});
