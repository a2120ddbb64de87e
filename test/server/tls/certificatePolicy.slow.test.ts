// Client and peer listeners accept and reject the same certificates.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { copyFileSync, readFileSync, rmSync, utimesSync } from "node:fs";
import { createConnection } from "node:net";
import { type TestContext, test } from "node:test";
import { type ConnectionOptions, connect, TLSSocket } from "node:tls";
import { type Log, silentLog } from "../../../src/base/ports.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener } from "../../../src/server/listener/listener.ts";
import { listenForPeers } from "../../../src/server/peers/peerListener.ts";
import { PeerTls, type PeerTlsSettings } from "../../../src/server/tls/peerTls.ts";
import { makeCertificate } from "../../../src/server/tls/selfSigned.ts";
import {
  CertificateFolder,
  hasOpenssl,
  type Issued,
  noOpensslReason,
} from "../../support/certificates.ts";

const skip = hasOpenssl() ? false : noOpensslReason;

type Rules = Partial<PeerTlsSettings>;

interface Caller extends Issued {
  /** Sent behind its own certificate. */
  readonly with?: readonly Issued[];
}

type Callers = Readonly<Record<string, Caller>>;

/** @returns a check of which callers each listener accepts. Repeat callers resume their session. */
async function openListeners(
  t: TestContext,
  { cert, key }: Issued,
  rules: Rules,
): Promise<(callers: Callers, offer?: ConnectionOptions) => Promise<readonly string[]>> {
  const tls = { certFile: cert, keyFile: key, clientCertAuth: true, ...rules };
  const methods = { unary: new Map(), stream: new Map() };
  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const listener = new Listener({ onInternalError });
  listener.serve(methods, openHttpFrontend({ methods, onInternalError }));
  t.after(() => listener.close({ graceMs: 0 }));

  const address = { host: "127.0.0.1", port: 0 };
  const clients = await listener.listen(address, { tls });
  const peers = await listenForPeers(
    { accept: () => assert.fail("nobody upgrades"), members: () => "[]" },
    { ...address, tls: new PeerTls(tls, silentLog) },
  );
  t.after(() => peers.close());

  const sessions = new Map<string, Buffer>();
  return async (callers, offer = {}) => {
    const found: string[] = [];
    for (const [listener, port] of Object.entries({ client: clients.port, peer: peers.port })) {
      for (const [name, caller] of Object.entries(callers)) {
        const who = `${listener} ${name}`;
        const session = sessions.get(who);
        const keep = (made: Buffer): void => void sessions.set(who, made);
        if (await isAccepted({ ...offer, port, ...(session && { session }) }, caller, keep)) {
          found.push(who);
        }
      }
    }
    return found;
  };
}

