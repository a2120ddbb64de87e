// Revocation and CA rotation among members whose frames are delivered in memory.
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { PkiDirectory } from "../../../src/server/enrollment/pkiDirectory.ts";
import { TokenExchange } from "../../../src/server/enrollment/tokenExchange.ts";
import { TokenStore } from "../../../src/server/enrollment/tokenStore.ts";
import { TrustController } from "../../../src/server/enrollment/trustController.ts";
import {
  authorityNames,
  emptyTrust,
  mergeTrust,
  Phase,
} from "../../../src/server/enrollment/trustState.ts";
import { certificateRecordsMax, TrustStore } from "../../../src/server/enrollment/trustStore.ts";
import { readCertificates } from "../../../src/server/tls/certificateFiles.ts";
import { turnsUntil } from "../../support/turns.ts";

const subject = { commonName: "member", hosts: ["127.0.0.1"], validMs: 3_600_000 };
const original = new PkiDirectory(tempDir());
await original.createAuthorities();
const record = { serial: "40", name: "alice", expiresMs: 1, generation: 1, revoked: false };

/** @param listed how many of the members the member list contains. */
async function clusterOf(size: number, listed = size) {
  const ids = Array.from({ length: size }, (_, at) => MemberId(BigInt(at + 1)));
  const list = ids.map((id) => ({
    id,
    name: `m${id}`,
    peerUrls: [],
    clientUrls: [],
    isLearner: false,
  }));
  const exchanges = new Map<MemberId, TokenExchange>();
  const open = async (id: MemberId) => {
    const pki = new PkiDirectory(tempDir());
    for (const name of authorityNames) await pki.saveAuthority(name, original.read(name));
    await pki.renew(subject);
    const store = new TrustStore(pki, subject, silentLog);
    const member = { id, members: () => (id > listed ? list : list.slice(0, listed)) };
    const send = (to: MemberId, frame: Uint8Array): boolean => {
      void exchanges.get(to)?.onFrame(id, frame);
      return true;
    };
    const exchange = new TokenExchange(
      member,
      { send },
      new TokenStore(pki.file("tokens.json")),
      store,
    );
    exchanges.set(id, exchange);
    const parts = {
      member,
      removedMembers: () => [],
      catchUp: async () => {},
      exchange,
      pki,
      store,
      log: silentLog,
    };
    return { id, pki, store, exchange, controller: new TrustController(parts) };
  };
  return Promise.all(ids.map(open));
}

test("a revocation survives any merge order and a clock that is far ahead", () => {
  const changes = [
    { certificates: [record] },
    { certificates: [{ ...record, name: "", expiresMs: 0, revoked: true }] },
  ];
  for (const order of [changes, changes.toReversed()]) {
    const merged = order.reduce((state, change) => mergeTrust(state, change, 0), emptyTrust);
    assert.deepEqual(mergeTrust(merged, {}, 1e15).certificates, [{ ...record, revoked: true }]);
  }
  assert.deepEqual(mergeTrust(emptyTrust, { certificates: [record] }, 1e15).certificates, []);
});

test("a corrupt trust file is not treated as empty", () => {
  const pki = new PkiDirectory(tempDir());
  writeFileSync(pki.file("trust.json"), '{"format":1,"certificates":[{}],"names":[]}');
  assert.throws(() => pki.readTrust(), /damaged/);
});

test("rotations that start on two members end with one set of CAs", async () => {
  const members = await clusterOf(3);
  await Promise.all(members.slice(0, 2).map(({ controller }) => controller.rotate(0)));
  await Promise.all(members.map(({ controller }) => controller.advance()));
  for (const { controller } of members)
    assert.equal((await controller.status()).phase, Phase.complete);
  const files = members.map(({ pki }) => readFileSync(pki.file("peer-ca.crt"), "utf8"));
  assert.equal(new Set(files).size, 1);
  assert.ok(!files.join().includes(original.read("peer-ca").cert));
});

test("after a crash in any phase, the member accepts and is accepted by members in the previous one", async () => {
  const [{ pki, store, controller } = assert.fail()] = await clusterOf(1);
  await controller.rotate(0);
  const rotation = store.state.rotation ?? assert.fail();
  const identity = () => ({
    own: new X509Certificate(pki.read("peer").cert),
    issuers: readCertificates(pki.file("peer-ca.crt")),
  });
  for (const phase of [Phase.switching, Phase.overlap, Phase.complete]) {
    const before = identity();
    // The crash follows this write, and the next start renews the certificates.
    await pki.saveTrust({ ...emptyTrust, rotation: { ...rotation, phase } });
    await pki.renew(subject);
    const after = identity();
    assert.ok(before.issuers.some((ca) => after.own.verify(ca.publicKey)));
    assert.ok(after.issuers.some((ca) => before.own.verify(ca.publicKey)));
    assert.equal(after.issuers.length, phase === Phase.switching ? 2 : 1);
  }
});

test("a peer that is not in the member list receives no CA keys", async () => {
  const [member = assert.fail(), removed = assert.fail()] = await clusterOf(2, 1);
  await member.controller.rotate(0);
  const tokens = [{ hash: "0".repeat(64), expiresMs: Date.now(), revoked: false }];
  await member.exchange.onFrame(
    member.id,
    Buffer.from(`..${JSON.stringify({ id: "", isResponse: true, tokens })}`),
  );
  removed.exchange.poll(member.id);
  // The token record shows that the response has arrived.
  await turnsUntil(
    () => new TokenStore(removed.pki.file("tokens.json")).list().length > 0,
    "a response",
  );
  assert.equal(removed.store.state.rotation, undefined);
});

test("the number of revocations is limited, and a rotation removes them", async () => {
  const [{ store, controller } = assert.fail()] = await clusterOf(1);
  const certificates = Array.from({ length: certificateRecordsMax }, (_, at) => ({
    ...record,
    serial: `${at}`,
    revoked: true,
  }));
  await store.merge({ certificates });
  await assert.rejects(controller.revoke("bob"), /limit: run quorlet ca rotate/);
  await controller.rotate(0);
  await controller.advance();
  assert.deepEqual(store.state.certificates, []);
});

test("a clock that is ahead does not end the overlap of a rotation", async (t) => {
  const [{ store, controller } = assert.fail()] = await clusterOf(1);
  await controller.rotate(60_000);
  await controller.advance();
  const [wallMs, monotonicMs] = [Date.now(), performance.now()];
  t.mock.method(Date, "now", () => wallMs + 120_000);
  await controller.advance();
  assert.equal(store.state.rotation?.phase, Phase.overlap);
  t.mock.method(performance, "now", () => monotonicMs + 120_000);
  await controller.advance();
  assert.equal(store.state.rotation?.phase, Phase.complete);
});
