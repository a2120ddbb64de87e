// The records of renewed certificates, and the warning before a certificate expires.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../src/base/prng.ts";
import { expiringClients } from "../../../src/server/enrollment/expiringClients.ts";
import { TrustIndex } from "../../../src/server/enrollment/trustIndex.ts";
import {
  type CertificateRecord,
  emptyTrust,
  familyRecordsMax,
  mergeTrust,
  Phase,
  type Rotation,
  type TrustState,
} from "../../../src/server/enrollment/trustState.ts";

const dayMs = 86_400_000;
const familyId = (family: number): string => `${family}`.padStart(20, "0");

function record(
  family: number,
  days: number,
  lifetimeDays = 365,
  origins: readonly string[] = [],
): CertificateRecord {
  const serial = `${familyId(family)}${days}`;
  const terms = {
    lifetimeMs: lifetimeDays * dayMs,
    isRenewable: true,
    origins,
    fingerprint: serial,
    isRemote: false,
  };
  return { serial, name: "app", expiresMs: days * dayMs, generation: 1, revoked: false, terms };
}

test("a revocation reaches renewals and issued certificates in any merge order", () => {
  const forgotten = {
    serial: `${familyId(1)}0`,
    name: "",
    expiresMs: 0,
    generation: 1,
    revoked: true,
  };
  const records = [forgotten, record(1, 5), record(2, 5, 365, [familyId(1)]), record(3, 5)];
  for (const order of [records, records.toReversed()]) {
    const merged = order.reduce(
      (state, one) => mergeTrust(state, { certificates: [one] }, 0),
      emptyTrust,
    );
    assert.deepEqual(
      merged.certificates.map(({ revoked }) => revoked),
      [true, true, true, false],
    );
  }
});

test("the record of an earlier release gains its terms, with equal JSON in any order", () => {
  const { terms, ...released } = record(1, 5);
  const records = [
    released,
    record(1, 5),
    { ...released, terms: terms && { ...terms, isRemote: true } },
  ];
  for (const certificates of [records, records.toReversed()]) {
    const merged = mergeTrust(emptyTrust, { certificates }, 0);
    assert.equal(JSON.stringify(merged.certificates), JSON.stringify(records.slice(2)));
  }
});

test("the renewals of one certificate are limited, and are removed when they expire", () => {
  const certificates = Array.from({ length: 2 * familyRecordsMax }, (_, at) => record(1, at + 1));
  const countAt = (days: number): number =>
    mergeTrust(emptyTrust, { certificates }, days * dayMs).certificates.length;
  assert.deepEqual([countAt(0), countAt(2 * familyRecordsMax)], [familyRecordsMax, 1]);
});

test("a user is reported only if its newest certificate has a long lifetime and expires soon", () => {
  const isReported = (certificates: readonly CertificateRecord[], isEnabled = false): boolean =>
    expiringClients({ certificates, names: [] }, { isEnabled, users: new Map() }, 0).length > 0;
  for (const [certificates, expected] of [
    [[record(1, 29)], true],
    [[{ ...record(1, 29), terms: undefined }], true],
    [[record(1, 31)], false],
    [[record(1, 2), record(2, 300)], false],
    [[record(1, 2), { ...record(2, 300), revoked: true }], true],
    [[{ ...record(1, 2), revoked: true }], false],
    [[record(1, 1, 7)], false],
    [[record(1, 10, 30)], false],
    [[record(1, 7, 30)], true],
  ] as const) {
    assert.equal(isReported(certificates), expected, JSON.stringify(certificates));
  }
  assert.equal(isReported([record(1, 2)], true), false, "its user was deleted");
});

test("a user is reported with the end of an overlap that would lock one of its holders out", () => {
  const rotation = { generation: 2, phase: Phase.overlap, overlapEndsMs: 2 * dayMs } as Rotation;
  const auth = { isEnabled: false, users: new Map() };
  const fromNewCa = (family: number): CertificateRecord => ({
    ...record(family, 365),
    generation: 2,
  });
  for (const [certificates, days] of [
    [[record(1, 300)], 2],
    [[record(1, 5, 7)], 2],
    [[record(1, 1)], 1],
    [[record(1, 1, 7)], undefined],
    [[{ ...record(1, 300), revoked: true }], undefined],
    [[record(1, 300), fromNewCa(1)], undefined],
    [[record(1, 300), fromNewCa(1), record(2, 300)], 2],
    [[record(1, 300), fromNewCa(2)], undefined],
  ] as const) {
    const [client] = expiringClients({ rotation, certificates, names: [] }, auth, 0);
    assert.equal(client?.expiresMs, days && days * dayMs, JSON.stringify(certificates));
  }
});

test("the index, and a copy made from its pages, equal the merge of the whole state", (t) => {
  const seed = Number(process.env.QUORLET_SEED ?? 1);
  t.diagnostic(`QUORLET_SEED=${seed}`);
  const random = new Prng(seed);
  const index = new TrustIndex(emptyTrust);
  const copy = new TrustIndex(emptyTrust);
  let expected: TrustState = emptyTrust;
  let { to: cursor } = index.pageAfter(undefined);
  for (let step = 0; step < 500; step++) {
    const family = random.integer(60);
    const one = record(
      family,
      1 + random.integer(9),
      365,
      family < 50 ? [] : [familyId(family - 50)],
    );
    const change = {
      certificates: [{ ...one, revoked: random.integer(50) === 0 }],
      names:
        random.integer(50) === 0
          ? [{ name: "app", untilMs: random.integer(9), generation: 1 }]
          : [],
    };
    expected = mergeTrust(expected, change, 0);
    index.merge(change, 0);
    assert.deepEqual(index.whole.state, expected);
    if (random.integer(5) > 0) continue;
    const page = index.pageAfter(cursor);
    copy.merge(page.trust, 0);
    cursor = page.to;
    assert.equal(copy.whole.digest, index.whole.digest);
  }
});