function isAccepted(
  offer: ConnectionOptions,
  caller: Caller,
  keep: (session: Buffer) => void,
): Promise<boolean> {
  const chain = [caller, ...(caller.with ?? [])].map(({ cert }) => readFileSync(cert, "utf8"));
  const socket = connect({
    host: "127.0.0.1",
    rejectUnauthorized: false,
    cert: chain.join(""),
    key: readFileSync(caller.key),
    ...offer,
  });

  socket.on("session", keep);
  socket.write("GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
  return new Promise((resolve) => {
    socket.on("data", (response: Buffer) => {
      socket.destroy();
      resolve(!response.includes(" 403 "));
    });
    socket.on("error", () => resolve(false));
    socket.on("close", () => resolve(false));
  });
}

const atBoth = (...names: readonly string[]): readonly string[] =>
  ["client", "peer"].flatMap((listener) => names.map((name) => `${listener} ${name}`));

test("any trusted certificate can be the anchor of a chain, as in etcd", { skip }, async (t) => {
  using folder = new CertificateFolder();
  using foreign = new CertificateFolder();
  const middle = folder.authority("middle");
  const leaf = folder.issue("leaf", { by: middle });
  const untrusted = foreign.issue("untrusted");
  const callers = {
    alone: leaf,
    chain: { ...leaf, with: [middle] },
    "odd order": { ...leaf, with: [foreign.ca, folder.ca, middle] },
    untrusted,
  };
  const read = ({ cert }: Issued): string => readFileSync(cert, "utf8");
  folder.openssl("x509 -in middle.crt -outform DER -out der");

  const all = ["alone", "chain", "odd order"];
  const rows: readonly [reason: string, trustedCaFile: string, wanted: readonly string[]][] = [
    ["an intermediate", middle.cert, all],
    ["its root", folder.ca.cert, ["chain", "odd order"]],
    ["the certificate itself", leaf.cert, all],
    [
      "text between two",
      folder.write("a", `one\n${read(foreign.ca)}two\n${read(middle)}`),
      [...all, "untrusted"],
    ],
    ["a mark and CRLF", folder.write("b", `\uFEFF${read(middle)}`.replaceAll("\n", "\r\n")), all],
    ["UTF-16", folder.write("c", Buffer.from(`\uFEFF${read(middle)}`, "utf16le")), all],
    ["DER", folder.file("der"), all],
  ];

  for (const [reason, trustedCaFile, wanted] of rows) {
    const acceptedOf = await openListeners(t, leaf, { trustedCaFile });
    assert.deepEqual(await acceptedOf(callers), atBoth(...wanted), reason);
  }
});

test("only certificates whose serial number is on a revocation list are rejected", {
  skip,
}, async (t) => {
  using folder = new CertificateFolder();
  const middle = folder.authority("middle");
  const good = folder.issue("good", { by: middle });
  const bad = folder.issue("bad", { by: middle });
  const other = folder.issue("other");
  const callers = { good: { ...good, with: [middle] }, bad: { ...bad, with: [middle] }, other };
  const fresh = folder.revocationList("fresh", { by: middle, revoked: [bad] });
  const old = folder.revocationList("old", { by: middle, revoked: [bad], isOld: true });
  const ofRoot = folder.revocationList("root", { revoked: [other] });
  const ofMiddle = folder.revocationList("middle", { revoked: [middle] });
  folder.openssl("crl -in fresh -outform DER -out der");
  const both = folder.write("both", `of the root\n${readFileSync(ofRoot)}\n${readFileSync(fresh)}`);

  const rows: readonly [reason: string, crlFile: string, wanted: readonly string[]][] = [
    ["one of an intermediate", fresh, ["good", "other"]],
    ["one whose time has passed", old, ["good", "other"]],
    ["in DER", folder.file("der"), ["good", "other"]],
    ["several", both, ["good"]],
    ["one with the intermediate itself", ofMiddle, ["other"]],
  ];

  for (const [reason, crlFile, wanted] of rows) {
    const acceptedOf = await openListeners(t, good, { trustedCaFile: folder.ca.cert, crlFile });
    assert.deepEqual(await acceptedOf(callers), atBoth(...wanted), reason);
  }
});

test("a changed revocation list applies to new connections, and an invalid one rejects all", {
  skip,
}, async (t) => {
  using folder = new CertificateFolder();
  const middle = folder.authority("middle");
  const callers = {
    one: folder.issue("one"),
    two: folder.issue("two"),
    far: { ...folder.issue("far", { by: middle }), with: [middle] },
  };
  const { one, two } = callers;
  const crlFile = folder.file("in-use");
  const use = (list: string, count: number): void => {
    copyFileSync(list, crlFile);
    utimesSync(crlFile, count, count);
  };

  use(folder.revocationList("first", { revoked: [one] }), 1);
  const acceptedOf = await openListeners(t, one, { trustedCaFile: folder.ca.cert, crlFile });
  assert.deepEqual(await acceptedOf(callers), atBoth("two", "far"));

  use(folder.revocationList("second", { revoked: [two] }), 2);
  assert.deepEqual(await acceptedOf(callers), atBoth("one", "far"));

  use(folder.revocationList("third", { revoked: [middle] }), 3);
  assert.deepEqual(await acceptedOf(callers), atBoth("one", "two"));

  use(one.cert, 4);
  assert.deepEqual(await acceptedOf(callers), [], "it is no list");

  rmSync(crlFile);
  assert.deepEqual(await acceptedOf(callers), [], "it is gone");

  use(folder.file("first"), 5);
  assert.deepEqual(await acceptedOf(callers), atBoth("two", "far"));
});

test("a revoked serial number applies only to the issuer of the revocation list", {
  skip,
}, async (t) => {
  using folder = new CertificateFolder();
  const one = folder.authority("one");
  const other = folder.authority("other");
  const bad = folder.issue("bad", { by: one, serial: 7 });
  const good = folder.issue("good", { by: other, serial: 7 });
  const join = (name: string, ...paths: readonly string[]): string =>
    folder.write(name, paths.map((path) => readFileSync(path, "utf8")).join(""));
  const lists = [
    folder.revocationList("one.crl", { by: one, revoked: [bad] }),
    folder.revocationList("other.crl", { by: other, revoked: [] }),
  ];
  const trustedCaFile = join("issuers", one.cert, other.cert);

  const acceptedOf = await openListeners(t, bad, {
    trustedCaFile,
    crlFile: join("lists", ...lists),
  });

  assert.deepEqual(await acceptedOf({ bad, good }), atBoth("good"));
});

test("without a trusted CA file, the system's CA certificates are used", { skip }, async (t) => {
  using folder = new CertificateFolder();
  using foreign = new CertificateFolder();
  const callers = { known: folder.issue("known"), untrusted: foreign.issue("untrusted") };

  const { SSL_CERT_FILE: before } = process.env;
  t.after(() => {
    if (before === undefined) delete process.env.SSL_CERT_FILE;
    else process.env.SSL_CERT_FILE = before;
  });
  process.env.SSL_CERT_FILE = folder.ca.cert;

  const acceptedOf = await openListeners(t, callers.known, {});
  assert.deepEqual(await acceptedOf(callers), atBoth("known"));
});

test("a client certificate must match one of the allowed host names", { skip }, async (t) => {
  using folder = new CertificateFolder();
  const named = (name: string, names: string): Issued =>
    folder.issue(name, { extensions: `subjectAltName=${names}` });
  const callers = {
    "a.b.c": folder.issue("a.b.c", { extensions: "" }),
    name: named("name", "DNS:a.b.c"),
    star: named("star", "DNS:*.b.c"),
    address: named("address", "IP:10.0.0.1"),
    address6: named("address6", "IP:fd00::1"),
  };
  const rows: readonly [allowedHostname: string, wanted: readonly string[]][] = [
    ["a.b.c", ["name", "star"]],
    ["x.a.b.c,10.0.0.1", ["address"]],
    ["d.b.c, fd00:0::1, fe80::1%eth0", ["star", "address6"]],
  ];
  const rules = { trustedCaFile: folder.ca.cert, skipAddressCheck: true };

  for (const [allowedHostname, wanted] of rows) {
    const acceptedOf = await openListeners(t, callers.name, { ...rules, allowedHostname });
    assert.deepEqual(await acceptedOf(callers), atBoth(...wanted), allowedHostname);
  }
});

test("certificate key usages are enforced as in Go", { skip }, async (t) => {
  using folder = new CertificateFolder();
  using foreign = new CertificateFolder();
  const encipherment = "keyUsage=keyEncipherment,dataEncipherment";
  const issue = (name: string, extensions: string, by = folder.ca): Issued =>
    folder.issue(name, { extensions, by });
  const callers = {
    none: issue("none", ""),
    client: issue("client", "extendedKeyUsage=clientAuth"),
    any: issue("any", "extendedKeyUsage=anyExtendedKeyUsage"),
    encipherment: issue("encipherment", `${encipherment}\nextendedKeyUsage=serverAuth,clientAuth`),
    server: issue("server", "extendedKeyUsage=serverAuth"),
    "encipherment of a server": issue("server2", `${encipherment}\nextendedKeyUsage=serverAuth`),
    "encipherment of an untrusted CA": issue("untrusted", encipherment, foreign.ca),
  };

  const acceptedOf = await openListeners(t, callers.none, { trustedCaFile: folder.ca.cert });
  assert.deepEqual(await acceptedOf(callers), atBoth("none", "client", "any", "encipherment"));
});

test("TLS version and cipher suite limits apply to both client and peer listeners", {
  skip,
}, async (t) => {
  using folder = new CertificateFolder();
  const callers = { one: folder.issue("one") };
  const suite = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256";
  const rows: readonly { rules: Rules; offer: ConnectionOptions; wanted: readonly string[] }[] = [
    { rules: { minVersion: "TLSv1.3" }, offer: { maxVersion: "TLSv1.2" }, wanted: [] },
    { rules: { maxVersion: "TLSv1.2" }, offer: { minVersion: "TLSv1.3" }, wanted: [] },
    { rules: { maxVersion: "TLSv1.2" }, offer: {}, wanted: atBoth("one") },
    { rules: { cipherSuites: [suite] }, offer: { maxVersion: "TLSv1.2" }, wanted: atBoth("one") },
    {
      rules: { cipherSuites: [suite] },
      offer: { maxVersion: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" },
      wanted: [],
    },
  ];

  for (const { rules, offer, wanted } of rows) {
    const acceptedOf = await openListeners(t, callers.one, {
      trustedCaFile: folder.ca.cert,
      ...rules,
    });
    assert.deepEqual(await acceptedOf(callers, offer), wanted, JSON.stringify([rules, offer]));
  }
});

test("serial numbers are compared by value, including zero", { skip }, async (t) => {
  using folder = new CertificateFolder();
  const revoked = [0, 1, 128, 4096].map((serial) => folder.issue(`n${serial}`, { serial }));
  const good = folder.issue("good", { serial: -128 });
  const rules = { trustedCaFile: folder.ca.cert, crlFile: folder.revoke(...revoked) };

  const acceptedOf = await openListeners(t, good, rules);
  assert.deepEqual(
    await acceptedOf({ ...Object.fromEntries(revoked.entries()), good }),
    atBoth("good"),
  );
});

test("a revoked intermediate is rejected in any order and on reconnection", { skip }, async (t) => {
  using folder = new CertificateFolder();
  const middle = folder.authority("middle");
  const other = folder.authority("other");
  const leaf = folder.issue("leaf", { by: middle });
  const callers = {
    ordered: { ...leaf, with: [middle] },
    unordered: { ...leaf, with: [other, folder.ca, middle] },
    good: { ...folder.issue("good", { by: other }), with: [folder.ca, other] },
  };
  const rules = { trustedCaFile: folder.ca.cert, crlFile: folder.revoke(middle) };

  const acceptedOf = await openListeners(t, leaf, rules);
  for (const maxVersion of ["TLSv1.2", "TLSv1.2", "TLSv1.3", "TLSv1.3"] as const) {
    assert.deepEqual(await acceptedOf(callers, { maxVersion }), atBoth("good"));
  }
});

test("the last common name counts, and the leaking API of Node.js is unused", {
  skip,
}, async (t) => {
  using folder = new CertificateFolder();
  const issue = (name: string, subject: string): Issued => {
    const issued = folder.issue(name);
    folder.openssl(`req -new -key ${name}.key -subj ${subject} -out request`);
    folder.openssl(`x509 -req -in request -CA ca.crt -CAkey ca.key -out ${name}.crt`);
    return issued;
  };
  const leaking = t.mock.method(TLSSocket.prototype, "getPeerX509Certificate");
  const callers = {
    last: issue("last", "/CN=Users/CN=alice"),
    first: issue("first", "/CN=alice/CN=Users"),
    none: issue("none", "/O=alice"),
  };
  const rules = {
    trustedCaFile: folder.ca.cert,
    crlFile: folder.revoke(),
    allowedCn: "alice,undefined",
  };

  const acceptedOf = await openListeners(t, callers.last, rules);
  assert.deepEqual(await acceptedOf(callers), atBoth("last"));
  assert.equal(leaking.mock.callCount(), 0);
});

test("an aborted handshake is logged with the remote address", async (t) => {
  const warnings = new EventEmitter();
  const log: Log = { ...silentLog, warn: (...line) => void warnings.emit("line", ...line) };
  const tls = new PeerTls({ auto: true, own: makeCertificate(["localhost"], Date.now()) }, log);
  const peers = await listenForPeers(
    { accept: () => assert.fail("unexpected upgrade") },
    { host: "127.0.0.1", port: 0, tls },
  );
  t.after(() => peers.close());

  createConnection(peers.port, "127.0.0.1")
    .resume()
    .end(Buffer.of(0x16, 3, 1));

  const [message, fields] = await once(warnings, "line");
  assert.equal(message, "rejected connection");
  assert.equal(fields["remote-addr"], "127.0.0.1");
});
