// The records of renewed certificates, and the warning before a certificate expires.
import assert from "node:assert/strict";
import { test } from "node:test";
import { expiringClients } from "../../../src/server/enrollment/expiringClients.ts";
import {
  type CertificateRecord,
  emptyTrust,
  familyRecordsMax,
  mergeTrust,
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
  ] as const)
    assert.equal(isReported(certificates), expected, JSON.stringify(certificates));
  assert.equal(isReported([record(1, 2)], true), false, "its user was deleted");
});
