// Certificates that Go accepts and Node.js alone rejects, in real handshakes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { createSecureContext } from "node:tls";
import { incomingHint, outgoingHint } from "../../../../src/server/rejections/setupHints.ts";
import {
  type CertificatePolicy,
  certificateError,
} from "../../../../src/server/tls/certificatePolicy.ts";
import { buildChain, type Chain, goOnlyChanges } from "./chain.ts";
import { dialChain, withCaller } from "./handshake.ts";

function callWith(
  chain: Chain,
  policy: CertificatePolicy = {},
  revokedSerial = "",
): Promise<string | undefined> {
  const revocationFault = (shown: Chain["presented"]): string | undefined =>
    shown.some(({ serialNumber }) => serialNumber === revokedSerial) ? "revoked" : undefined;
  return withCaller(
    chain,
    (socket) =>
      certificateError(socket, { issuers: chain.trusted, revocationFault }, policy)?.reason,
  );
}

test("servers and callers with certificates that Go accepts are accepted", async () => {
  const common = [
    "RSA",
    "P-384",
    "Ed25519",
    "name with an umlaut",
    "valid for a century",
    "long serial",
    "unknown extension",
    "policy",
    "issuer URL",
    "CRL URL",
    "URI",
  ];
  for (const changes of [
    ...Object.keys(goOnlyChanges).map((change) => [change]),
    ...common.flatMap((change) => [
      [`leaf: ${change}`, "CA issued again"],
      [`ca: ${change}`, "CA issued again"],
    ]),
    ["ca: version 1", "type for clients"],
    ["leaf: only keyEncipherment", "type for clients"],
    ["intermediate", "short wildcard"],
    ["intermediate", "trusts both CAs", "named like its CA"],
    ["host in capitals"],
    ["host with a final dot"],
    ["IPv6"],
    ["IPv6", "CA issued again"],
    ["mapped address"],
  ]) {
    const chain = buildChain(...changes);
    assert.equal(await dialChain(chain), undefined, `${changes}`);
    assert.equal(await callWith(chain, { allowedHostname: [chain.host] }), undefined, `${changes}`);
  }
});

test("the second check names the fault of a certificate that a trusted CA has signed", async () => {
  for (const [change, cause] of [
    ["leaf: expired", /has.expired/i],
    ["ca: expired", /the CA has expired/],
    ["leaf: only codeSigning", /extended key usage (lacks|must include)|certificate purpose/],
    ["ca: only codeSigning", /the CA's extended key usage lacks/],
    ["ca: CA:false", /lack CA:true/],
    ["ca: only cRLSign", /lacks keyCertSign/],
    ["ca: permits another name, not critical", /the CA has name constraints/],
    ["leaf: unknown critical extension", /critical extension 1\.2\.3\.5/],
    ["leaf: SHA-224", /signature algorithm/],
  ] as const) {
    const chain = buildChain(change, "CA issued again");
    for (const error of [await dialChain(chain), await callWith(chain)]) {
      assert.match(error ?? "accepted", cause);
      for (const { hint = "" } of [outgoingHint("", `${error}`), incomingHint(`${error}`)]) {
        assert.doesNotMatch(hint, /does not trust|is not in/, error);
      }
    }
  }
});

test("a caller needs no key usage for TLS, but a server does", async () => {
  for (const usage of ["leaf: only nonRepudiation", "leaf: only cRLSign"]) {
    assert.equal(await callWith(buildChain(usage)), undefined, usage);
    assert.match(`${await dialChain(buildChain(usage))}`, /its key usage lacks/, usage);
  }
});

test("the second check accepts RSA-PSS only with the parameters that Go accepts", async () => {
  const callSignedWith = (...changes: string[]): Promise<string | undefined> =>
    callWith(buildChain("ca: RSA", "leaf: only keyEncipherment", ...changes));

  assert.equal(await callSignedWith("leaf: RSA-PSS"), undefined);
  assert.equal(await callSignedWith("leaf: RSA-PSS with a long salt", "leaf: SHA-384"), undefined);
  assert.match(`${await callSignedWith("leaf: RSA-PSS with a long salt")}`, /signature algorithm/);
  assert.match(`${await callSignedWith("leaf: RSA-PSS", "leaf: SHA-224")}`, /signature algorithm/);
});

test("a key usage or a type that Go ignores hides no other fault of a caller", async () => {
  for (const ignored of [
    "type for servers",
    "leaf: only keyEncipherment",
    "leaf: only nonRepudiation",
  ]) {
    for (const fault of ["leaf: unknown critical extension", "ca: permits another name"]) {
      assert.match(`${await callWith(buildChain(ignored, fault))}`, /^failed to verify/, fault);
    }
  }
});

test("the second check needs the signature of a trusted CA itself", async () => {
  for (const change of [
    "wrong signer",
    "self-signed",
    "trusts a stranger",
    "wrong issuer",
    "intermediate",
  ]) {
    const chain = buildChain(change, "named like its CA", "CA issued again", "type for clients");
    assert.notEqual(await dialChain(chain), undefined, change);
    assert.match(`${await callWith(chain)}`, /^failed to verify/, change);
  }
});

test("names are still checked after the second check", async () => {
  for (const change of ["other host", "only a common name", "partial wildcard", "other address"]) {
    const chain = buildChain(change, "CA issued again");
    assert.match(`${await dialChain(chain)}`, /does not match certificate's altnames/);
    assert.match(
      `${await callWith(chain, { allowedHostname: chain.host })}`,
      /authentication failed/,
    );
  }

  const chain = buildChain("CA issued again");
  assert.equal(await callWith(chain, { allowedCn: ["leaf"] }), undefined);
  assert.match(`${await callWith(chain, { allowedCn: ["leaf,x"] })}`, /authentication failed/);
  assert.equal(await dialChain(chain, { checkServerIdentity: () => new Error("own") }), "own");
});

test("revocation is still checked after the second check, except for a root", async () => {
  const chain = buildChain("intermediate", "trusts both CAs", "CA issued again");
  const policy = { crlFile: "crl" };

  assert.equal(await callWith(chain, policy, "01"), "revoked");
  assert.equal(await callWith(chain, policy, "02"), "revoked");
  assert.equal(await callWith(chain, policy, "03"), undefined);
});

test("under Deno, which ignores the dates of a CA, it receives only those that are valid", async (t) => {
  Reflect.set(process.versions, "deno", "2.0.0");
  t.after(() => Reflect.deleteProperty(process.versions, "deno"));

  assert.equal(await dialChain(buildChain()), undefined);
  for (const change of ["ca: expired", "ca: not yet valid"]) {
    assert.match(`${await dialChain(buildChain(change))}`, /no trusted CA is valid now/);
  }
});

test("a client's own revocation lists or TLS context disable the second check", async () => {
  const chain = buildChain("CA issued again");
  const secureContext = createSecureContext({ ca: chain.trusted.join("") });

  assert.match(`${await dialChain(chain, { crl: [] })}`, /unable to/);
  assert.match(`${await dialChain(chain, { secureContext })}`, /unable to/);
  assert.equal(
    await dialChain(chain, { secureContext, listIssuers: () => chain.trusted }),
    undefined,
  );
});
