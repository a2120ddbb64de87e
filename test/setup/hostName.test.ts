// The spellings of a host that `init` and `join` accept, and the certificates issued for them.
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { test } from "node:test";
import { issueCertificate, yearMs } from "../../src/pki/issue.ts";
import { listenHost, parseHost } from "../../src/setup/hostName.ts";

test("every spelling of a host produces a certificate for that host", () => {
  for (const [text, expected] of [
    ["DB.Example.", "DNS:db.example"],
    ["bücher.example", "DNS:xn--bcher-kva.example"],
    ["my_host", "DNS:my_host"],
    ["192.0.2.33", "IP Address:192.0.2.33"],
    ["[2001:DB8::1]", "IP Address:2001:DB8:0:0:0:0:0:1"],
    ["2001:0db8:0:0:0:0:0:0001", "IP Address:2001:DB8:0:0:0:0:0:1"],
    ["2001:db8::", "IP Address:2001:DB8:0:0:0:0:0:0"],
    ["1:2:3:4:5:6:7::", "IP Address:1:2:3:4:5:6:7:0"],
    ["64:ff9b::192.0.2.33", "IP Address:64:FF9B:0:0:0:0:C000:221"],
    ["::ffff:192.0.2.33", "IP Address:0:0:0:0:0:FFFF:C000:221"],
  ] as const) {
    const { cert } = issueCertificate({ hosts: [parseHost(text) ?? ""], validMs: yearMs });
    assert.equal(new X509Certificate(cert).subjectAltName, expected);
  }
});

test("text that others cannot connect to is not a host", () => {
  const texts = "0.0.0.0 :: 0::0 ::ffff:0.0.0.0 fe80::1%eth0 1.2.3 a..b . a:1 bü/x https://a";
  for (const text of texts.split(" ")) assert.equal(parseHost(text), undefined, text);
});

test("every spelling of a loopback address listens only on loopback", () => {
  for (const host of ["127.8.0.1", "0:0:0:0:0:0:0:1", "::ffff:127.0.0.1"]) {
    assert.equal(listenHost(host), host);
  }
  assert.equal(listenHost("localhost."), "localhost");
});

test("a CA created while the clock is ahead is valid at the correct time", () => {
  const { cert } = issueCertificate({ isCa: true, nowMs: Date.now() + yearMs, validMs: yearMs });
  assert.ok(Date.parse(new X509Certificate(cert).validFrom) < Date.now());
});
