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
  const rows = [
    { reason: "its address", hosts: ["10.0.0.9"], from: "10.0.0.9" },
    { reason: "the same by IPv6", hosts: ["10.0.0.9"], from: "::ffff:10.0.0.9" },
    {
      reason: "another address",
      hosts: ["10.0.0.9", "fd00::9"],
      from: "10.0.0.8",
      fault: /^certificate is valid for .*, not 10/,
    },
    { reason: "its host", hosts: ["m1.example"], from: "10.0.0.1" },
    { reason: "its host by IPv6", hosts: ["m1.example"], from: "fd00::1" },
    {
      reason: "a host beside another address",
      hosts: ["10.0.0.9", "m1.example"],
      from: "10.0.0.1",
    },
    { reason: "the name of its address", hosts: ["other.example"], from: "10.0.0.2" },
    { reason: "a wildcard", hosts: ["*.example"], from: "10.0.0.2" },
    {
      reason: "another wildcard",
      hosts: ["*.m2.example"],
      from: "10.0.0.2",
      fault: /does not match any of DNSNames/,
    },
    {
      reason: "another host",
      hosts: ["m1.example"],
      from: "10.0.0.3",
      fault: /^10.0.0.3 does not .* DNSNames m1\.example$/,
    },
    {
      reason: "a host that is none",
      hosts: ["m9.example"],
      from: "10.0.0.1",
      fault: /does not match any of DNSNames/,
    },
    {
      reason: "a name that looks like two",
      hosts: ["a, IP Address:10.0.0.3"],
      from: "10.0.0.3",
      fault: /does not match|valid for/,
    },
  ];

  for (const { reason, hosts, from, fault } of rows) {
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
