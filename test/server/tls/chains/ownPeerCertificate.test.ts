// The check of a member's own peer certificate before a conversion.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import {
  checkOwnPeerCertificate,
  type OwnCertificateFault,
} from "../../../../src/server/tls/ownPeerCertificate.ts";
import type { PeerTlsSettings } from "../../../../src/server/tls/peerTls.ts";
import { buildChain } from "./chain.ts";

function check(
  changes: readonly string[],
  otherHosts: readonly string[],
  more: PeerTlsSettings = {},
): Promise<OwnCertificateFault | undefined> {
  const { presented, key, trusted, host } = buildChain(...changes);
  const folder = tempDir();
  const certFile = join(folder, "peer.pem");
  const trustedCaFile = join(folder, "ca.pem");
  writeFileSync(certFile, presented.join("") + key);
  writeFileSync(trustedCaFile, trusted.join(""));

  const otherVoters = otherHosts.map((other) => [`https://${other}:2380`]);
  const urls = { own: [`https://${host}:2380`], otherVoters, isVoter: true };
  return checkOwnPeerCertificate({ certFile, keyFile: certFile, trustedCaFile, ...more }, urls);
}

const two = ["b.store.test", "c.store.test"];
const constrained = ["ca: permits the name", "CA issued again"];

test("a certificate that peers accept has no fault", async () => {
  assert.equal(await check([], two), undefined);
  assert.equal(await check(["named like its CA", "short wildcard"], two), undefined);
});

test("a fault that may leave a quorum is only reported, with its cause", async () => {
  for (const [changes, others, cause] of [
    [constrained, [], /the CA has name constraints/],
    [constrained, two, /the CA has name constraints/],
    [["wildcard", "leaf: expired"], two, /has expired/],
    [["leaf: only serverAuth"], ["b.store.test"], /must include clientAuth/],
    [["wildcard", "trusts a stranger"], ["b.store.test"], /does not trust/],
    [["other host"], ["c.store.test"], /altnames/],
  ] as const) {
    const fault = await check(changes, others);
    assert.match(`${fault?.message}`, cause);
    assert.equal(fault?.preventsQuorum, false, `${changes}`);
  }

  const fault = await check(["wildcard"], two, { allowedCn: "other" });
  assert.match(`${fault?.message}`, /authentication failed/);
  assert.equal(fault?.preventsQuorum, false);
});

test("a fault of one of two voters, or of a certificate for all, prevents a quorum", async () => {
  for (const [changes, others] of [
    [constrained, ["b.store.test"]],
    [["leaf: expired"], ["b.store.test"]],
    [["wildcard", ...constrained], two],
    [["wildcard", "intermediate", "type for clients"], two],
  ] as const) {
    assert.equal((await check(changes, others))?.preventsQuorum, true, `${changes}`);
  }
});

test("a CA whose key is too short prevents a quorum of any size", async () => {
  for (const changes of [["ca: short key"], ["intermediate", "root: short key"]]) {
    for (const others of [["b.store.test"], two]) {
      const fault = await check(changes, others);
      assert.match(`${fault?.message}`, /RSA keys need 2,048 bits/);
      assert.equal(fault?.preventsQuorum, true, `${changes}`);
    }
  }

  assert.equal((await check(["ca: short key"], []))?.preventsQuorum, false);
});
