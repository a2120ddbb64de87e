// From where a peer's certificate is good: the rows are what etcd 3.5 answers to the same
// certificates.
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { test } from "node:test";
import { callerAddressFault, type NameService } from "../../../src/server/tls/peerAddress.ts";
import { makeCertificate } from "../../../src/server/tls/selfSigned.ts";

const names: NameService = {
  addressesOf: async (host) => {
    if (host === "m1.example") return ["10.0.0.1", "fd00::1"];
    throw new Error(`no such host ${host}`);
  },
  hostsAt: async (address) => {
    if (address === "10.0.0.2") return ["m2.peers.example", "other.example"];
    throw new Error(`no name of ${address}`);
  },
};

test("a peer's address must be named in its certificate", async () => {
  const rows: readonly [reason: string, hosts: readonly string[], from: string, fault?: RegExp][] =
    [
      ["its address", ["10.0.0.9"], "10.0.0.9"],
      ["the same by IPv6", ["10.0.0.9"], "::ffff:10.0.0.9"],
      [
        "another address",
        ["10.0.0.9", "fd00::9"],
        "10.0.0.8",
        /^certificate is valid for .*, not 10/,
      ],
      ["its host", ["m1.example"], "10.0.0.1"],
      ["its host by IPv6", ["m1.example"], "fd00::1"],
      ["a host beside another address", ["10.0.0.9", "m1.example"], "10.0.0.1"],
      ["the name of its address", ["other.example"], "10.0.0.2"],
      ["a wildcard", ["*.example"], "10.0.0.2"],
      ["another wildcard", ["*.m2.example"], "10.0.0.2", /does not match any of DNSNames/],
      ["another host", ["m1.example"], "10.0.0.3", /^10.0.0.3 does not .* DNSNames m1\.example$/],
      ["a host that is none", ["m9.example"], "10.0.0.1", /does not match any of DNSNames/],
      [
        "a name that looks like two",
        ["a, IP Address:10.0.0.3"],
        "10.0.0.3",
        /does not match|valid for/,
      ],
    ];
  for (const [reason, hosts, from, fault] of rows) {
    const certificate = new X509Certificate(makeCertificate(hosts, Date.now()).cert);
    const found = await callerAddressFault(certificate, from, names);
    if (fault === undefined) assert.equal(found, undefined, reason);
    else assert.match(`${found}`, fault, reason);
  }
  const nameless = { subjectAltName: undefined, checkIP: () => undefined };
  assert.equal(await callerAddressFault(nameless, "10.0.0.9", names), undefined);
});

test("a hanging lookup does not delay a match by another name", async () => {
  const { cert } = makeCertificate(["lost.example", "m1.example", "other.example"], Date.now());
  const hanging: NameService = {
    ...names,
    addressesOf: (host) =>
      host === "lost.example" ? new Promise(() => {}) : names.addressesOf(host),
  };
  for (const from of ["10.0.0.1", "10.0.0.2"]) {
    assert.equal(await callerAddressFault(new X509Certificate(cert), from, hanging), undefined);
  }
});
